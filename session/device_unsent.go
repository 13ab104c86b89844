package session

import "slices"

// unsentCost is how many bytes of Config.OutboxBytes an unsent message takes besides its content.
const unsentCost = 512

// unsent holds the messages that the server has written to an MQTT-SN gateway, and that the gateway has not sent
// yet, for example because their topic needs a REGISTER. They count toward the limit of the outbox. Conn.mu guards
// it. A connection without DeviceOptions.ReportsSends has a nil *unsent, which is empty.
type unsent struct {
	queue []*outgoing
	bytes int
	seqs  []uint64 // of the inbox entries in queue
	// deferred reports the progress that lets the shard release its next entries. It waits until seqs is empty.
	deferred *Ack
}

func (d *deps) unsent() *unsent {
	if device := d.params.meta.device; device != nil && device.opt.ReportsSends {
		return &device.unsent
	}
	return nil
}

func (o *outgoing) unsentBytes() int {
	return unsentCost + len(o.msg.Topic) + len(o.msg.Payload) + len(o.msg.Props)
}

// add keeps what the reporter needs of a message, which the caller only lends.
func (u *unsent) add(o *outgoing) {
	kept := &outgoing{msg: &cloneMessage(o.msg).Message, replayed: o.replayed, share: o.share}
	kept.QoS, kept.PacketID, kept.Retain, kept.Dup = o.QoS, o.PacketID, o.Retain, o.Dup
	if d := o.entry; d != nil {
		kept.entry = &Delivery{Seq: d.Seq, Share: d.Share, Shared: d.Shared}
		u.seqs = append(u.seqs, d.Seq)
	}
	u.queue = append(u.queue, kept)
	u.bytes += kept.unsentBytes()
}

func (u *unsent) pop() *outgoing {
	o := u.queue[0]
	u.queue[0], u.queue = nil, u.queue[1:]
	u.bytes -= o.unsentBytes()
	if o.entry != nil {
		u.seqs = slices.Delete(u.seqs, 0, 1)
	}
	if len(u.queue) == 0 {
		u.queue, u.seqs = nil, nil
	}
	return o
}

func (u *unsent) size() int {
	if u == nil {
		return 0
	}
	return u.bytes
}

// sentToLocked returns the highest inbox sequence that has left the node.
func (s *sender) sentToLocked() uint64 {
	if u := s.unsent(); u != nil && len(u.seqs) > 0 {
		return u.seqs[0] - 1
	}
	return s.win.SentTo()
}

// ackWhenSent proposes the progress of the pump, as soon as the entries that it covers have been sent.
func (sc *scheduler) ackWhenSent(progress Ack) {
	if u := sc.unsent(); u != nil {
		sc.mu.Lock()
		waits := len(u.seqs) > 0
		if waits {
			u.deferred = &Ack{SentTo: progress.SentTo, ClaimTo: progress.ClaimTo}
		}
		sc.mu.Unlock()
		if waits {
			return
		}
	}
	sc.be.Inbox.Ack(sc.params.ref, progress, sc.onSentToCommitted)
}

// endUnsentLocked counts the unsent QoS 0 messages that no inbox has. Inbox entries stay queued, and
// endQueueLocked counts the other messages of the in-flight window.
func (s *sender) endUnsentLocked() {
	for u := s.unsent(); u.size() > 0; {
		if o := u.pop(); o.QoS == 0 && o.entry == nil {
			s.report.droppedLocked(o, dropQoS0Slow)
		}
	}
}

// Send calls send, which transmits the oldest PUBLISH that was neither sent nor discarded. Only then does the
// message count as delivered, and one with QoS 0 leave the session's queue. send must not block.
//
// Send returns false if send does, or without calling it if the connection is closing. The message is then
// still unsent. Calls of Send and Discard must not overlap, and need DeviceOptions.ReportsSends.
func (d *Device) Send(send func() bool) bool { return d.settle(send, 0) }

// Discard drops the PUBLISH that Send would transmit, and counts and records that. The caller does not
// acknowledge it. Discard does nothing and returns false if the connection is closing.
func (d *Device) Discard(why DeviceDrop) bool {
	return d.settle(func() bool { return true }, why.reason())
}

func (d *Device) settle(send func() bool, why dropReason) bool {
	c := d.conn.Load()
	if c == nil || !c.scheduler.beginSettle() {
		return false
	}
	defer c.life.exited()
	if !send() {
		return false
	}
	if ack := c.scheduler.settleUnsent(why); ack != nil {
		c.srv.be.Inbox.Ack(c.params.ref, *ack, c.scheduler.onSentToCommitted)
	}
	return true
}

// beginSettle makes a close wait for the caller, so that the disconnect reports exactly what was sent.
func (sc *scheduler) beginSettle() bool {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.life.isClosing() || sc.unsent().size() == 0 {
		return false
	}
	sc.life.startLocked()
	return true
}

// settleUnsent reports the oldest unsent message as delivered, or as dropped unless why is 0. It returns what the
// shard must be told, or nil.
func (sc *scheduler) settleUnsent(why dropReason) (ack *Ack) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	u := sc.unsent()
	o := u.pop()
	if why == 0 {
		sc.report.deliveredLocked(o)
	} else if sc.sender.win.Drop(o.PacketID) {
		sc.sender.packetIDsExhausted = false
	}
	switch {
	case o.entry != nil && (why != 0 || o.QoS == 0):
		ack = &Ack{SentTo: o.entry.Seq}
		sc.finishEntryLocked(o, why, ack)
	case why != 0:
		sc.report.droppedLocked(o, why)
	}
	if progress := u.deferred; progress != nil && len(u.seqs) == 0 {
		if ack != nil {
			progress.SentTo, progress.Done, progress.TooLarge = max(progress.SentTo, ack.SentTo), ack.Done, ack.TooLarge
			progress.Returned, progress.Commands = ack.Returned, ack.Commands
		}
		ack, u.deferred = progress, nil
	}
	sc.resumeLocked()
	sc.flushLocked()
	return ack
}
