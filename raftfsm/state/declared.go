package state

import (
	"cmp"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// declared makes a share a partition of a declared queue. See DESIGN.md.
type declared struct {
	command.QueueOptions
	dead       *deadLetters
	duplicates uint64

	// The sets have only messages that are in the queue.
	suspects rangeSet          // they must be alone in flight
	failed   rangeSet          // they rest whenever they come back
	resting  rangeSet          // they are in share.back, but are not assigned
	retests  rangeSet          // they rest until a member connects, to be its first message
	failures map[uint64]uint32 // those that count toward the delivery limit
	resumed  uint64            // the message whose rest ended last
	restEnd  int64             // when the next rest ends, or 0
}

func (sh *share) options() command.QueueOptions {
	if sh.declared == nil {
		return command.QueueOptions{}
	}
	return sh.declared.QueueOptions
}

func (s *Shard) applyQueue(c *command.Queue) command.Result {
	r := command.Result{Code: command.Invalid}
	switch c.Op {
	case command.QueueDeclare, command.QueueChange:
		r.Code = s.configureQueue(c)
	case command.QueueRemove, command.QueueRemoveDead, command.QueueRetry:
		r.Dropped, r.Code = s.takeMessages(c)
	case command.QueueRewind:
		r.Code = s.applyRewind(c)
	case command.QueueFeed:
		r.Code = s.applyFeed(c)
	}
	r.Index, r.Gate = s.matcher.index, s.lastOrigin
	return r
}

func (s *Shard) configureQueue(c *command.Queue) command.ResultCode {
	t := s.makeTenant(c.Tenant)
	if _, p := router.CutPartition(c.Key); t == nil || p.Index > 0 || !validShareKey(c.Key) || c.Strategy > command.ShareHashTopic {
		return command.Invalid
	}
	sh := t.shares[c.Key]
	switch {
	case c.Op == command.QueueChange:
		if sh == nil || sh.declared == nil {
			return command.NoMatch
		}
		if sh.options() != c.Previous {
			return command.Overtaken
		}
	case sh == nil:
		sh = s.makeShare(t, c.Key, c.Partitions)
	case sh.part.Count != partitionCount(c.Partitions):
		return command.NotEmpty
	case sh.declared != nil && (sh.options() != c.Options || !sh.feed.sameStream(c.Group) || c.Strategy != 0 && c.Strategy != sh.strategyInForce(s)):
		return command.Occupied
	}
	sh.startFeed(s, c.Group)
	sh.declare(s, c.Options, cmp.Or(c.Strategy, sh.strategy))
	return command.OK
}

// followDeclaration applies the ShareOpen or ShareAdopt of a declared queue. sh is nil if the share does not exist.
func (s *Shard) followDeclaration(t *tenant, sh *share, c *command.ShareMember) {
	terms := c.Sub.Terms
	if sh == nil {
		sh = s.makeShare(t, c.Filter, terms.Partitions)
	}
	sh.followFeed(s, c)
	switch {
	case c.Event == command.ShareOpen:
		sh.open = true
		sh.declare(s, c.Options, terms.Strategy)
	case sh.part.Count != terms.Partitions:
		sh.tellOthers(s, partitionCount(terms.Partitions), command.ShareClose)
	case sh.declared == nil:
		sh.declare(s, c.Options, terms.Strategy)
	}
}

// declare sets the options of a partition, and passes them on to its members and, from the home, to the others.
func (sh *share) declare(s *Shard, o command.QueueOptions, strategy command.ShareStrategy) {
	if sh.declared == nil {
		sh.declared = &declared{failures: make(map[uint64]uint32)}
		s.lastSID++
		sh.addDeadLetters(s, s.lastSID).markDirty(s)
	}
	for _, m := range sh.members {
		if m.count > 0 && o != sh.options() {
			key := command.SessionKey{Tenant: sh.key.Tenant, ClientID: m.client}
			d := command.ShareDeliver{Key: key, Filter: sh.key.ClientID, Share: sh.sid, Options: o, Reconfigure: true}
			s.originateCommand(key.Tenant, m.client, command.AppendShareDeliver(nil, &d), nil)
		}
	}
	sh.declared.QueueOptions, sh.keepS, sh.strategy, sh.deleteAt = o, command.NeverExpires, strategy, 0
	if o.DedupWindowS == 0 {
		sh.forgetIDs(s)
	}
	if sh.full { // the overflow policy may have changed
		s.fx.full = append(s.fx.full, FullChange{Key: sh.publicKey(), Full: true})
	}
	sh.tellOthers(s, sh.part.Count, command.ShareOpen)
	sh.schedule(s)
	sh.markDirty(s)
	sh.assign(s)
}

// undeclare drops the options and the dead letters of a queue that was deleted.
func (sh *share) undeclare(s *Shard) {
	if sh.declared == nil {
		return
	}
	sh.stopFeed(s)
	sh.declared.dead.witnessEnd(s, 0)
	sh.declared.dead.forget(s)
	sh.forgetIDs(s)
	for _, m := range sh.members {
		m.proven = false
	}
	sh.declared = nil
	sh.schedule(s)
}

// isDuplicate reports whether a queue leaves out the message that is being published, and counts it.
func (sh *share) isDuplicate(s *Shard, m *command.Message) bool {
	q := sh.declared
	if q == nil || !sh.isRepeated(s, m, q.DedupWindowS) {
		return false
	}
	q.duplicates++
	sh.markDirty(s)
	sh.witnessPublish(s, FateDuplicate, 0)
	return true
}
