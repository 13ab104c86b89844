package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestRestoreOfOlderLogs_I20: a restore in a log of an older version counts originated messages as that
// version did. Replicas of both versions apply it while nodes are upgraded, and the count is in the digest.
func TestRestoreOfOlderLogs_I20(t *testing.T) {
	src := newRig(t, state.Options{})
	src.connect("c")
	src.writeBack()
	b := backupOf(t, src.s, src.st)
	for _, keep := range []bool{false, true} {
		r := newRig(t, state.Options{})
		ref := r.connect("used")
		for pid := range uint16(3) { // the cluster has originated three messages, the backup none
			r.one(command.OK, command.AppendReceive(nil, &command.Receive{Ref: ref, PacketID: pid + 1, Message: msg("a", "1", 2)}))
			r.one(command.OK, command.AppendRelease(nil, &command.Release{Ref: ref, PacketID: pid + 1}))
		}
		r.one(command.OK, command.AppendEndSession(nil, &command.EndSession{Key: ref.SessionKey}))
		r.one(command.OK, command.AppendOriginDone(nil, &command.OriginDone{Seqs: []command.Range{{From: 1, To: 3}}}))
		b.stage(r, 10)
		r.writeBack()
		r.one(command.OK, command.AppendRestore(nil, &command.Restore{
			Step: command.RestoreLoad, ID: "r1", Meta: b.meta, Records: b.sum.Records, Sum: b.sum.Sum(), Digest: b.digest, KeepOrigin: keep,
		}))
		r.one(command.OK, step(command.RestoreOpen))
		if low, want := r.s.OriginLow(), map[bool]uint64{false: 1, true: 4}[keep]; low != want {
			t.Errorf("keep %v: the next originated message is %d, want %d", keep, low, want)
		}
	}
}

// Shards are captured at different moments, so another one can have a message of a connection that this one has not seen.
func TestRestoredEpochsFollowThoseOfALaterCapture_I4(t *testing.T) {
	src := newRig(t, state.Options{})
	src.connect("c")
	src.writeBack()
	b := backupOf(t, src.s, src.st)
	var queued command.Order
	for range 3 {
		queued = command.NewOrder(src.connect("c").Epoch, 1)
	}
	r := newRig(t, state.Options{})
	b.stage(r, 10)
	r.writeBack()
	r.one(command.OK, b.load())
	r.one(command.OK, step(command.RestoreOpen))
	if next := command.NewOrder(r.connect("c").Epoch, 0); !next.After(queued) {
		t.Errorf("a new message has the order %v, and would pass an older one with %v", next, queued)
	}
}
