package state

import (
	"math"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// A partitioned shared subscription is several shares, and each member is a member of all of them. Partition 0,
// the home, decides everything that they must agree on: their number, their terms and their end. See DESIGN.md.

// validShareKey reports whether key is the whole filter of a shared subscription, or names a partition of it.
func validShareKey(key string) bool {
	filter, p := router.CutPartition(key)
	return validFilter(filter) && isShared(filter) && p.Key(filter) == key
}

// partitionCount turns a requested number of partitions into a router.Partition.Count.
func partitionCount(requested uint16) uint16 {
	if requested < 2 {
		return 0
	}
	return min(requested, router.MaxPartitions)
}

// perPartition divides a limit among partitions. It rounds up, because 0 would mean no limit or no delivery.
func perPartition(limit uint64, count uint16) uint64 {
	if count == 0 || limit == 0 {
		return limit
	}
	return (limit-1)/uint64(count) + 1
}

// subPartitions is the shift of the number of partitions in subBits. The number takes the upper seven bits.
const subPartitions = 9

// partitions is the count that the home has reported to this member: 0 until then, and if there is one queue.
func (u *sub) partitions() uint16 { return uint16(u.bits >> subPartitions) }

// shareKeys returns the keys of all queues of a shared subscription, as far as this member knows them.
func (u *sub) shareKeys() []string {
	keys := make([]string, max(1, u.partitions()))
	for i := range keys {
		keys[i] = router.Partition{Index: uint16(i), Count: u.partitions()}.Key(u.filter)
	}
	return keys
}

// extraPartitions counts the partitions of a session beyond the homes, if it asks for a shared subscription.
// They count toward its limit on subscriptions, because each connect sends a command to each of them.
func (ss *session) extraPartitions(asked []command.Subscription) (n int) {
	if !slices.ContainsFunc(asked, func(c command.Subscription) bool { return isShared(c.Filter) }) {
		return 0
	}
	for _, u := range ss.subs {
		n += int(max(1, u.partitions())) - 1
	}
	return n
}

// roomEach is a member's window in each queue. room is the gateway's bound for all of them together.
func (u *sub) roomEach(room uint16) uint16 {
	return uint16(perPartition(uint64(min(max(u.sess.receiveMax, 1), room)), u.partitions()))
}

// memberOf returns the subscription that makes a session a member of the share with this key, or nil, and the
// fence that this share must name. Each event goes to all partitions in turn, so their fences are consecutive.
func (ss *session) memberOf(key string) (u *sub, fence uint64) {
	filter, p := router.CutPartition(key)
	at, ok := ss.findSub(filter)
	if !ok {
		return nil, 0
	}
	if u = ss.subs[at]; !u.shared || p.Index > 0 && p.Count != u.partitions() {
		return nil, 0
	}
	return u, u.fence() + uint64(p.Index)
}

func (ss *session) isMemberOf(key string) bool {
	u, _ := ss.memberOf(key)
	return u != nil
}

// tellPartitions sends an event of a member to each queue of its shared subscription, with the messages that the
// member holds of that queue. It raises the member's fence.
func (s *Shard) tellPartitions(u *sub, c *command.ShareMember) {
	ss, fence := u.sess, s.lastOrigin+1
	if c.Partitions = u.partitions(); c.Partitions != 0 && c.Event == command.ShareJoin {
		c.Sub.Terms.Partitions = c.Partitions // for a home that a recovery has lost
	}
	for _, key := range u.shareKeys() {
		if c.Filter = key; ss.box != nil {
			c.Share, c.Held = ss.box.heldOf(key)
		}
		s.originateCommand(ss.key.Tenant, key, command.AppendShareMember(nil, c), nil)
	}
	s.sum.sub(u.hash())
	u.live.fence = fence
	s.sum.add(u.hash())
	u.store |= subDirty
	ss.subsNew = true
	ss.markDirty(s)
}

// reportPartitions answers the event of a member that assumes the wrong number of partitions.
func (sh *share) reportPartitions(s *Shard, c *command.ShareMember) {
	p := sh.part
	if p.Index > 0 || c.Partitions == p.Count || c.Event == command.ShareLeave {
		return
	}
	d := command.ShareDeliver{
		Key: c.Member, Filter: c.Filter, Fence: c.Origin.Seq, Partitions: max(1, p.Count),
		Room: uint16(min(int(c.Room)*int(max(1, c.Partitions)), math.MaxUint16)),
	}
	s.originateCommand(c.Member.Tenant, c.Member.ClientID, command.AppendShareDeliver(nil, &d), nil)
}

// applyPartitions lets a member join the partitions that its home has reported. An answer to an older event is
// ignored: the member may have joined a successor since, and the home answers the newer event too.
func (s *Shard) applyPartitions(c *command.ShareDeliver) command.ResultCode {
	if c.Origin.Shard != 0 && !s.takeOrigin(&c.Origin) {
		return command.Duplicate
	}
	ss := s.find(c.Key)
	if ss == nil {
		return command.OK
	}
	u, fence := ss.memberOf(c.Filter)
	count := partitionCount(c.Partitions)
	if u == nil || fence != c.Fence || u.partitions() == count {
		return command.OK
	}
	for _, key := range u.shareKeys()[1:] { // only a recovery can change the count under a member
		ss.giveBackOf(s, key)
		leave := command.ShareMember{Filter: key, Member: ss.key, Event: command.ShareLeave, Epoch: ss.epoch}
		if ss.box != nil {
			leave.Share, leave.Held = ss.box.heldOf(key)
		}
		s.originateCommand(ss.key.Tenant, key, command.AppendShareMember(nil, &leave), nil)
	}
	s.sum.sub(u.hash())
	u.bits = u.bits&(1<<subPartitions-1) | subBits(count)<<subPartitions
	s.sum.add(u.hash())
	s.tellShare(u, command.ShareJoin, c.Room)
	return command.OK
}

// tellPartition sends an event from one queue of a shared subscription to another, with the sender's terms.
func (sh *share) tellPartition(s *Shard, key string, event command.ShareEvent) {
	c := command.ShareMember{Filter: key, Member: command.SessionKey{Tenant: sh.key.Tenant}, Event: event}
	c.Sub.Terms = command.ShareTerms{HasKeep: true, KeepS: sh.keepS, Strategy: sh.strategy, Partitions: sh.part.Count}
	c.Declared, c.Options, c.Group = sh.declared != nil, sh.options(), sh.feed.groupStart()
	s.originateCommand(sh.key.Tenant, key, command.AppendShareMember(nil, &c), nil)
}

// tellOthers sends an event to partitions 1 to count-1, if sh is their home.
func (sh *share) tellOthers(s *Shard, count uint16, event command.ShareEvent) {
	if sh.part.Index > 0 {
		return
	}
	for i := uint16(1); i < count; i++ {
		sh.tellPartition(s, router.Partition{Index: i, Count: count}.Key(sh.key.ClientID), event)
	}
}

// applyPartitionEvent applies an event that is not about a member. sh is nil if the share does not exist.
func (s *Shard) applyPartitionEvent(t *tenant, sh *share, c *command.ShareMember) {
	terms := c.Sub.Terms
	switch {
	case c.Event == command.ShareInterrupted:
		sh.awaitMember(s)
	case c.Declared && c.Event != command.ShareClose:
		s.followDeclaration(t, sh, c)
	case c.Event == command.ShareOpen && sh != nil && sh.declared != nil: // its ShareAdopt will declare the home again
	case c.Event == command.ShareOpen:
		if sh == nil {
			sh = s.makeShare(t, c.Filter, 0)
		}
		sh.open, sh.keepS, sh.strategy = true, terms.KeepS, terms.Strategy
		sh.markDirty(s)
		sh.assign(s)
	case c.Event == command.ShareClose && sh != nil:
		sh.undeclare(s)
		sh.open, sh.keepS = false, 0
		sh.markDirty(s)
		if sh.present == 0 { // otherwise they are leaving, or belong to a successor that will open it
			sh.end(s)
		}
	case c.Event == command.ShareAdopt && sh == nil:
		sh = s.makeShare(t, c.Filter, terms.Partitions)
		sh.takeTerms(s, terms, true)
		sh.markDirty(s)
		sh.desert(s)
	case c.Event == command.ShareAdopt && sh.part.Count != terms.Partitions:
		sh.tellOthers(s, partitionCount(terms.Partitions), command.ShareClose)
	}
}

// recoverPartition reconnects a home and its partitions, because a recovery may have lost either side.
func (sh *share) recoverPartition(s *Shard) {
	if filter, p := router.CutPartition(sh.key.ClientID); p.Index > 0 {
		sh.tellPartition(s, filter, command.ShareAdopt)
		return
	}
	sh.tellOthers(s, sh.part.Count, command.ShareOpen)
}

// isGated reports whether a SUBACK must wait until a cross-shard command is applied and its routes are in effect.
func isGated(cmd []byte) bool {
	it := command.Commands(cmd)
	var c command.Command
	if ok, err := it.Next(&c); !ok || err != nil {
		return false
	}
	switch c.Kind {
	case command.KindStream:
		return true
	case command.KindShareDeliver:
		var d command.ShareDeliver
		return d.Decode(c.Payload) == nil && d.Partitions != 0
	case command.KindShareMember:
		var m command.ShareMember
		return m.Decode(c.Payload) == nil &&
			(m.Event == command.ShareJoin || m.Event == command.ShareOpen || m.Event == command.ShareClose)
	}
	return false
}

// countShares returns the number of shared subscriptions whose home is in this shard.
func (s *Shard) countShares() int {
	n := s.shares.n
	if n > 0 {
		for _, t := range s.tenants {
			n -= t.partitions
		}
	}
	return n
}
