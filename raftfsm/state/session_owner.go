package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// A session's side of queueOwner. Its record is in session_record.go.

func (ss *session) limits(set *command.ShardSettings) (messages, bytes uint64) {
	messages, bytes, _ = set.Inbox(ss.key, ss.username)
	return messages, bytes
}

// overflow is the policy of the session's inbox.
func (ss *session) overflow(s *Shard) command.Overflow {
	_, _, policy := s.settings.Inbox(ss.key, ss.username)
	return policy
}

func (ss *session) active() bool       { return ss.owner != nil }
func (*session) mayExpire(uint64) bool { return true }
func (ss *session) label() string      { return "session " + ss.key.ClientID }

func (ss *session) deadline() int64 {
	due := ss.expiresAt
	if ss.asleep() { // it does not expire before the end of its sleep
		due = ss.sn.sleepUntil
	}
	if ss.will != nil {
		due = earliest(due, ss.will.dueAt)
	}
	return earliest(due, earliest(ss.returnAt, ss.ackDue()))
}

func (ss *session) onDeadline(s *Shard, t *tick) {
	if s.reached(ss.expiresAt) {
		if t.Rules >= 2 && !ss.holdsOnlyWill() {
			s.sessionsExpired++
		}
		s.endSession(ss)
		return
	}
	if ss.asleep() && ss.sn.sleepUntil <= s.clock {
		ss.oversleep(s, t.At)
	}
	if ss.will != nil && s.reached(ss.will.dueAt) {
		s.fireWill(ss)
	}
	if s.reached(ss.returnAt) && t.returns > 0 { // else the next Tick does it
		t.returns -= ss.returnHeld(s)
	}
	if s.reached(ss.ackDue()) && t.returns > 0 {
		t.returns -= ss.timeOut(s)
	}
}

func (ss *session) afterLoad(s *Shard) error {
	ss.pack()
	if s.countRoutes(ss, 1); ss.sleeping() {
		s.sleepers++
	}
	if ss.box == nil {
		return nil
	}
	return ss.deriveLogged(s)
}

// afterRestore ends the connection, as the loss of its node would, and raises the epoch.
func (ss *session) afterRestore(s *Shard, c *command.Restore, pause int64) {
	ss.doubtCommands(s)
	s.announceEnd(ss, reasonNodeLost, c.At) // with the epoch under which it connected
	s.lastEpoch++
	ss.epoch, ss.token = s.lastEpoch, 0
	s.restoreLag(ss, c.At, pause)
	if c.At != 0 && ss.ackDue() != 0 {
		ss.box.watch.due += pause
	}
	ss.rewindSN(s)
	if ss.owner != nil {
		ss.tellInterrupted(s)
		s.loseConnection(ss, c.TellLeft, command.WillGrace{})
		return
	}
	if ss.expiresAt != 0 {
		ss.expiresAt += pause
	}
	if ss.offlineAt != 0 {
		ss.offlineAt += pause
	}
	if w := ss.will; w != nil && w.dueAt != 0 {
		w.dueAt += pause
	}
	ss.planReturn(s)
	ss.schedule(s)
}

func (ss *session) afterRecovery(s *Shard) {
	s.lastEpoch++
	ss.epoch = s.lastEpoch
	ss.markDirty(s)
	ss.rewindSN(s)
	ss.doubtCommands(s)
	ss.settleForRecovery(s)
	for _, u := range ss.subs {
		if u.shared {
			s.tellRecovered(u)
		}
	}
}

func (ss *session) describe(s *Shard, f *Filling) {
	if policy := ss.overflow(s); policy == command.OverflowDropOldest && policy != s.settings.InboxOverflow {
		f.KeptOverflow = policy
	}
	for _, u := range ss.subs {
		switch {
		case u.shared || u.bits.qos() == 0:
		case len(f.Filters) < fillingFilters:
			f.Filters = append(f.Filters, u.filter)
		default:
			f.Others++
		}
	}
}

// onExpiry handles one expired entry that is live and queued. One that was perhaps
// sent stays: its delivery ends as it began (v5:MQTT-4.3.3-7, v5:MQTT-4.4.0-1), and who
// sends it knows whether it was sent. Older rules ended it, and told the client at
// QoS 2 to release a packet id. A device command expires in any case.
func (ss *session) onExpiry(s *Shard, seq uint64, t *tick) int {
	perhaps, r := seq <= ss.box.perhapsSent(ss), ss.pendingCommand(seq)
	if perhaps && t.Rules >= 2 && r == nil || ss.returnExpired(s, seq) {
		return 1
	}
	ss.dropCommand(s, r, reasonExpired)
	s.dropped.Expired++
	ss.lost(s).Expired++
	ss.witnessEntry(s, FateExpired, seq)
	if !perhaps || !ss.receive(s, seq) {
		ss.finish(s, seq)
	}
	ss.rewatch(s)
	if ss.full {
		ss.checkFull(s)
	}
	return 1
}
