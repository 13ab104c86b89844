package session

import (
	"errors"

	"github.com/flotilla-mqtt/flotilla/session/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// sender sends PUBLISH packets, and tracks them until they are acknowledged. mu guards the fields of the first
// group, and the reader goroutine owns the others.
type sender struct {
	*deps
	writer             *writer
	win                *qos.Window // nil until the session is attached
	rels               qos.AckRing[release]
	spread             bool // see spreadLocked
	packetIDsExhausted bool // the pump waits for an acknowledgement

	progress       bool       // the client has acknowledged something since takeProgressLocked
	done, received []uint64   // for the next Ack to the cluster
	relSlots       []qos.Slot // the PUBRELs that wait for the commit of received
}

// release is a PUBREL that waits for the commit of its PUBREC.
type release struct {
	pid  uint16
	code mqtt.ReasonCode
}

func (s *sender) attachLocked(receiveMaximum uint16) { s.win = qos.NewWindow(receiveMaximum) }

// closeLocked returns the highest inbox sequence that was sent.
func (s *sender) closeLocked() (sentTo uint64) {
	s.report.inflightLocked(dirOut, 0)
	if s.win == nil {
		return 0
	}
	return s.win.SentTo()
}

// withheld reports whether the ACL denies the client a message. r may be nil.
func (d *deps) withheld(r *enforced, topic []byte) bool {
	acl := d.authorizer
	if r != nil {
		acl = r.Rights
	}
	return acl != nil && !acl.MayReceive(&d.params.ident, topic)
}

// spreadLocked starts the connection-scoped packet IDs of a persistent session at another offset in each epoch. A
// client that never got the PUBREL of an earlier connection still holds that ID, and would discard a new message
// with it as a duplicate.
func (s *sender) spreadLocked() {
	if !s.params.durable || s.spread || s.win.Free() == 0 { // without room it would not move
		return
	}
	s.spread = true
	const golden = 0x9E37 // odd, so that neighbouring epochs are far apart
	for range s.params.ref.Epoch * golden % qos.LocalIDs {
		if pid, err := s.win.SendLocal(1); err == nil {
			s.win.Drop(pid)
		}
	}
}

// onPuback completes an outbound QoS 1 delivery.
func (s *sender) onPuback(pid uint16, code mqtt.ReasonCode) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, err := s.win.Puback(pid)
	if err == nil {
		s.report.acknowledgedLocked(pid, code)
		s.completed(d)
	}
	return err
}

// onPubrec records that the client has received a QoS 2 message. The PUBREL is sent once that is committed.
func (s *sender) onPubrec(pid uint16, code mqtt.ReasonCode) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.progress = true
	d, err := s.win.Pubrec(pid, code.Failed())
	if err != nil {
		if errors.Is(err, qos.ErrPacketID) && !code.Failed() { // v5:MQTT-4.3.3: the client expects a PUBREL anyway
			s.answerRelLocked(release{pid: pid, code: mqtt.PacketIdentifierNotFound})
		}
		return err
	}
	s.report.acknowledgedLocked(pid, code)
	switch {
	case code.Failed():
		s.completed(d)
	case d.Seq == 0:
		s.answerRelLocked(release{pid: pid})
	default:
		s.received, s.relSlots = append(s.received, d.Seq), append(s.relSlots, s.rels.Add(release{pid: pid}))
	}
	return nil
}

// onPubcomp completes an outbound QoS 2 delivery.
func (s *sender) onPubcomp(pid uint16) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, err := s.win.Pubcomp(pid)
	if err == nil {
		s.completed(d)
	}
	return err
}

func (s *sender) completed(d qos.Delivery) {
	if s.progress = true; d.Seq != 0 {
		s.done = append(s.done, d.Seq)
	}
}

// takeProgressLocked reports whether the client has acknowledged something since the last call.
func (s *sender) takeProgressLocked() bool {
	if !s.progress {
		return false
	}
	if s.progress, s.packetIDsExhausted = false, false; s.writer.writing {
		// A client that acknowledges is reading, even if its receive buffer hides that from TCP for minutes.
		s.writer.extendDeadlineLocked()
	}
	return true
}

// flushAcks passes the client's acknowledgements to the cluster in one call. It runs on the reader.
func (s *sender) flushAcks() {
	if len(s.done) == 0 && len(s.received) == 0 {
		return
	}
	s.mu.Lock()
	ack := Ack{SentTo: s.win.SentTo(), Done: s.done, Received: s.received}
	s.mu.Unlock()
	var committed func(error)
	if slots := s.relSlots; len(slots) > 0 {
		committed = func(err error) { s.onPubrecCommitted(slots, err) }
	}
	s.be.Inbox.Ack(s.params.ref, ack, committed)
	s.done, s.received, s.relSlots = s.done[:0], s.received[:0], nil
}

func (s *sender) onPubrecCommitted(slots []qos.Slot, err error) {
	defer s.guard("completion")
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.life.isClosing() {
		return
	}
	if err != nil {
		s.life.closeLocked(causeOfError(err, "PUBREC could not be committed"))
		return
	}
	for _, slot := range slots {
		r, _ := s.rels.Get(slot)
		s.rels.Done(slot, r)
	}
	s.sendRelsLocked()
}

// answerRelLocked queues a PUBREL that needs no commit. It still goes through the ring, because PUBRELs are
// sent in the order of the PUBRECs. v5:MQTT-4.6.0-4
func (s *sender) answerRelLocked(r release) {
	if s.rels.Done(s.rels.Add(r), r) {
		s.sendRelsLocked()
	}
}

// sendRelsLocked sends the completed PUBRELs at the head of the ring.
func (s *sender) sendRelsLocked() {
	for r, ok := s.rels.Pop(); ok && !s.life.isClosing(); r, ok = s.rels.Pop() {
		s.writer.appendAckLocked(mqtt.TypePubrel, r.pid, r.code, "")
	}
	s.writer.flushLocked()
}
