package state_test

import (
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const fencedWrite = command.ToInboxes | command.ToRetained | command.Relay | command.WillFence

func writeBy(client string, epoch uint64, topic, payload string, qos byte) []byte {
	m := msg(topic, payload, qos, retain, func(m *command.Message) { m.Publisher = client })
	return command.AppendPublish(nil, &command.Publish{Message: m, Flags: fencedWrite, Epoch: epoch})
}

func TestDeletionFencesItsTopic_I13(t *testing.T) {
	// The log of an earlier level must still replay as it did.
	for level, want := range map[uint32]command.ResultCode{25: command.OK, 26: command.StaleEpoch} {
		r := newRig(t, optionsAt(level))
		r.one(command.OK, writeBy("a", 6, "status", "", 1))
		r.storeAndReload()
		r.one(want, writeBy("a", 5, "status", "old", 0))
		r.one(command.OK, writeBy("a", 5, "other", "opening", 0))
		r.one(command.OK, writeBy("a", 5, "other", "open", 0))
		r.one(command.StaleEpoch, writeBy("a", 5, "other", "resent", 1))
		r.one(command.OK, writeBy("b", 5, "status", "rival", 0))
		r.one(command.OK, writeBy("a", 6, "status", "new", 0))
	}
}

func TestQoS2ValueOfASessionFencesItsTopic_I13(t *testing.T) {
	r := newRig(t, state.Options{})
	old, ref := r.connect("a"), r.connect("a")
	value := msg("status", "new", 2, retain, func(m *command.Message) { m.Publisher = "a" })
	r.one(command.OK, command.AppendReceive(nil, &command.Receive{Ref: ref, PacketID: 1, Message: value}))
	r.storeAndReload()
	handOver := command.Publish{
		Message: value, Flags: fencedWrite, Epoch: r.s.Origins(0, 1)[0].Message.Epoch, Origin: command.OriginKey{Shard: 2, Seq: 1},
	}
	r.one(command.OK, command.AppendPublish(nil, &handOver))
	r.one(command.StaleEpoch, writeBy("a", old.Epoch, "status", "old", 0))
	r.one(command.OK, writeBy("a", ref.Epoch, "status", "newer", 0))
	r.one(command.OK, writeBy("a", ref.Epoch+1, "status", "newest", 1))
	handOver.Origin.Seq++ // nobody would resend an originated message
	r.one(command.OK, command.AppendPublish(nil, &handOver))
}

func TestFencesAreBoundedAndStillHold_I13(t *testing.T) {
	const authors, fences = 16, 2
	r := newRig(t, state.Options{})
	state.SetAuthorLimits(r.s, 3600_000, authors)
	r.one(command.OK, writeBy("a", 6, "status", "", 1))
	for i := range 100 {
		r.now++
		r.one(command.OK, writeBy("busy", uint64(10+i), strconv.Itoa(i), "x", 0))
	}
	r.storeAndReload()
	if n := r.st.Count("W"); n != 2+fences {
		t.Errorf("the shard stores %d records, want 2 clients and %d fences", n, fences)
	}
	r.one(command.StaleEpoch, writeBy("a", 5, "status", "old", 0))
	r.one(command.OK, writeBy("a", 6, "status", "new", 0))
}

func TestWillFenceOutlastsTheUpgrade_I15(t *testing.T) {
	r := newRig(t, optionsAt(25))
	will := msg("status", "offline", 1, retain, func(m *command.Message) { m.Publisher = "a" })
	r.one(command.OK, command.AppendPublish(nil, &command.Publish{
		Message: will, Flags: fencedWrite, Epoch: 5, Origin: command.OriginKey{Shard: 2, Seq: 1},
	}))
	r.one(command.OK, configureCmd(command.ShardSettings{FeatureLevel: 26}))
	r.one(command.StaleEpoch, writeBy("a", 5, "status", "late", 0))
	r.one(command.OK, writeBy("a", 7, "status", "online", 0))
	r.storeAndReload()
	r.one(command.StaleEpoch, writeBy("a", 6, "status", "late", 0))
}
