package session

import (
	"context"
	"errors"
	"sync"

	"github.com/flotilla-mqtt/flotilla/session/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// owed is an acknowledgement that the client waits for.
type owed struct {
	qos.Ack
	at  int64  // when its packet came, ns of node.now
	why string // Outcome.Reason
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

// reserveAck registers an inbound QoS 1 or 2 publish and reserves a slot for its acknowledgement. size is the
// number of bytes that are stored until PUBREL. done is nil if the publish must not be forwarded: either it
// is a duplicate, or ok is false because the connection is closing or has too many unreleased messages.
func (in *inbound) reserveAck(a qos.Ack, size int) (done func(Outcome), ok bool) {
	level := byte(1)
	if a.Kind == qos.Pubrec {
		level = 2
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.life.isClosing() {
		return nil, false
	}
	dup, err := in.ids.Publish(level, a.PacketID, size)
	if err != nil {
		in.endLocked(causeOfInput(err))
		return nil, false
	}
	in.accepted = true
	o := owed{Ack: a, at: in.now()}
	slot := in.acks.Add(o)
	if !dup {
		return in.completion(slot, o), true
	}
	// This is a duplicate: the original is stored or still in flight. This acknowledgement follows the
	// original's, and is sent only if the packet id is still held by then.
	if in.acks.Done(slot, o) {
		in.sendAcksLocked()
	}
	return nil, true
}

// complete is called by the backend, on any goroutine.
func (in *inbound) complete(slot qos.Slot, ow owed, o Outcome) {
	defer in.guard("completion")
	code, err := publishCode(o, ackType(ow.Kind))
	if err != nil && ow.Kind != qos.Pubcomp && !errors.Is(err, ErrStale) && !errors.Is(err, context.Canceled) {
		in.m.refused.WithLabelValues("no_leader").Inc()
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
	ow.Code, ow.why = byte(code), o.Reason
	if in.acks.Done(slot, ow) {
		in.sendAcksLocked()
	}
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
		if code.Failed() && a.Kind != qos.Pubcomp {
			why := a.why
			if why == "" {
				why = refusalLabel(code)
			}
			in.m.refused.WithLabelValues(why).Inc()
			if in.params.version != mqtt.V5 {
				// 3.x has no negative acknowledgement.
				in.life.closeLocked(cause{kind: closeRefused, msg: "publish refused: " + code.String()})
				return
			}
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
