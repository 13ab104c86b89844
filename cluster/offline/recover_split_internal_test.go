package offline

import (
	"errors"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestSlotMapFromSurvivors: the control group knows two shards and no split, and the shards know more.
func TestSlotMapFromSurvivors(t *testing.T) {
	v := &state.ControlView{Shards: 2, Slots: slices.Concat(slices.Repeat([]uint32{1}, 2048), slices.Repeat([]uint32{2}, 2048))}
	cut := func(generation uint32, from, to uint16) state.SplitStatus {
		return state.SplitStatus{Generation: generation, Slots: command.SlotRange{From: from, To: to}}
	}
	var none state.SplitStatus
	copyOf2 := state.SplitStatus{Phase: state.Following, Parent: 2}
	for _, c := range []struct {
		name    string
		shards  survivingSplits
		parents []uint32 // of shards 3 and up
	}{
		{"no cut", survivingSplits{none, {Phase: state.Frozen}, copyOf2}, nil},
		{"the parent is cut and the child is lost", survivingSplits{none, cut(1, 2048, 3072)}, []uint32{2}},
		{"the child is cut", survivingSplits{none, none, cut(1, 1024, 2048)}, []uint32{1}},
		{"a later group exists", survivingSplits{none, none, copyOf2, {Phase: state.Staging}}, []uint32{2}},
		{"the first child is lost", survivingSplits{cut(1, 0, 1024), cut(1, 2048, 3072), none, cut(1, 1024, 2048)}, []uint32{2, 1}},
		{"neither child is cut", survivingSplits{cut(1, 0, 1024), cut(1, 2048, 3072), copyOf2}, []uint32{2, 1}},
		{"one parent split twice", survivingSplits{cut(2, 0, 512), none}, []uint32{1, 1}},
		{"a child split", survivingSplits{none, none, cut(2, 1024, 1536)}, []uint32{1, 3}},
	} {
		got, err := c.shards.slotMap(v)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		var parents []uint32
		for _, r := range got.Ranges()[2:] {
			parents = append(parents, r.Parent)
		}
		if !slices.Equal(parents, c.parents) {
			t.Errorf("%s: the parents are %v, want %v", c.name, parents, c.parents)
		}
	}
	if _, err := (survivingSplits{none, none, none, cut(1, 1024, 2048)}).slotMap(v); !errors.Is(err, local.ErrIdentity) {
		t.Errorf("a split without any trace: %v", err)
	}
}
