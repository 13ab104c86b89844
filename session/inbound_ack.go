package session

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// owed is an acknowledgement that the client waits for.
type owed struct {
	qos.Ack
	work   int32  // charged to the budget until the outcome is known
	at     int64  // when its packet came, ns of node.now
	why    string // Outcome.Reason
	ticket admission.Ticket
	resent bool
}

// completion returns the outcome of one publish to its connection. It is pooled together with the callback
// that the backend receives, so a publish allocates neither.
type completion struct {
	in   *inbound
	slot qos.Slot
	owed owed
	fn   func(Outcome)
}

var completions sync.Pool

// completion returns the callback that completes one acknowledgement.
func (in *inbound) completion(slot qos.Slot, o owed) func(Outcome) {
	p, _ := completions.Get().(*completion)
	if p == nil {
		p = new(completion)
		p.fn = p.run
	}
	p.in, p.slot, p.owed = in, slot, o
	return p.fn
}

func (p *completion) run(o Outcome) {
	in, slot, ow := p.in, p.slot, p.owed
	if in == nil {
		return // called twice: the contract forbids it
	}
	p.in = nil
	completions.Put(p)
	in.complete(slot, ow, o)
}

// ackType returns the packet type of an acknowledgement.
func ackType(k qos.AckKind) mqtt.Type {
	switch k {
	case qos.Pubrec:
		return mqtt.TypePubrec
	case qos.Pubcomp:
		return mqtt.TypePubcomp
	}
	return mqtt.TypePuback
}

// notAdmitted is the work of a PUBLISH that counts toward neither the work budget nor admission control.
const notAdmitted = -1

// reserveAck registers a QoS 1 or 2 publish, and reserves a slot for its acknowledgement. done is nil if the
// publish must not be forwarded: it is refused or a duplicate, or ok is false because the connection is closing.
func (in *inbound) reserveAck(p *mqtt.Publish, work publishWork, refused *refusal) (done func(Outcome), ok bool) {
	o, stored := owed{Ack: qos.Ack{Kind: qos.Puback, PacketID: p.PacketID}, at: in.now(), resent: p.Dup}, 0
	if p.QoS == 2 {
		if o.Kind = qos.Pubrec; in.params.durable && refused == nil && !terms.IsAnswer(p.Topic) {
			stored = len(p.Topic) + len(p.Payload) + p.ContentSize + len(p.Props) // until PUBREL
		}
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.life.isEnding() {
		return nil, false
	}
	dup, err := in.ids.Publish(p.QoS, p.PacketID, stored)
	if err != nil {
		in.endLocked(causeOfInput(err))
		return nil, false
	}
	if p.QoS == 2 && !dup {
		in.ids.SetFingerprint(p.PacketID, in.msg.Fingerprint)
	}
	in.accepted = true
	slot := in.acks.Add(o)
	switch {
	case dup: // this acknowledgement follows the original's, and is sent only if the packet ID is still held by then
	case refused != nil:
		if o.Code, o.why = byte(refused.code), refused.label; !refused.code.Failed() {
			in.report.droppedUnrouted(droppedPublish)
		}
	case work.bytes == notAdmitted:
		return in.completion(slot, o), true
	default:
		o.work, o.ticket = work.bytes, in.takeTicket(work, o.at)
		in.chargeLocked(work.bytes)
		return in.completion(slot, o), true
	}
	in.answerLocked(slot, o)
	return nil, true
}

// complete is called by the backend, on any goroutine.
func (in *inbound) complete(slot qos.Slot, ow owed, o Outcome) {
	defer in.guard("completion")
	in.cfg.Admission.Release(&ow.ticket)
	code, err := publishCode(o, ackType(ow.Kind))
	switch {
	case ow.Kind == qos.Pubcomp:
	case code.Failed():
		in.report.publishFailed(cmp.Or(o.Reason, refusalLabel(code)))
	case err != nil && !errors.Is(err, ErrStale) && !errors.Is(err, context.Canceled):
		in.report.publishFailed(refusedNoLeader)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.life.isClosing() {
		return
	}
	if err != nil {
		// Never acknowledge a message that may not be stored. The client resends it on its next connection.
		in.life.closeLocked(causeOfError(err, "publish could not be committed"))
		return
	}
	if ow.work > 0 {
		in.releaseLocked(ow.work, ow.at)
	}
	ow.Code, ow.why = byte(code), o.Reason
	in.answerLocked(slot, ow)
}

// answerLocked completes an acknowledgement. A refusal that will close the connection stops the reader at once,
// because the client resends the message, and no later one may overtake it (I4).
func (in *inbound) answerLocked(slot qos.Slot, o owed) {
	if o.resent && mqtt.ReasonCode(o.Code).Failed() && in.inDoubt() {
		// After a refusal the client would go on, and the original could arrive after its newer messages.
		in.endLocked(causeOf(closeBackend, "a resent publish is refused, but the outcome of its original is unknown"))
		return
	}
	temporary := mqtt.ReasonCode(o.Code) == mqtt.QuotaExceeded && !planted("publish-after-refusal")
	in.refused = in.refused || temporary
	if in.acks.Done(slot, o) {
		in.sendAcksLocked()
	} else if temporary {
		in.refusing = true
	}
	if in.closesFor(o.Ack) && !planted("publish-after-refusal") {
		in.endLocked(causeOfRefusal(o.Ack))
	}
}

func (in *inbound) inDoubt() bool {
	return in.params.gate.InDoubt() && in.params.version == mqtt.V5 // older clients resend a refused message anyway
}

// refusalWaits reports whether a temporary refusal may still wait for earlier acknowledgements. If the connection
// closes meanwhile, the client resends the refused message, so no later one may be accepted yet (I4).
func (in *inbound) refusalWaits() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.refusing = in.refusing && in.acks.Len() > 0
	return in.refusing
}

// followsUnreadRefusal reports whether the client has closed its socket, and no publish has been accepted since a
// temporary refusal. The client may not have read that refusal. It then resends the message, which the rest of its
// input must not overtake (I4).
func (in *inbound) followsUnreadRefusal() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.refused {
		_, closed := in.socketState()
		in.refused = closed || in.life.lost.Load() != 0
	}
	return in.refused
}

