package session

import (
	"cmp"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// denyAll are rights that deny every delivery.
type denyAll struct{ Rights }

func (denyAll) MayReceive(*Identity, []byte) bool { return false }

func TestSenderOutcomes(t *testing.T) {
	for name, tc := range map[string]struct {
		qos                byte
		size               int
		expired, dup, full bool
		rights             *enforced
		blocked            bool
		rejected           dropReason
	}{
		"sent":               {qos: 1},
		"expired":            {qos: 1, expired: true, rejected: dropExpired},
		"expired redelivery": {qos: 2, expired: true, dup: true},
		"denied":             {qos: 1, rights: &enforced{Rights: denyAll{}}, rejected: dropDenied},
		"too large":          {qos: 1, size: 100, rejected: dropTooLarge},
		"full window":        {qos: 1, full: true, blocked: true},
		"QoS 0, full window": {full: true},
		"QoS 0 redelivery":   {dup: true, rejected: dropUncertain},
	} {
		p := newParts(t, mqtt.V5, 1)
		if p.params.maxPacket = 100; tc.full {
			_, _ = p.sender.win.Send(1, 1)
		}
		o := outgoing{entry: &Delivery{Seq: 5}, expired: tc.expired}
		o.init(&command.Message{Topic: []byte("t"), Payload: make([]byte, tc.size)}, tc.qos, false, nil)
		o.Dup = tc.dup
		blocked, rejected := p.sender.sendLocked(&o, cmp.Or(tc.rights, p.deps.rights.Load()))
		if blocked != tc.blocked || rejected != tc.rejected {
			t.Errorf("%s: blocked %v, rejected %q", name, blocked, dropNames[rejected])
		}
		sent := !tc.blocked && tc.rejected == 0
		if sent && p.sender.win.SentTo() != 5 {
			t.Errorf("%s: sent up to sequence %d", name, p.sender.win.SentTo())
		}
		_, inflight := p.sender.win.Lookup(qos.PacketID(5))
		if sent != (p.writer.out.Len() > 0) || sent != (p.report.out.Pending == 1) || inflight != (sent && tc.qos > 0) {
			t.Errorf("%s: %d bytes, %d reported, in flight %v", name, p.writer.out.Len(), p.report.out.Pending, inflight)
		}
	}
}

func TestSenderWaitsForAPacketIDInUse(t *testing.T) {
	p := newParts(t, mqtt.V5, 2)
	pid, _ := p.sender.win.Send(1, 1)
	o := outgoing{entry: &Delivery{Seq: 1 + qos.InboxIDs}}
	o.init(&command.Message{Topic: []byte("t")}, 1, false, nil)
	if blocked, _ := p.sender.sendLocked(&o, p.deps.rights.Load()); !blocked || !p.sender.packetIDsExhausted {
		t.Fatalf("blocked %v, packet IDs exhausted %v", blocked, p.sender.packetIDsExhausted)
	}
	if err := p.sender.onPuback(pid, mqtt.Success); err != nil || !p.sender.takeProgressLocked() || p.sender.packetIDsExhausted {
		t.Errorf("after the PUBACK: error %v, packet IDs exhausted %v", err, p.sender.packetIDsExhausted)
	}
}
