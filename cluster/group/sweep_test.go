package group

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// TestEndedInboxIsWrittenBackSoon: a quiet shard deletes what a session left, though nothing else is to be
// written.
func TestEndedInboxIsWrittenBackSoon(t *testing.T) {
	s := state.NewShard(1, state.Options{})
	st := statetest.NewMemStore()
	if err := s.Load(st); err != nil {
		t.Fatal(err)
	}
	m := &shardMachine{Shard: s}
	index := uint64(0)
	apply := func(cmd []byte) {
		t.Helper()
		index++
		if _, _, err := s.Apply(index, command.BuildEntry(nil, &command.Header{Time: 1}, command.AppendBatch(nil, &command.BatchHeader{}, cmd))); err != nil {
			t.Fatal(err)
		}
	}
	const due = 1 << 40
	key := command.SessionKey{ClientID: "c"}
	apply(command.AppendConnect(nil, &command.Connect{Key: key, Node: "n1", Incarnation: 1, ExpiryS: 60}))
	apply(command.AppendSubscribe(nil, &command.Subscribe{Ref: command.SessionRef{SessionKey: key, Epoch: 1}, Subs: []command.Subscription{{Filter: "a", QoS: 1}}}))
	msg := command.Message{Topic: []byte("a"), QoS: 1}
	apply(command.AppendPublish(nil, &command.Publish{Message: msg.Append(nil), Flags: command.ToInboxes}))
	if err := s.WriteBack(); err != nil {
		t.Fatal(err)
	}
	if n := m.DirtyBytes(); n >= due {
		t.Fatalf("a write-back is due while the session lives: %d", n)
	}
	apply(command.AppendEndSession(nil, &command.EndSession{Key: key}))
	for range 3 { // the first marks the inbox, the second deletes it
		if m.swept.Store(0); m.DirtyBytes() < due {
			break
		}
		if n := m.DirtyBytes(); n >= due {
			t.Fatal("another one is due at once")
		}
		if err := s.WriteBack(); err != nil {
			t.Fatal(err)
		}
	}
	if n := st.Count("I"); n != 0 || s.Sweeping() {
		t.Errorf("%d messages are left", n)
	}
}
