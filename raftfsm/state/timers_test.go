package state

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestTimersKeepTheirOrderAfterRemoveAll(t *testing.T) {
	rng, heap := rand.New(rand.NewPCG(1, 2)), timers[byDeadline]{}
	var all []*queue
	var want []int64
	for i := range 1000 {
		ss := &queue{sid: uint64(i), moved: rng.IntN(2) == 0}
		heap.update(ss, 1+rng.Int64N(500))
		if all = append(all, ss); !ss.moved && i%10 != 0 {
			want = append(want, ss.life.due)
		}
	}
	heap.heap.removeAll(func(ss *queue) bool { return ss.moved })
	for i, ss := range all {
		if ss.moved || i%10 == 0 { // these need the right positions, or none
			heap.update(ss, 0)
		}
	}
	var got []int64
	for due := heap.first(); due != 0; due = heap.first() {
		heap.popDue(due)
		got = append(got, due)
	}
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
