package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func keyedPub(hash byte, content uint64) []byte { return keyedMessage(hash, content, msg("t", "m", 1)) }

func keyedMessage(hash byte, content uint64, m []byte) []byte {
	return command.AppendPublish(nil, &command.Publish{
		Message: m, Flags: command.ToInboxes | command.ToRetained | command.Relay,
		Key: &command.PublishKey{Hash: [16]byte{hash}, Content: content},
	})
}

func TestKeyedPublishIsRelayedOnce(t *testing.T) {
	r := newRig(t, state.Options{})
	a := r.connect("a")
	r.do(sub(a, filters(1, "t")...), pub("t", "plain", 1))
	gate := r.one(command.OK, keyedPub(1, 7)).Gate
	for _, between := range []func(){func() {}, r.restart, r.checkStore, r.restart} {
		between()
		later := msg("t", "m", 1, func(m *command.Message) { m.PublishedAt = 2 })
		if got := r.one(command.Duplicate, keyedMessage(1, 7, later)); got.Gate != gate || got.Receipt.CreatedAt != 1 {
			t.Errorf("the repeat has the gate %d and %+v, want %d and the first publish time", got.Gate, got.Receipt, gate)
		}
		r.one(command.Occupied, keyedPub(1, 8))
	}
	r.do(pub("t", "plain", 1), keyedPub(2, 7))
	r.wantOriginated("[m m]")
	r.wantImported(a, "1 t=plain q1", "2 t=m q1", "3 t=plain q1", "4 t=m q1")
	checkLedger(t, r.s)
}

func TestRefusedPublishLeavesItsKeyFree(t *testing.T) {
	r := newRig(t, state.Options{Settings: command.ShardSettings{RetainedMaxMessages: 1}})
	r.do(pub("other", "m", 1, retain))
	r.one(command.Full, keyedMessage(1, 7, msg("t", "m", 1, retain)))
	r.one(command.OK, keyedPub(1, 8))
}

func TestKeyHoldsForExactlyOneHour(t *testing.T) {
	for _, start := range []int64{5 * hourMS, 5*hourMS + 1, 6*hourMS - 1} {
		r := newRig(t, state.Options{})
		r.now = start
		for range 2 { // the second round finds the expired record too
			r.one(command.OK, keyedPub(1, uint64(r.now)))
			first := uint64(r.now)
			r.tickAfter(hourMS - 1)
			r.writeBack()
			r.one(command.Duplicate, keyedPub(1, first))
			r.now++
		}
		for _, want := range []int{1, 0} {
			r.tickAfter(0)
			if r.checkStore(); r.st.Count(state.RecordTypes()["idempotency key"]) != want {
				t.Errorf("from %d: want %d keys at %d in %q", start, want, r.now, r.st.Dump())
			}
			r.now += hourMS
		}
	}
}

func TestIdempotencyKeysSurviveSplitAndRestore(t *testing.T) {
	parent := newRig(t, state.Options{})
	cmds := [][]byte{keyedMessage(1, 7, msg(nameIn(lowerHalf, "t"), "m", 1)), keyedMessage(2, 7, msg(nameIn(upperHalf, "t"), "m", 1))}
	parent.do(cmds...)
	restoredFrom(parent).one(command.Duplicate, cmds[0])
	for i, r := range []*rig{parent, halve(parent)} {
		r.checkStore()
		r.one(command.Duplicate, cmds[i])
	}
}
