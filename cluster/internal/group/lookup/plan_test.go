package lookup

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestScopes(t *testing.T) {
	v := viewOf(2, map[uint32][]string{1: {"a", "b"}, 2: {"b", "c"}}, "a", "b", "c", "d", "gw")
	expect := func(when string, slot uint16, want ...string) {
		t.Helper()
		var got []string
		for id, scope := range Scopes(v) {
			if scope.Slots.Has(slot) {
				got = append(got, id)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%s, %v hold slot %d, want %v", when, got, slot, want)
		}
	}
	expect("at first", 2047, "a", "b")
	expect("at first", 2048, "b", "c")
	v.Placement[3] = []string{"d"}
	v.Split = &command.Split{Parent: 1, Child: 3, Boundary: 1024, To: 2048, Phase: command.SplitCopying}
	expect("while copying", 1023, "a", "b")
	expect("while copying", 1024, "a", "b", "d")
	v.Slots[1024], v.Split.Phase = 3, command.SplitCommitted
	expect("after the commit", 1024, "a", "b", "d")
	v.Split = nil
	expect("after the split", 1024, "d")

	if setLevels(v, 0); Scopes(v) != nil {
		t.Error("frames have scopes although no tenant has a route key")
	}
}
