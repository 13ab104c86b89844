package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestKeptWillFencesEachConnection_I15 publishes the same MQTT-SN will for two connections.
func TestKeptWillFencesEachConnection_I15(t *testing.T) {
	r := newRig(t, state.Options{})
	for i := range 2 {
		ref := r.connect("a", viaSN)
		if i == 0 {
			r.one(command.OK, setWill(ref, msg("status", "offline", 1, retain)))
		}
		r.one(command.OK, disc(ref, command.DisconnectLost, 0))
		if got := r.s.Origins(0, 2)[i].Message.Epoch; got != ref.Epoch {
			t.Errorf("the will of connection %d fences epoch %d", ref.Epoch, got)
		}
	}
}

func TestWillFencesAMessageThatIsNotStored_I15(t *testing.T) {
	by := func(m *command.Message) { m.Publisher = "a" }
	const relayed = command.ToInboxes | command.ToConnected | command.Relay | command.WillFence
	unstored := func(epoch uint64, message []byte) []byte {
		return command.AppendPublish(nil, &command.Publish{Message: message, Flags: relayed, Epoch: epoch})
	}
	// The log of an earlier level must still replay as it did.
	for level, want := range map[uint32]command.ResultCode{23: command.OK, 24: command.StaleEpoch} {
		r := newRig(t, optionsAt(level))
		online := msg("status", "online", 0, retain, by)
		r.one(command.OK, unstored(5, online))
		r.one(command.OK, command.AppendPublish(nil, &command.Publish{
			Message: msg("status", "offline", 1, retain, by), Flags: relayed | command.ToRetained, Epoch: 5,
			Origin: command.OriginKey{Shard: 2, Seq: 1},
		}))
		r.one(want, unstored(5, online))
		r.one(command.OK, unstored(6, online))
		r.one(command.OK, unstored(5, msg("other", "online", 0, retain, by)))
		r.one(command.OK, unstored(5, msg("status", "not retained", 0, by)))
	}
}

func TestNewerConnectionFencesAMessageThatIsNotStored_I4(t *testing.T) {
	const relayed = command.ToInboxes | command.ToConnected | command.Relay | command.WillFence
	publish := func(epoch uint64, topic string, flags command.PublishFlags) []byte {
		m := msg(topic, "x", 0, retain, func(m *command.Message) { m.Publisher = "a" })
		return command.AppendPublish(nil, &command.Publish{Message: m, Flags: relayed | flags, Epoch: epoch})
	}
	for level, want := range map[uint32]command.ResultCode{23: command.OK, 24: command.StaleEpoch} {
		r := newRig(t, optionsAt(level))
		r.one(command.OK, publish(6, "status", command.ToRetained))
		r.one(command.StaleEpoch, publish(5, "status", command.ToRetained))
		r.one(command.OK, publish(6, "status", 0))
		r.one(command.OK, publish(5, "other", 0))
		r.one(want, publish(5, "status", 0))
	}
}

func TestLateValuesOnManyTopicsKeepTheFence_I13(t *testing.T) {
	const flags = command.ToInboxes | command.ToRetained | command.Relay | command.WillFence
	publish := func(epoch uint64, topic string) []byte {
		m := msg(topic, "x", 0, retain, func(m *command.Message) { m.Publisher = "a" })
		return command.AppendPublish(nil, &command.Publish{Message: m, Flags: flags, Epoch: epoch})
	}
	r := newRig(t, state.Options{})
	state.SetAuthorLimits(r.s, 3600_000, 8)
	r.one(command.OK, publish(6, "status"))
	for topic := 'a'; topic <= 'z'; topic++ {
		r.one(command.OK, publish(5, string(topic)))
	}
	r.one(command.StaleEpoch, publish(5, "status"))
}
