package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func relayed(topic, payload string, qos byte, from command.OriginKey) []byte {
	return command.AppendPublish(nil, &command.Publish{
		Message: msg(topic, payload, qos, func(m *command.Message) { m.Retain = true }), Origin: from,
		Flags: command.ToInboxes | command.ToConnected | command.ToRetained | command.Relay,
	})
}

func TestHandOverIsRelayedOnceAndNeverRefused_I1_I2(t *testing.T) {
	r := newRig(t, state.Options{})
	r.one(command.OK, configureCmd(command.ShardSettings{RetainedMaxPayload: 3}))
	r.one(command.Full, relayed("t", "client", 1, command.OriginKey{}))
	will := relayed("t", "will", 1, command.OriginKey{Shard: 7, Seq: 40, Low: 40})
	gate := r.one(command.OK, will).Gate
	r.one(command.OK, relayed("t", "qos0", 0, command.OriginKey{}))
	r.wantOriginated("[will qos0]")
	if again := r.one(command.Duplicate, will).Gate; gate != 1 || again != 1 {
		t.Errorf("the source waits for message %d, and after a restart for %d, want 1", gate, again)
	}
	r.one(command.OK, command.AppendOriginDone(nil, &command.OriginDone{Seqs: []command.Range{{From: 1, To: 1}}}))
	if again := r.one(command.Duplicate, will).Gate; again != 0 {
		t.Errorf("the source waits for message %d, which is routed", again)
	}
}

func TestRetainedQoS0LeavesHalfOfAQueueAndSkipsOfflineSessionsAtLevel24(t *testing.T) {
	r := newRig(t, state.Options{})
	r.one(command.OK, configureCmd(command.ShardSettings{InboxMaxMessages: 10, FeatureLevel: 24}))
	online, offline := r.connect("online"), r.connect("offline")
	for _, ref := range []command.SessionRef{online, offline} {
		r.one(command.OK, command.AppendSubscribe(nil, &command.Subscribe{Ref: ref, Subs: []command.Subscription{{Filter: "t", QoS: 1}}}))
	}
	r.one(command.OK, command.AppendDisconnect(nil, &command.Disconnect{Ref: offline, Reason: command.DisconnectNormal}))
	for range 8 {
		r.one(command.OK, relayed("t", "x", 0, command.OriginKey{}))
	}
	got := [3]int{len(r.fetch(online)), len(r.fetch(r.connect("offline"))), int(r.s.Stats().Dropped.InboxFull)}
	if want := [3]int{5, 0, 3}; got != want {
		t.Errorf("queued online, queued offline, dropped: got %v, want %v", got, want)
	}
}

func TestRelayKeepsTheRouteThatItsShardChose(t *testing.T) {
	r := newRig(t, state.Options{})
	ref := r.connect("online")
	r.one(command.OK, command.AppendSubscribe(nil, &command.Subscribe{Ref: ref, Subs: []command.Subscription{{Filter: "t", QoS: 1}}}))
	for _, level := range []uint32{24, 25} {
		r.one(command.OK, command.AppendConfigure(nil, &command.Configure{Settings: command.ShardSettings{FeatureLevel: level}}))
		r.one(command.OK, relayed("t", "x", 0, command.OriginKey{}))
		r.one(command.OK, relayed("t", "x", 1, command.OriginKey{}))
	}
	r.one(command.OK, configureCmd(command.ShardSettings{FeatureLevel: 26}))
	r.one(command.OK, relayed("t", "x", 0, command.OriginKey{})) // it must not overtake the deferred one
	entries := r.s.Origins(0, 10)
	for i, want := range []command.PublishFlags{0, 0, command.Direct, command.Deferred, command.Deferred} {
		if o := entries[i]; o.Flags&(command.Direct|command.Deferred) != want || (o.Message.Version != 0) != (want != 0) {
			t.Errorf("entry %d has the flags %#x and version %d", i, o.Flags, o.Message.Version)
		}
	}
	if n := len(r.fetch(ref)); n != 2 {
		t.Errorf("the queue has %d messages, want the 2 of the lower level", n)
	}
}
