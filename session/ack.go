package session

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/session/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// completion returns the outcome of one publish to its connection. It is pooled together with the callback
// that the backend receives, so a publish allocates neither.
type completion struct {
	s    *Server
	c    *Conn
	slot qos.Slot
	owed owed
	fn   func(Outcome)
}

func newCompletionPool(s *Server) *sync.Pool {
	return &sync.Pool{New: func() any {
		p := &completion{s: s}
		p.fn = p.run
		return p
	}}
}

// completion returns the callback that completes one acknowledgement.
func (s *Server) completion(c *Conn, slot qos.Slot, o owed) func(Outcome) {
	p := s.completions.Get().(*completion)
	p.c, p.slot, p.owed = c, slot, o
	return p.fn
}

func (p *completion) run(o Outcome) {
	c, slot, ow := p.c, p.slot, p.owed
	if c == nil {
		return // called twice: the contract forbids it
	}
	p.c = nil
	p.s.completions.Put(p)
	c.complete(slot, ow, o)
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

// complete is called by the backend, on any goroutine.
func (c *Conn) complete(slot qos.Slot, ow owed, o Outcome) {
	defer c.guard("completion")
	code, err := publishCode(o, ackType(ow.Kind))
	if err != nil && ow.Kind != qos.Pubcomp && !errors.Is(err, ErrStale) && !errors.Is(err, context.Canceled) {
		c.srv.m.refused.WithLabelValues("no_leader").Inc()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cause.kind != 0 {
		return
	}
	if err != nil {
		// Never acknowledge a message that may not be stored. The client resends it on its next connection.
		c.closeLocked(causeOfError(err, "publish could not be committed"))
		return
	}
	ow.Code, ow.why = byte(code), o.Reason
	if c.acks.Done(slot, ow) {
		c.sendAcksLocked()
	}
}

// sendAcksLocked sends the completed acknowledgements at the head of the ring, which keeps them in the order
// of their packets. v5:MQTT-4.6.0-2, v5:MQTT-4.6.0-3
func (c *Conn) sendAcksLocked() {
	now := c.srv.now()
	for c.cause.kind == 0 {
		a, ok := c.acks.Pop()
		if !ok {
			break
		}
		code := mqtt.ReasonCode(a.Code)
		if a.Kind == qos.Pubrec && !code.Failed() && !c.in.Holds(a.PacketID) {
			continue // a duplicate of a publish that has since been refused
		}
		c.in.Acked(a.Ack)
		if code.Failed() && a.Kind != qos.Pubcomp {
			why := a.why
			if why == "" {
				why = refusalLabel(code)
			}
			c.srv.m.refused.WithLabelValues(why).Inc()
			if c.version != mqtt.V5 {
				// 3.x has no negative acknowledgement.
				c.closeLocked(cause{kind: closeRefused, msg: "publish refused: " + code.String()})
				return
			}
		}
		c.appendLabelledAckLocked(ackType(a.Kind), a.PacketID, code, a.why)
		switch a.Kind {
		case qos.Puback:
			c.srv.m.pubAck[1].Observe(seconds(time.Duration(now - a.at)))
		case qos.Pubrec:
			c.srv.m.pubAck[2].Observe(seconds(time.Duration(now - a.at)))
		}
	}
	c.roomLocked()
	if c.ending.kind != 0 && c.acks.Len() == 0 {
		c.closeLocked(c.ending)
	}
	c.flushLocked()
}

// appendAckLocked adds a PUBACK, PUBREC, PUBREL or PUBCOMP to the outbox. A failure includes a reason string
// if the client accepts one.
func (c *Conn) appendAckLocked(t mqtt.Type, pid uint16, code mqtt.ReasonCode) {
	c.appendLabelledAckLocked(t, pid, code, "")
}

// appendLabelledAckLocked is appendAckLocked for a failure that may have a label, see Outcome.Reason.
func (c *Conn) appendLabelledAckLocked(t mqtt.Type, pid uint16, code mqtt.ReasonCode, label string) {
	c.srv.m.sent[t].Inc()
	c.traceAck(t, pid, code, label)
	if code.Failed() && c.version == mqtt.V5 {
		if s := c.reasonString(refusalText(code, label)); s != "" {
			c.appendFailedLocked(t, mqtt.Puback{PacketID: pid, Code: code, ReasonString: s})
			return
		}
	}
	if c.version != mqtt.V5 {
		code = mqtt.Success // 3.x has no equivalent of 0x92 and 0x10
	}
	c.out.commit(mqtt.AppendAck(c.out.grow(8), c.version, t, pid, code))
}

func (c *Conn) appendFailedLocked(t mqtt.Type, a mqtt.Puback) {
	var p mqtt.Packet
	switch t {
	case mqtt.TypePubrec:
		p = (*mqtt.Pubrec)(&a)
	case mqtt.TypePubrel:
		p = (*mqtt.Pubrel)(&a)
	case mqtt.TypePubcomp:
		p = (*mqtt.Pubcomp)(&a)
	default:
		p = &a
	}
	b, err := mqtt.Append(c.out.grow(64), c.version, p)
	if err != nil {
		b = mqtt.AppendAck(c.out.grow(8), c.version, t, a.PacketID, a.Code)
	}
	c.out.commit(b)
}

// onPuback completes an outbound QoS 1 delivery.
func (c *Conn) onPuback(pid uint16, code mqtt.ReasonCode) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	d, err := c.win.Puback(pid)
	if err == nil {
		c.recordAckLocked(pid, code)
	}
	return c.ackedLocked(d, err)
}

// ackedLocked records that the client has completed a delivery. It runs on the reader, which owns pend.
func (c *Conn) ackedLocked(d qos.Delivery, err error) bool {
	if err != nil {
		if isUnknownID(err) {
			return true // late or duplicate acknowledgement: ignore it
		}
		c.endLocked(causeOfInput(err))
		return false
	}
	c.progress = true
	if d.Seq != 0 {
		c.pend.Done = append(c.pend.Done, d.Seq)
	}
	return true
}

func isUnknownID(err error) bool { return errors.Is(err, qos.ErrPacketID) }

// flushAcks passes the client's acknowledgements to the cluster in one call. It runs on the reader.
func (c *Conn) flushAcks() {
	if len(c.pend.Done) == 0 && len(c.pend.Received) == 0 {
		return
	}
	c.mu.Lock()
	c.pend.SentTo = c.win.SentTo()
	c.mu.Unlock()
	var done func(error)
	if len(c.pend.Received) > 0 {
		slots := c.relSlots
		c.relSlots = nil
		done = func(err error) { c.received(slots, err) }
	}
	c.srv.be.Inbox.Ack(c.ref, c.pend, done)
	c.pend.Done, c.pend.Received = c.pend.Done[:0], c.pend.Received[:0]
}
