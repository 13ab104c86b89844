package group

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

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

// slowStore is a store in which every seek takes 10 ms, and every commit a second.
type slowStore struct{ state.Store }

type slowBatch struct{ state.Batch }

func (s slowStore) Iterate(lo, hi []byte, fn func(k, v []byte) bool) error {
	time.Sleep(10 * time.Millisecond)
	return s.Store.Iterate(lo, hi, fn)
}

func (s slowStore) NewBatch() state.Batch { return slowBatch{s.Store.NewBatch()} }

func (b slowBatch) Commit() error {
	time.Sleep(time.Second)
	return b.Batch.Commit()
}

// TestSweepLeavesTimeForClients_I37: deleting many inboxes from a slow store, as after a split, must not keep the
// shard from applying entries.
func TestSweepLeavesTimeForClients_I37(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := statetest.NewMemStore()
		m := &shardMachine{Shard: state.NewShard(1, state.Options{SweepTimer: sweepTimer})}
		if err := m.Shard.Load(slowStore{st}); err != nil {
			t.Fatal(err)
		}
		index := uint64(0)
		applyAndWriteBack := func(cmds []byte) {
			t.Helper()
			index++
			entry := command.BuildEntry(nil, &command.Header{Time: 1}, command.AppendBatch(nil, &command.BatchHeader{}, cmds))
			if _, _, err := m.Shard.Apply(index, entry); err != nil {
				t.Fatal(err)
			}
			if err := m.WriteBack(); err != nil {
				t.Fatal(err)
			}
		}
		const sessions = 20
		var fill, end []byte
		for i := range sessions {
			key := command.SessionKey{ClientID: fmt.Sprint(i)}
			ref := command.SessionRef{SessionKey: key, Epoch: uint64(i + 1)}
			fill = command.AppendConnect(fill, &command.Connect{Key: key, Node: "n1", Incarnation: 1, ExpiryS: 60})
			fill = command.AppendSubscribe(fill, &command.Subscribe{Ref: ref, Subs: []command.Subscription{{Filter: "a", QoS: 1}}})
			end = command.AppendEndSession(end, &command.EndSession{Key: key})
		}
		msg := command.Message{Topic: []byte("a"), QoS: 1}
		applyAndWriteBack(command.AppendPublish(fill, &command.Publish{Message: msg.Append(nil), Flags: command.ToInboxes}))
		applyAndWriteBack(end)

		const due = 1 << 40
		for left := sessions; left > 0; left = max(0, left-3) {
			if got := st.Count("I"); got != left {
				t.Fatalf("%d inboxes are left, want %d: three seeks use up the time", got, left)
			}
			if m.DirtyBytes() >= due {
				t.Fatal("a write-back is due as soon as the previous one has ended")
			}
			if time.Sleep(sweepEvery); m.DirtyBytes() < due {
				t.Fatal("no write-back is due after the pause")
			}
			if err := m.WriteBack(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestWriteBackWaitsAfterACut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &shardMachine{Shard: state.NewShard(1, state.Options{})}
		if err := m.Shard.Load(statetest.NewMemStore()); err != nil {
			t.Fatal(err)
		}
		connect := command.AppendConnect(nil, &command.Connect{Key: command.SessionKey{ClientID: "c"}, Node: "n1", Incarnation: 1})
		entry := command.BuildEntry(nil, &command.Header{Time: 1}, command.AppendBatch(nil, &command.BatchHeader{}, connect))
		if _, _, err := m.Shard.Apply(1, entry); err != nil {
			t.Fatal(err)
		}
		m.postponeWriteBack()
		if n := m.DirtyBytes(); n != 0 {
			t.Errorf("%d bytes are due right after the cut", n)
		}
		time.Sleep(afterCut + afterCutJitter)
		if m.DirtyBytes() == 0 {
			t.Errorf("nothing is due %v after the cut", afterCut+afterCutJitter)
		}
	})
}
