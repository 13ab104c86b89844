package message

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
)

// These ids end up in users' tables. A later version must make the same ones for a repeated message.
func TestIDsStay(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC)
	id := FixedID(at, "orders 0", 7)
	derived := DerivedID(id, "copy")
	const want = "019b7ca9-8c8e-7007-8cf1-d6ce4cf65e00 019b7ca9-8c8e-7007-b5df-48ed2655413f 1779"
	if got := fmt.Sprint(id, " ", derived, " ", int(Fraction(id))); got != want {
		t.Errorf("got %s", got)
	}
	for _, id := range []string{id, derived} {
		if got, ok := TimeOf(id); !ok || !got.Equal(at) {
			t.Errorf("%s has the time %s", id, got)
		}
	}
	for _, id := range []string{"", "order-7", uuid.NewString(), "ffffffff-ffff-7fff-bfff-ffffffffffff"} {
		if got, ok := TimeOf(id); ok {
			t.Errorf("%q has the time %s", id, got)
		}
	}
}

func TestFractionsOfOneMakerDiffer(t *testing.T) {
	seen := map[time.Duration]bool{}
	for n := range int64(4096) {
		f := Fraction(FixedID(time.Unix(1, 0), "burst", n))
		if seen[f] || f >= time.Millisecond {
			t.Fatalf("message %d has the fraction %s", n, f)
		}
		seen[f] = true
	}
}
