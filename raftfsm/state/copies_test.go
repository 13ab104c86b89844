package state_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func separateCopies(c *command.Connect) { c.SeparateCopies = true }

func overlappingSubs() []command.Subscription {
	return []command.Subscription{
		{Filter: "#", QoS: 2, ID: 3}, {Filter: "a/#", QoS: 1, ID: 2}, {Filter: "+/b", ID: 2}, {Filter: "a/b", ID: 1},
	}
}

func TestSeparateCopiesLastUntilTheNextConnect(t *testing.T) {
	r := newRig(t, state.Options{HotBytes: 1, HotOffline: 1, Settings: command.ShardSettings{BroadcastThreshold: 1}})
	refs := []command.SessionRef{r.connect("a", separateCopies), r.connect("b", separateCopies)}
	r.do(sub(refs[0], overlappingSubs()...), sub(refs[1], overlappingSubs()...), pub("a/b", "online", 2))
	r.do(disc(refs[0], command.DisconnectNormal, 0), disc(refs[1], command.DisconnectNormal, 0))
	r.writeBack()
	r.restart()
	r.do(pub("a/b", "offline", 2), pub("a/c", "again", 2)) // only popular filters match a/c
	refs = []command.SessionRef{r.connect("a"), r.connect("b")}
	r.do(pub("a/b", "off", 2))
	want := []string{
		"1 a/b=online q0 [1]", "2 a/b=online q1 [2]", "3 a/b=online q2 [3]",
		"4 a/b=offline q1 [2]", "5 a/b=offline q2 [3]", "6 a/c=again q1 [2]", "7 a/c=again q2 [3]",
		"8 a/b=off q2 [1 2 3]",
	}
	for _, ref := range refs {
		if got := shows(r.fetch(ref)); !slices.Equal(got, want) {
			t.Errorf("%s has %q, want %q", ref.ClientID, got, want)
		}
	}
}

func TestSeparateCopiesUseABroadcastLogWhereOneEntryIsEnough(t *testing.T) {
	for level, entries := range map[uint32]int{25: 0, 26: 2} {
		r := newRig(t, state.Options{Settings: command.ShardSettings{BroadcastThreshold: 1, CountDrops: true, FeatureLevel: level}})
		subs := []command.Subscription{{Filter: "a/#", QoS: 1, ID: 1}, {Filter: "a/b", QoS: 1, ID: 2}, {Filter: "c", QoS: 1, ID: 3}}
		ref := r.connect("c", separateCopies)
		r.do(sub(ref, subs...), disc(ref, command.DisconnectNormal, 0))
		r.do(pub("a/x", "one", 1), pub("a/b", "two", 1), pub("c", "one", 1))
		if got := r.s.Stats().BroadcastEntries; got != entries {
			t.Errorf("level %d: the logs have %d entries, want %d", level, got, entries)
		}
		want := []string{"1 a/x=one q1 [1]", "2 a/b=two q1 [1]", "3 a/b=two q1 [2]", "4 c=one q1 [3]"}
		if got := shows(r.fetch(r.connect("c", separateCopies))); !slices.Equal(got, want) {
			t.Errorf("level %d: the session has %q, want %q", level, got, want)
		}
	}
}

func TestSeparateCopiesAreBoundedAndShareTheirMessage(t *testing.T) {
	r := newRig(t, state.Options{HotBytes: 1, HotOffline: 1})
	ref, payload := r.connect("c", separateCopies), strings.Repeat("x", 8192)
	for i := range command.MaxCopies + 1 {
		r.do(sub(ref, command.Subscription{Filter: strings.Repeat("a/", i) + "#", QoS: 1, ID: uint32(i + 1)}))
	}
	r.do(pub(strings.Repeat("a/", 40), payload, 1))
	for seq := uint64(1); seq < command.MaxCopies; seq++ {
		r.do(ack(ref, seq, seq))
		r.writeBack()
		r.restart()
	}
	if got := r.fetch(ref); len(got) != 1 || fmt.Sprint(got[0].SubIDs) != "[32 33]" || string(got[0].Msg.Payload) != payload {
		t.Errorf("the inbox has %.100q", shows(got))
	}
}

func TestSeparateCopiesEndAFullSessionOnce(t *testing.T) {
	r := newRig(t, state.Options{Settings: command.ShardSettings{InboxMaxMessages: 1, InboxOverflow: command.OverflowEndSession}})
	r.do(sub(r.connect("c", separateCopies), overlappingSubs()...), pub("a/b", "x", 2))
	if st := r.s.Stats(); st.Sessions != 0 || st.Subscriptions != 0 || st.InboxMessages != 0 || len(r.fx.Lapsed) != 1 {
		t.Errorf("it ended %d times, and left %+v", len(r.fx.Lapsed), st)
	}
}

// The sessions share the stored payload, and each is at another step with each of its copies.
func TestSeparateCopiesSurviveASplitAndARestore_I36(t *testing.T) {
	parent, large := newRig(t, state.Options{HotBytes: 1, HotOffline: 1}), strings.Repeat("x", 8192)
	var refs []command.SessionRef
	for _, slots := range []command.SlotRange{lowerHalf, upperHalf} {
		ref := parent.connect(nameIn(slots, "c"), separateCopies)
		for i, filter := range []string{"a/b", "#", "a/+"} {
			parent.do(sub(ref, command.Subscription{Filter: filter, QoS: 2, ID: uint32(i + 1)}))
		}
		refs = append(refs, ref)
	}
	parent.do(pub("a/b", large, 2))
	d := startSplit(parent, newChild(parent), 1)
	for _, ref := range refs {
		parent.do(ack(ref, 2, 1), recv(ref, 2, 2))
	}
	parent.do(pub("a/c", "during", 2))
	d.freeze()
	d.child.one(command.OK, d.cutTo(1, upperHalf))
	parent.one(command.OK, d.cutTo(1, lowerHalf))
	d.child.now = parent.now
	want := []string{
		"2 received", "3 a/b=" + large + " q2 [3]", "4 a/c=during q2 [2]", "5 a/c=during q2 [3]", "6 a/c=after q2 [2]", "7 a/c=after q2 [3]",
	}
	for i, half := range []*rig{parent, d.child} {
		half.checkStore()
		half.reload()
		b, restored := backupOf(t, half.s, half.st), newRig(t, half.opts)
		b.stage(restored, 3)
		restored.writeBack()
		restored.do(b.load(), step(command.RestoreOpen))
		for name, r := range map[string]*rig{"split": half, "restore": restored} {
			r.do(pub("a/c", "after", 2))
			r.checkStore()
			ref := r.connect(refs[i].ClientID, separateCopies)
			got := shows(r.fetch(ref))
			for n := range got {
				got[n] = strings.Replace(got[n], " dup", "", 1)
			}
			if !slices.Equal(got, want) {
				t.Errorf("after the %s, %s has %.40q", name, ref.ClientID, got)
			}
		}
	}
}