// closesFor reports whether a is a refusal that cannot be sent, because MQTT 3 has no negative acknowledgement.
func (in *inbound) closesFor(a qos.Ack) bool {
	return mqtt.ReasonCode(a.Code).Failed() && a.Kind != qos.Pubcomp && in.params.version != mqtt.V5
}

func causeOfRefusal(a qos.Ack) cause {
	return cause{kind: closeRefused, msg: "publish refused: " + mqtt.ReasonCode(a.Code).String()}
}

// sendAcksLocked sends the completed acknowledgements at the head of the ring, which keeps them in the order
// of their packets. v5:MQTT-4.6.0-2, v5:MQTT-4.6.0-3
func (in *inbound) sendAcksLocked() {
	now := in.now()
	for !in.life.isClosing() {
		a, ok := in.acks.Pop()
		if !ok {
			break
		}
		code := mqtt.ReasonCode(a.Code)
		if a.Kind == qos.Pubrec && !code.Failed() && !in.ids.Holds(a.PacketID) {
			continue // a duplicate of a publish that has since been refused
		}
		in.ids.Acked(a.Ack)
		if in.closesFor(a.Ack) {
			in.life.closeLocked(causeOfRefusal(a.Ack))
			return
		}
		in.writer.appendAckLocked(ackType(a.Kind), a.PacketID, code, a.why)
		in.report.publishAnswered(a.Kind, now-a.at)
	}
	in.report.inflightLocked(dirIn, in.ids.InFlight())
	in.life.broadcastLocked()
	if in.life.deferred != nil && in.acks.Len() == 0 {
		in.life.closeLocked(*in.life.deferred)
	}
	in.writer.flushLocked()
}
