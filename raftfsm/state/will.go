package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// cancelledWill is a will that a CONNECT has discarded, with the user whose permissions apply to it.
type cancelledWill struct {
	will
	username string
}

// cancelledBy returns the will that a CONNECT is about to discard, with the time at which it would be due. It
// returns nil if there is none, or if the CONNECT publishes it.
func (s *Shard) cancelledBy(ss *session, c *command.Connect) *cancelledWill {
	if !s.settings.Guarantees || ss == nil || ss.will == nil {
		return nil
	}
	w := cancelledWill{will: *ss.will, username: ss.username}
	switch {
	case ss.asleep():
		w.dueAt = ss.sn.sleepUntil
	case ss.sleeping():
		w.dueAt = s.clock + int64(ss.sn.sleepS)*1500
	case c.CleanStart || ss.losesWill(c):
		return nil
	case ss.owner != nil:
		w.dueAt = s.clock + int64(min(w.delayS, ss.expiryS))*1000
	default:
		if ss.expiresAt != 0 {
			w.dueAt = min(w.dueAt, ss.expiresAt)
		}
		if w.dueAt <= s.clock {
			return nil
		}
	}
	return &w
}

// reinstateWill undoes what a CONNECT without a CONNACK has done to the wills. Its own will is discarded, and
// the one that it cancelled is pending again (I15).
func (s *Shard) reinstateWill(ss *session) {
	if !s.settings.Guarantees {
		return // the connection counts as lost
	}
	if ss.cancelled == nil || planted("failed-connect-cancels-will") {
		ss.will = nil
		return
	}
	ss.will = &ss.cancelled.will
	s.setUsername(ss, ss.cancelled.username)
	if ss.usesSN() {
		ss.sn.keptWill = ss.will.body // the record stores only one of the two
	}
}

// needsHandOver reports whether the node of the session's connection may have commands that a takeover must not
// overtake: acknowledgements (I8), answers, cursors, or a Disconnect that reinstates a will or makes a share wait.
func (s *Shard) needsHandOver(ss *session) bool {
	if !s.settings.Guarantees || ss.owner == nil {
		return false
	}
	unfinished := ss.box != nil && (ss.box.size().Count > 0 || len(ss.box.holds) > 0)
	return ss.cancelled != nil || ss.hasCursor() || ss.isAwaitedMember(s) || unfinished && !planted("takeover-overtakes-ack")
}

// WillInFlight is a will that is due, but that not all of its targets have confirmed.
type WillInFlight struct {
	Seq   uint64
	Topic string
}

// WillsInFlight returns a client's wills up to the origin sequence last, newest first. It reports false if this
// replica has not reached that sequence.
func (s *Shard) WillsInFlight(key command.SessionKey, last uint64) (wills []WillInFlight, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	pending := s.origins.wills[key]
	for i := s.origins.find(pending.last); pending.count > 0 && i >= 0; i-- {
		o := s.origins.list[i]
		if !o.will || o.done || o.key != key {
			continue
		}
		pending.count--
		if m, err := command.DecodeMessage(o.msg.body); err == nil && o.seq <= last {
			wills = append(wills, WillInFlight{Seq: o.seq, Topic: string(m.Topic)})
		}
	}
	return wills, last <= s.lastOrigin
}

// append writes a cancelled will into a session record.
func (w *cancelledWill) append(dst []byte) []byte {
	dst = putUvarint(putBlob(dst, w.body), uint64(w.delayS))
	return putBlob(putUvarint(putUvarint(dst, uint64(w.dueAt)), uint64(w.lag)), w.username)
}

func (r *recordReader) will() *cancelledWill {
	w := will{body: []byte(r.string()), delayS: r.u32(), dueAt: r.int(), lag: r.int()}
	return &cancelledWill{will: w, username: r.string()}
}
