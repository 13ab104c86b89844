package state_test

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// withWeakSubscriber returns a shard in which the connected session "s" subscribes to "t" with QoS 1.
func withWeakSubscriber(t *testing.T, set command.ShardSettings) (*rig, command.SessionRef) {
	r := newRig(t, state.Options{})
	r.one(command.OK, configureCmd(set))
	ref := r.connect("s", func(c *command.Connect) { c.ReceiveMax = 100 })
	r.one(command.OK, command.AppendSubscribe(nil, &command.Subscribe{Ref: ref, Subs: []command.Subscription{{Filter: "t", QoS: 1}}}))
	return r, ref
}

// storeAndReload checks that the store has the same state as the memory, and continues from the store.
func (r *rig) storeAndReload() {
	r.t.Helper()
	r.checkStore()
	r.reload()
}

func toQueues(payload string, qos byte, flags command.PublishFlags) []byte {
	return command.AppendPublish(nil, &command.Publish{Message: msg("t", payload, qos), Flags: command.ToInboxes | flags})
}

func TestWeakEntriesCountAgainstNoLimit_I1_I14(t *testing.T) {
	for _, policy := range []command.Overflow{command.OverflowDropOldest, command.OverflowRefuse, command.OverflowEndSession} {
		r, ref := withWeakSubscriber(t, command.ShardSettings{InboxMaxMessages: 3, InboxOverflow: policy})
		for i := range 3 {
			if r.s.IsFull(ref.SessionKey) {
				t.Fatalf("%v: the queue is full with %d acknowledged messages", policy, i)
			}
			r.one(command.OK, toQueues("A", 1, 0))
			for range 4 { // the last four enter a full queue
				r.one(command.OK, relayed("t", "w", 0, command.OriginKey{}))
			}
			r.storeAndReload()
		}
		var got strings.Builder
		for _, d := range r.fetch(ref) {
			if got.Write(d.Msg.Payload); d.Weak != (d.QoS == 0) {
				t.Errorf("%v: entry %d has QoS %d, and Weak is %v", policy, d.Seq, d.QoS, d.Weak)
			}
		}
		if got.String() != "AwwwwAwwwwAwwww" || r.s.Stats().Dropped.InboxFull != 0 || !r.s.IsFull(ref.SessionKey) {
			t.Errorf("%v: the queue has %q after %d drops", policy, &got, r.s.Stats().Dropped.InboxFull)
		}
	}
}

func TestWeakEntriesHaveTheirOwnLimitAndUseNoQuota(t *testing.T) {
	r, ref := withWeakSubscriber(t, command.ShardSettings{})
	wantUsage := func(when string, want uint64) {
		t.Helper()
		if used := r.s.Usage("").InboxBytes; used != want {
			t.Errorf("%s the tenant uses %d bytes, want %d", when, used, want)
		}
	}
	weak := toQueues(strings.Repeat("x", 256<<10), 0, command.ToConnected)
	for range 258 {
		r.one(command.OK, weak)
	}
	r.one(command.OK, toQueues("A", 1, 0))
	r.storeAndReload()
	if n := r.s.Stats().InboxMessages; n != 257 {
		t.Errorf("the queue has %d entries, want 64 MiB of weak ones and the acknowledged one", n)
	}
	if n, size := r.s.WeakEntries(ref.SessionKey); n != 256 || size>>20 != 64 {
		t.Errorf("the queue reports %d weak entries with %d bytes", n, size)
	}
	before := r.s.Stats().Dropped.InboxFull
	r.one(command.OK, weak)
	wantUsage("with a full queue", uint64(len(msg("t", "A", 1))))
	r.one(command.OK, command.AppendAck(nil, &command.Ack{Ref: ref, SentTo: 1, Done: []command.Range{{From: 1, To: 1}}}))
	r.one(command.OK, weak)
	if n := r.s.Stats().Dropped.InboxFull - before; n != 1 {
		t.Errorf("counted %d drops, want only that before the acknowledgement", n)
	}
	wantUsage("after an acknowledgement", uint64(len(msg("t", "A", 1))))
	r.connect("s", func(c *command.Connect) { c.CleanStart = true })
	wantUsage("after a clean start", 0)
}

// The setting inbox.qos0_offline queues for sessions that may never return, so its limits must apply.
func TestQoS0ForOfflineSessionsIsNotWeak(t *testing.T) {
	r, ref := withWeakSubscriber(t, command.ShardSettings{InboxMaxMessages: 3})
	for range 5 {
		r.one(command.OK, toQueues("x", 0, command.ToInboxesQoS0|command.ToConnected|command.Relay))
	}
	if got := r.fetch(ref); len(got) != 3 || got[0].Weak {
		t.Errorf("the queue has %+v, want 3 ordinary entries", got)
	}
}

func TestWakeNamesTheNewWeakEntries_I4(t *testing.T) {
	r, ref := withWeakSubscriber(t, command.ShardSettings{})
	expect := func(cmd []byte, from, end uint64, sources int) {
		t.Helper()
		r.storeAndReload()
		r.one(command.OK, cmd)
		if got := r.fx.Wakes[0].Weak; got.From != from || got.End != end || len(got.Sources) != sources {
			t.Errorf("the notice is %+v, want %d sources from %d to %d", got, sources, from, end)
		}
	}
	weak := toQueues("w", 0, command.ToConnected)
	expect(weak, 0, 2, 1)
	expect(toQueues("j", 1, 0), 0, 0, 0)
	expect(weak, 2, 4, 1)
	r.one(command.OK, command.AppendAck(nil, &command.Ack{Ref: ref, Done: []command.Range{{From: 1, To: 3}}}))
	expect(weak, 0, 5, 1)
}
