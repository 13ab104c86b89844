package state_test

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

func (r *rig) receiveQoS2(want command.ResultCode, ref command.SessionRef, pid uint16, payload string) uint64 {
	r.t.Helper()
	return r.one(want, command.AppendReceive(nil, &command.Receive{Ref: ref, PacketID: pid, Message: msg("t", payload, 2)})).Gate
}

// upgrade gives the shard today's rules.
func (r *rig) upgrade() {
	set := r.s.Settings()
	set.FeatureLevel = statetest.CurrentLevel
	r.one(command.OK, configureCmd(set))
}

// wantOriginated checks the payloads of the originated messages, after a write-back and a restart.
func (r *rig) wantOriginated(want string) {
	r.t.Helper()
	r.checkStore()
	r.restart()
	var got []string
	for _, o := range r.s.Origins(0, 100) {
		got = append(got, string(o.Message.Payload))
	}
	if fmt.Sprint(got) != want {
		r.t.Errorf("originated %v, want %s", got, want)
	}
}

func TestStoredQoS2IsOriginatedAtTheUpgrade_I4_I19(t *testing.T) {
	r := newRig(t, optionsAt(13))
	a, b := r.connect("a"), r.connect("b")
	r.receiveQoS2(command.OK, b, 1, "first")
	r.receiveQoS2(command.OK, a, 1, "second")
	r.wantOriginated("[]")
	r.upgrade()
	gate := r.receiveQoS2(command.OK, a, 2, "third")
	r.wantOriginated("[first second third]")
	if again := r.receiveQoS2(command.Duplicate, a, 2, "third"); gate != 3 || again != gate {
		t.Errorf("the PUBREC waits for message %d, and after a resend for %d, want 3", gate, again)
	}
	r.one(command.OK, command.AppendRelease(nil, &command.Release{Ref: b, PacketID: 1}))
	r.one(command.OK, command.AppendEndSession(nil, &command.EndSession{Key: a.SessionKey}))
	r.wantOriginated("[first second third]")
}

func TestRestoreAndRecoveryFreePacketIDs_I1_I19(t *testing.T) {
	for _, level := range statetest.Levels() {
		recovered, restored := newRig(t, optionsAt(level)), newRig(t, state.Options{})
		recovered.receiveQoS2(command.OK, recovered.connect("c"), 1, "old")
		recovered.writeBack()
		b := backupOf(t, recovered.s, recovered.st)
		recovered.one(command.OK, command.AppendRecover(nil, &command.Recover{ForgetPacketIDs: true}))
		b.stage(restored, 10)
		restored.one(command.OK, command.AppendRestore(nil, &command.Restore{
			Step: command.RestoreLoad, ID: "r1", Meta: b.meta, Records: b.sum.Records, Sum: b.sum.Sum(), Digest: b.digest,
			ForgetPacketIDs: true,
		}))
		restored.one(command.OK, step(command.RestoreOpen))
		for _, r := range []*rig{recovered, restored} {
			r.wantOriginated("[old]")
			r.upgrade()
			r.receiveQoS2(command.OK, r.connect("c"), 1, "new")
			r.wantOriginated("[old new]")
		}
	}
}

func TestRelayedMessageIsQueuedOnceOrRefusedWhole_I2_I14(t *testing.T) {
	r := newRig(t, state.Options{})
	r.one(command.OK, configureCmd(command.ShardSettings{RetainedMaxMessages: 1}))
	ref := r.connect("sub")
	r.one(command.OK, command.AppendSubscribe(nil, &command.Subscribe{Ref: ref, Subs: []command.Subscription{{Filter: "#", QoS: 2}}}))
	retain := func(m *command.Message) { m.Retain = true }
	const flags = command.ToRetained | command.ToInboxes | command.Relay
	seq := r.one(command.OK, command.AppendPublish(nil, &command.Publish{Message: msg("a", "kept", 2, retain), Flags: flags})).Gate
	r.one(command.Full, command.AppendPublish(nil, &command.Publish{Message: msg("b", "refused", 2, retain), Flags: flags}))
	r.wantOriginated("[kept]")
	r.one(command.Duplicate, command.AppendPublish(nil, &command.Publish{
		Message: msg("a", "kept", 2, retain), Flags: command.ToInboxes, Origin: command.OriginKey{Shard: r.s.ID(), Seq: seq},
	}))
	if got := r.fetch(ref); len(got) != 1 {
		t.Errorf("%d messages are queued, want 1", len(got))
	}
	r.one(command.OK, command.AppendOriginDone(nil, &command.OriginDone{Seqs: []command.Range{{From: seq, To: seq}}}))
	r.wantOriginated("[]")
	if gone := r.s.ForgottenOrigins([]uint64{seq, seq + 1}); !gone[0] || gone[1] {
		t.Errorf("forgotten: %v, want only the message that the shard has had", gone)
	}
}
