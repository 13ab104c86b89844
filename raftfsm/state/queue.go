package state

import (
	"cmp"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// declared makes a share a partition of a declared queue. Its session.returnAt is the end of the next rest.
// See DESIGN.md.
type declared struct {
	command.QueueOptions
	dead       *session
	duplicates uint64

	// The sets have only messages that are in the queue.
	suspects rangeSet          // they must be alone in flight
	failed   rangeSet          // they rest whenever they come back
	resting  rangeSet          // they are in share.back, but are not assigned
	retests  rangeSet          // they rest until a member connects, to be its first message
	failures map[uint64]uint32 // those that count toward the delivery limit
	resumed  uint64            // the message whose rest ended last
}

func (sh *share) options() command.QueueOptions {
	if sh.queue == nil {
		return command.QueueOptions{}
	}
	return sh.queue.QueueOptions
}

func (s *Shard) applyQueue(c *command.Queue) command.Result {
	r := command.Result{Code: command.Invalid}
	switch c.Op {
	case command.QueueDeclare, command.QueueChange:
		r.Code = s.configureQueue(c)
	case command.QueueRemove, command.QueueRemoveDead, command.QueueRetry:
		r.Dropped, r.Code = s.takeMessages(c)
	}
	r.Index, r.Gate = s.matcher.index, s.lastOrigin
	return r
}

func (s *Shard) configureQueue(c *command.Queue) command.ResultCode {
	t := s.makeTenant(c.Tenant)
	if _, p := router.CutPartition(c.Key); t == nil || p.Index > 0 || !validShareKey(c.Key) || c.Strategy > command.ShareHashTopic {
		return command.Invalid
	}
	ss := t.shares[c.Key]
	switch {
	case c.Op == command.QueueChange:
		if ss == nil || ss.share.queue == nil {
			return command.NoMatch
		}
		if ss.share.options() != c.Previous {
			return command.Overtaken
		}
	case ss == nil:
		ss = s.makeShare(t, c.Key, c.Partitions)
	case ss.share.part.Count != partitionCount(c.Partitions):
		return command.NotEmpty
	case ss.share.queue != nil && (ss.share.options() != c.Options || c.Strategy != 0 && c.Strategy != s.strategyOf(ss.share)):
		return command.Occupied
	}
	s.declare(ss, c.Options, cmp.Or(c.Strategy, ss.share.strategy))
	return command.OK
}

// followDeclaration applies the ShareOpen or ShareAdopt of a declared queue. ss is nil if the share does not exist.
func (s *Shard) followDeclaration(t *tenant, ss *session, c *command.ShareMember) {
	terms := c.Sub.Terms
	if ss == nil {
		ss = s.makeShare(t, c.Filter, terms.Partitions)
	}
	switch {
	case c.Event == command.ShareOpen:
		ss.share.open = true
		s.declare(ss, c.Options, terms.Strategy)
	case ss.share.part.Count != terms.Partitions:
		s.tellOthers(ss, partitionCount(terms.Partitions), command.ShareClose)
	case ss.share.queue == nil:
		s.declare(ss, c.Options, terms.Strategy)
	}
}

// declare sets the options of a partition, and passes them on to its members and, from the home, to the others.
func (s *Shard) declare(ss *session, o command.QueueOptions, strategy command.ShareStrategy) {
	sh := ss.share
	if sh.queue == nil {
		sh.queue = &declared{failures: make(map[uint64]uint32)}
		s.lastSID++
		s.queues.markDirty(s.addDead(ss, s.lastSID))
	}
	for _, m := range sh.members {
		if m.count > 0 && o != sh.options() {
			key := command.SessionKey{Tenant: ss.key.Tenant, ClientID: m.client}
			d := command.ShareDeliver{Key: key, Filter: ss.key.ClientID, Share: ss.sid, Options: o, Reconfigure: true}
			s.originateCommand(key.Tenant, m.client, command.AppendShareDeliver(nil, &d), nil)
		}
	}
	sh.queue.QueueOptions, sh.keepS, sh.strategy, ss.expiresAt = o, command.NeverExpires, strategy, 0
	if o.DedupWindowS == 0 {
		s.forgetIDs(ss)
	}
	if ss.full { // the overflow policy may have changed
		s.fx.full = append(s.fx.full, FullChange{Key: ss.publicKey(), Full: true})
	}
	s.tellOthers(ss, sh.part.Count, command.ShareOpen)
	s.updateLife(ss)
	s.queues.markDirty(ss)
	s.assign(ss)
}

// undeclare drops the options and the dead letters of a queue that was deleted.
func (s *Shard) undeclare(ss *session) {
	if ss.share.queue == nil {
		return
	}
	s.witnessEnd(ss.share.queue.dead, 0)
	s.forgetDead(ss)
	s.forgetIDs(ss)
	for _, m := range ss.share.members {
		m.proven = false
	}
	ss.share.queue, ss.returnAt = nil, 0
	s.updateLife(ss)
}

// isDuplicate reports whether a queue leaves out the message that is being published, and counts it.
func (s *Shard) isDuplicate(ss *session, m *command.Message) bool {
	q := ss.share.queue
	if q == nil || !s.isRepeated(ss, m, q.DedupWindowS) {
		return false
	}
	q.duplicates++
	s.queues.markDirty(ss)
	s.witnessPublish(FateDuplicate, ss, 0)
	return true
}
