package state_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// offlineFleet returns a shard with offline devices that subscribe to all/#, one of two groups and their own topic.
// They have one broadcast, which has attached those that went offline before the filters were popular.
func offlineFleet(t tester, devices int) (*rig, []command.SessionRef) {
	r := newRig(t, state.Options{Settings: command.ShardSettings{
		BroadcastThreshold: 64, InboxMaxMessages: 1 << 30,
	}})
	var refs []command.SessionRef
	for i := range devices {
		ref := r.connect(fmt.Sprint("d", i))
		r.do(sub(ref, filters(1, "all/#", fmt.Sprint("group/", i%2), "own/"+ref.ClientID)...), disc(ref, command.DisconnectNormal, 0))
		refs = append(refs, ref)
	}
	r.do(pub("all/x", "first", 1), pub("group/0", "second", 1), pub("group/1", "second", 1))
	r.writeBack()
	return r, refs
}

// changedRecords returns the number of records that are new or different after fn and a write-back.
func (r *rig) changedRecords(fn func()) int {
	before := slices.Sorted(slices.Values(r.st.Dump()))
	fn()
	if n := r.s.DirtyBytes(); n > 32<<10 { // the comparison misses records that are rewritten unchanged
		r.t.Fatalf("%d bytes wait for the write-back", n)
	}
	r.writeBack()
	return len(slices.DeleteFunc(r.st.Dump(), func(record string) bool {
		_, same := slices.BinarySearch(before, record)
		return same
	}))
}

func TestBroadcastChangesNoSession(t *testing.T) {
	const devices, messages = 1000, 20
	r, refs := offlineFleet(t, devices)
	changed := r.changedRecords(func() {
		for range messages / 2 {
			r.do(pub("all/x", "reboot", 1, expiry(5)), pub("group/0", "update", 1))
		}
	})
	if got := len(r.fetch(refs[0])); got != 2+messages || changed > 2*messages+5 {
		t.Errorf("%d messages are queued, and %d records have changed", got, changed)
	}
	r.now += 6000
	changed = r.changedRecords(func() { r.do(tick) })
	if got := r.s.Stats().Dropped.Expired; got != devices*messages/2 || changed > 5 {
		t.Errorf("%d copies have expired, and %d records have changed", got, changed)
	}
}

// A write-back that a broadcast causes would run in all shards at the same time.
func TestBroadcastDoesNotHastenTheWriteBackOfIdleSessions(t *testing.T) {
	const devices = 1000
	r, refs := offlineFleet(t, devices)
	for _, ref := range refs {
		r.do(disc(r.connect(ref.ClientID), command.DisconnectNormal, 0))
	}
	before := r.s.DirtyBytes()
	r.do(pub("all/x", "reboot", 1))
	if added := r.s.DirtyBytes() - before; added > devices {
		t.Errorf("one broadcast counts as %d dirty bytes", added)
	}
}

func TestSpansOfASessionAreBounded(t *testing.T) {
	r, refs := offlineFleet(t, 200)
	for i := range 300 {
		r.do(pub("all/x", fmt.Sprint(2*i), 1), pub("own/d0", fmt.Sprint(2*i+1), 1))
	}
	r.writeBack()
	if record, err := r.st.Get([]byte("S\x00d0")); err != nil || len(record) > 600 {
		t.Errorf("the session's record has %d bytes: %v", len(record), err)
	}
	got := r.fetch(refs[0])[2:]
	for i := range 600 {
		if string(got[i].Msg.Payload) != fmt.Sprint(i) {
			t.Fatalf("message %d is %s", i, show(got[i]))
		}
	}
}

func TestDistinctSubscriptionsGetFewLogs(t *testing.T) {
	r, _ := offlineFleet(t, 0)
	for i := range uint32(800) {
		ref := r.connect(fmt.Sprint("d", i))
		r.do(sub(ref, command.Subscription{Filter: "all", QoS: 1, ID: i + 1}), disc(ref, command.DisconnectNormal, 0))
	}
	r.do(pub("all", "x", 1))
	r.writeBack()
	if logs, queued := r.st.Count("B"), r.s.Stats().InboxMessages; logs > 100 || queued != 800 {
		t.Errorf("%d logs, and %d queued messages", logs, queued)
	}
}

func TestMissingBroadcastRecordIsDetected(t *testing.T) {
	r, _ := offlineFleet(t, 200)
	r.do(pub("all/x", "only in logs", 1))
	r.writeBack()
	withoutLast := func(kind byte) *statetest.MemStore {
		var last []byte
		st := r.st.Clone()
		err := st.Iterate([]byte{kind}, []byte{kind + 1}, func(k, _ []byte) bool { last = slices.Clone(k); return true })
		b := st.NewBatch()
		b.Delete(last)
		if err := errors.Join(err, b.Commit()); err != nil {
			t.Fatal(err)
		}
		return st
	}
	for _, kind := range []byte("AB") {
		if err := state.NewShard(7, r.opts).Load(withoutLast(kind)); !errors.Is(err, state.ErrCorrupt) {
			t.Errorf("load without a record %c: %v", kind, err)
		}
	}
	if _, damage, err := state.CheckStored(7, withoutLast('P')); err != nil || len(damage) == 0 {
		t.Errorf("check without the message: %v, %v", damage, err)
	}
}

func BenchmarkBroadcast(b *testing.B) {
	for _, devices := range []int{1000, 10_000, 100_000} {
		b.Run(fmt.Sprint(devices), func(b *testing.B) {
			r, _ := offlineFleet(b, devices)
			for b.Loop() {
				r.do(pub("all/x", "reboot", 1))
			}
		})
	}
}
