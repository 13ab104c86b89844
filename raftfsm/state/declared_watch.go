package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// watch is a member's side of the acknowledgement timeout and the delivery limit. See DESIGN.md.
type watch struct {
	suspects rangeSet // sequences of the inbox; the first one is still held
	timed    uint64   // the oldest entry that has a timeout, or 0
	due      int64    // its deadline
	overdue  bool     // the gateway was asked to close the connection
	renewed  bool     // a new connection has moved the deadline
	proven   bool     // the connection has acknowledged a shared message
	oldest   uint64   // no entry is older; it is updated only while there are suspects
}

const (
	causeAckTimeout = "ack_timeout"
	// kickAgainMS is the time after which a kick is repeated, because effects can be lost.
	kickAgainMS = 1000
)

func (ss *session) ackDue() int64 {
	if ss.box == nil || ss.box.watch == nil {
		return 0
	}
	return ss.box.watch.due
}

// movable reports whether an entry may go to another member. It has QoS 2 only if it is older than the options.
func (it held) movable() bool { return it.qos < 2 }

func isTimed(h *hold, it held) bool { return h.options.AckTimeoutS != 0 && it.movable() }

// watchHold takes the options of a queue from a delivery. If that has a message, it is the newest entry.
func (ss *session) watchHold(s *Shard, c *command.ShareDeliver) {
	b := ss.box
	if b.watch == nil {
		if !c.Options.Watched() {
			return
		}
		b.watch = new(watch)
	}
	for i := range b.holds {
		if h := &b.holds[i]; h.share == c.Share && h.filter == c.Filter {
			if _, timed := h.find(b.watch.timed); timed && h.options.AckTimeoutS != c.Options.AckTimeoutS {
				b.watch.timed = 0
			}
			h.options = c.Options
		}
	}
	if c.Suspect && c.Options.DeliveryLimit != 0 {
		b.watch.suspects.add(b.next - 1)
	}
	ss.rewatch(s)
}

func (s *Shard) applyReconfigure(c *command.ShareDeliver) command.ResultCode {
	if c.Origin.Shard != 0 && !s.takeOrigin(&c.Origin) {
		return command.Duplicate
	}
	if ss := s.find(c.Key); ss != nil && ss.box != nil {
		ss.watchHold(s, c)
	}
	return command.OK
}

// rewatch follows a change of the shared entries of an inbox.
func (ss *session) rewatch(s *Shard) {
	b, w := ss.box, ss.box.watch
	if w == nil {
		return
	}
	if len(w.suspects) > 0 {
		s.wake(ss)
	}
	for len(w.suspects) > 0 && !b.held(w.suspects[0].From) {
		w.suspects.remove(w.suspects[0].From)
	}
	if len(w.suspects) > 0 && w.oldest < w.suspects[0].From {
		w.oldest = s.queues.next(&ss.queue, w.oldest)
	}
	timed, due := uint64(0), int64(0)
	for i := range b.holds {
		h := &b.holds[i]
		first := h.items[0]
		if h.options.AckTimeoutS != 0 && (timed == 0 || first.seq < timed) {
			timed, due = first.seq, s.clock+int64(h.options.AckTimeoutS)*1000
		}
	}
	if timed != w.timed || timed == 0 {
		w.timed, w.due, w.overdue, w.renewed = timed, due, false, false
		ss.schedule(s)
	}
	ss.markDirty(s)
}

// restartWatch gives a new connection the whole timeout, but only once for a message. Otherwise a worker that keeps
// reconnecting would hold its messages forever.
func (ss *session) restartWatch(s *Shard) {
	w := ss.box.watch
	if w == nil {
		return
	}
	if !w.renewed || w.overdue || w.due == 0 { // a QoS 2 entry stays after its timeout
		w.timed = 0
	}
	ss.rewatch(s)
	w.renewed, w.proven = true, false
}

// noteProgress follows an Ack. A client that works through earlier entries has not reached the timed one yet.
func (ss *session) noteProgress(s *Shard, a *command.Ack) {
	w := ss.box.watch
	if len(a.Done) > 0 && a.Done[0].From < w.timed || len(a.Received) > 0 && a.Received[0].From < w.timed {
		w.timed = 0
	}
	w.proven = w.proven || len(s.settles) > 0
	ss.rewatch(s)
}

// isolate ends a page before the first suspect or, once that is the oldest entry, after it.
func (f *fetch) isolate(b *inbox) {
	if b.watch == nil || len(b.watch.suspects) == 0 {
		return
	}
	if limit := max(b.watch.suspects[0].From-1, b.watch.oldest); limit <= f.limit {
		f.limit, f.isolated = limit, true
	}
}

// timeOut acts on a missed deadline, and returns the number of messages that it has taken from the member.
func (ss *session) timeOut(s *Shard) int {
	b, before := ss.box, ss.box.count
	if ss.owner != nil {
		b.watch.overdue, b.watch.due = true, s.clock+kickAgainMS
		s.kick(ss, KickAckTimeout)
	} else {
		ss.giveBackTelling(s, isTimed)
		b.watch.due = 0
	}
	ss.markDirty(s)
	return int(before - b.count)
}

// failure classifies the end of a connection. It returns false if the client is not at fault.
func (w *watch) failure(cause string) (f command.Failure, failed bool) {
	if w.proven {
		f = command.FailedProven
	}
	if cause == "client" {
		f |= command.FailedLeft
	}
	switch cause {
	case "client", "protocol", reasonNetwork: // many workers send DISCONNECT while they exit on an error
		return f, true
	case "keep_alive", "slow":
		return f | command.FailedHung, true
	}
	return f | command.FailedHung, cause == causeAckTimeout && w.overdue
}

// reportFailure tells the queues which messages were in flight when a connection failed. It returns the failed
// message at once, and after a timeout all that have one. A persistent session keeps the others for its client.
func (ss *session) reportFailure(s *Shard, d *command.Disconnect) {
	b := ss.box
	if b == nil || b.watch == nil || len(b.holds) == 0 {
		return
	}
	failure, failed := b.watch.failure(d.Cause)
	if !failed {
		return
	}
	blamed := s.queues.next(&ss.queue, 0)
	if s.queues.next(&ss.queue, blamed+1) > d.SentTo {
		failure |= command.FailedAlone
	}
	if blamed > d.SentTo || failure&(command.FailedAlone|command.FailedHung) == 0 {
		blamed = 0
	}
	for i := range b.holds {
		h := &b.holds[i]
		c := command.ShareSettle{Filter: h.filter, Member: ss.key, Share: h.share, Failure: failure}
		for _, it := range h.items {
			if it.seq > d.SentTo || it.qos != 1 || !h.options.Watched() {
				continue
			}
			(*rangeSet)(&c.Suspects).add(it.num)
			if it.seq == blamed {
				c.Failed = it.num
			} else if h.options.DeliveryLimit != 0 {
				b.watch.suspects.add(it.seq)
			}
		}
		if len(c.Suspects) > 0 {
			s.originateCommand(ss.key.Tenant, h.filter, command.AppendShareSettle(nil, &c), nil)
		}
	}
	ss.giveBack(s, func(h *hold, it held) bool {
		return it.seq == blamed && h.options.Watched() && it.movable() || d.Cause == causeAckTimeout && isTimed(h, it)
	})
}
