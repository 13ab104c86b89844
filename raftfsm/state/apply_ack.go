package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// applyAck records what the receiving client has acknowledged.
func (s *Shard) applyAck(a *command.Ack) command.ResultCode {
	ss, code := s.current(&a.Ref)
	if code != command.OK {
		return code
	}
	if len(a.Done)+len(a.Received)+len(a.Commands) > 0 {
		ss.heardDrops(s)
	}
	if a.ShareRoom != 0 {
		ss.tellResize(s, a.ShareRoom)
	}
	b := ss.box
	if b == nil {
		return command.OK
	}
	if seen := max(a.ClaimTo, a.SentTo); b.unclaimed != 0 && seen >= b.unclaimed {
		b.claim(seen)
		s.wake(ss)
		ss.markDirty(s)
	}
	if sent := min(a.SentTo, b.next-1); sent > b.sentTo {
		if b.next-1 > b.sendLimit(ss) {
			s.wake(ss) // it may have been waiting for this
		}
		ss.startSentTimers(s, sent)
		b.sentTo = sent
		ss.markDirty(s)
	}
	if a.Window != 0 {
		ss.receiveMax = a.Window
		b.resetDrop() // it has skipped the old window, which a replica that restarts would not do
		ss.markDirty(s)
	}
	if b.watch != nil && s.hasWorkQueues() && a.Failure&^command.FailedRejected == 0 {
		ss.noteAnswers(s, a)
	}
	if a.Failure != 0 {
		ss.returnFailed(s, a)
	}
	pending := b.pending()
	if b.logged != nil {
		ss.ackLogged(s, a)
	}
	ss.ackCommands(s, a)
	for _, r := range a.Done {
		// A range may claim any size; only what the inbox can hold is visited.
		for seq := max(r.From, b.floor); seq <= r.To && seq < b.next; seq++ {
			ss.finish(s, seq)
		}
	}
	for _, r := range a.Received {
		for seq := max(r.From, b.floor); seq <= r.To && seq < b.next; seq++ {
			ss.receive(s, seq)
		}
	}
	s.ledger.completed += pending - b.pending()
	ss.forgetWithheld(s)
	switch {
	case b.watch == nil:
	case !s.hasWorkQueues() && pending > b.pending():
		ss.legacyProgress(s, a)
	case s.hasWorkQueues() || len(b.watch.suspects) > 0:
		ss.rewatch(s)
	}
	if ss.full {
		ss.checkFull(s)
	} else if ss.filling {
		ss.checkFilling(s)
	}
	return command.OK
}
