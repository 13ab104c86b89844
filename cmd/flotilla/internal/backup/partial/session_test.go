package partial

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestWeakEntryIsSkippedAndCounted(t *testing.T) {
	r := &run{Plan: new(Plan), Report: Report{Counts: map[Kind]map[Outcome]int{}}, opt: Options{Note: func(Outcome, string) {}, Progress: func(int) {}}}
	w := sessionWriter{batch: &batch{run: r}}
	if err := w.addMessage(t.Context(), &state.Delivery{Weak: true}, 1, nil); err != nil || r.Counts[SessionMessages][Skipped] != 1 {
		t.Errorf("counted %v, error %v", r.Counts, err)
	}
}
