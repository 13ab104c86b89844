package state_test

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestFingerprintsAndPredecessors_I4_I19(t *testing.T) {
	r := newRig(t, optionsAt(18))
	a := r.connect("a")
	receive := func(want command.ResultCode, pid, follows uint16, payload string) {
		t.Helper()
		r.one(want, command.AppendReceive(nil, &command.Receive{
			Ref: a, PacketID: pid, Follows: follows, Fingerprint: uint64(payload[0]), Message: msg("t", payload, 2),
		}))
	}
	receive(command.OK, 1, 9, "a") // like an older replica, the shard ignores both fields
	receive(command.Duplicate, 1, 0, "x")
	r.upgrade()
	receive(command.Duplicate, 1, 0, "a")
	receive(command.OK, 2, 1, "b")
	r.wantOriginated("[a b]")
	receive(command.Duplicate, 2, 0, "b")
	receive(command.OK, 2, 0, "c")
	r.wantOriginated("[a b c]")
	receive(command.Duplicate, 2, 0, "c")
	r.one(command.Duplicate, command.AppendReceive(nil, &command.Receive{Ref: a, PacketID: 2}))

	receive(command.OK, 3, 2, "d")
	receive(command.Full, 3, 9, "e")
	receive(command.Full, 4, 3, "f") // d must not pass for its refused predecessor
	r.wantOriginated("[a b c d]")
	if res := r.one(command.OK, conn("a")); !slices.Equal(res.Fingerprints, []uint64{0, 'c'}) {
		t.Errorf("the packet IDs %v have the fingerprints %v", res.AwaitingRelease, res.Fingerprints)
	}
}
