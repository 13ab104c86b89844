package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestOnlyASpareWindowLetsAcknowledgementsWait(t *testing.T) {
	for name, c := range map[string]struct {
		options         command.QueueOptions
		messages, bytes uint64
		frees           float32
	}{
		"spare":           {options: command.QueueOptions{Prefetch: 4}, frees: 0.25},
		"half full":       {options: command.QueueOptions{Prefetch: 2}},
		"a timeout":       {options: command.QueueOptions{Prefetch: 4, AckTimeoutS: 1}},
		"a message limit": {options: command.QueueOptions{Prefetch: 4}, messages: 1000},
		"a byte limit":    {options: command.QueueOptions{Prefetch: 4}, bytes: 1 << 20},
	} {
		r := newQueueRig(t, c.options, "a")
		set := r.s.Settings()
		set.InboxMaxMessages, set.InboxMaxBytes, set.ShareMaxMessages, set.ShareMaxBytes = 0, 0, c.messages, c.bytes
		r.routed(configureCmd(set))
		ref := r.worker("w")
		want := state.MemberWindow{Size: uint16(c.options.Prefetch), Spare: c.frees > 0}
		if page, err := r.s.Fetch(ref, 0, 1, 1<<20); err != nil || page.Member != want {
			t.Errorf("%s: the window is %+v, want %+v: %v", name, page.Member, want, err)
		}
		r.one(command.OK, ack(ref, 1, 1))
		if list := r.s.Origins(0, 2); len(list) != 1 || list[0].Frees != c.frees {
			t.Errorf("%s: originated %+v, want a settlement that frees %v", name, list, c.frees)
		}
	}
}
