package router

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestStreamPositions(t *testing.T) {
	for offset, want := range map[string]string{
		"0:5": "[5 1]", "1:20,0:10": "[10 20]", "earliest": "[]", "17": "[]", "2026-01-02T03:04:05Z": "[]", "": "[]",
		"0:11": "beyond the end", "2:1": "no partition 2", "64:1": "no partition 64", "0:0": "count from 1",
		"0:1,0:2": "twice", "0:1,": "PARTITION", ":1": "PARTITION", "0:-1": "PARTITION", "0:1:2": "PARTITION",
	} {
		var starts []uint64
		positions, err := ParseStreamPositions(offset)
		if positions != nil {
			starts, err = positions.Resolve([]uint64{10, 20})
		}
		got := fmt.Sprint(starts)
		if errors.Is(err, ErrStreamPosition) {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", offset, got, want)
		}
	}
}
