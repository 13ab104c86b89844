package session

import (
	"math"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

func TestStreamCursorFormat(t *testing.T) {
	const stored = "AQcBrAIC"
	want := []streamPlace{{StreamPosition{Timeline: 1, Offset: 300}, 2}}
	if id, got := decodeCursor(stored); id != 7 || !slices.Equal(got, want) || encodeCursor(id, 0, want) != stored {
		t.Errorf("stream %d at %v", id, got)
	}
	const withIDs = "AgcJAawCAg"
	if id, got := decodeCursor(withIDs); id != 7 || !slices.Equal(got, want) || reservedIDs(withIDs) != 9 || encodeCursor(id, 9, want) != withIDs {
		t.Errorf("with packet IDs: stream %d at %v", id, got)
	}
	for n := range len(stored) {
		if _, got := decodeCursor(stored[:n]); got != nil {
			t.Errorf("%d bytes decode as %v", n, got)
		}
	}
	largest := slices.Repeat([]streamPlace{{StreamPosition{math.MaxUint16, math.MaxUint64}, math.MaxUint64}}, router.MaxPartitions)
	if n := len(encodeCursor(math.MaxUint64, math.MaxUint64, largest)); n > command.MaxCursorBytes {
		t.Errorf("the largest cursor has %d bytes", n)
	}
}
