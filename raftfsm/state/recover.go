package state

import (
	"math"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Recovery after the loss of a majority (flotilla cluster recover) takes what one replica has for the whole
// truth. Each shard, and the control group, may so fall back by another amount, or begin empty. What they
// know of each other is then partly of a future that never was: a member of a share whose subscription is
// gone, a message that a share gave away and does not know of, an originated message whose number another
// shard has seen already. The commands of this file end all of that, at the same place in every replica's
// log.

// applyRecover makes the shard fit for a past that others may have seen more of. Connections are not touched:
// whoever had one is found to be down by the shard's leader, with the clock of that time.
func (s *Shard) applyRecover(c *command.Recover) command.ResultCode {
	s.lastEpoch, s.lastSID, s.lastOrigin = max(s.lastEpoch, c.Epoch), max(s.lastSID, c.SID), max(s.lastOrigin, c.Origin)
	for i := range c.Gone {
		s.dropGone(&c.Gone[i])
	}
	if c.At != 0 {
		s.jumpPositions(c.At)
	}
	s.ledger.partial = true
	s.retained.dropAuthors()
	s.msgs.dropUploads()
	s.clearLaneFence()
	for st := range s.streams.all {
		st.kind.afterRecovery(s)
	}
	if c.ForgetPacketIDs {
		s.forgetPacketIDs()
	}
	for sh := range s.shares.all {
		sh.afterRecovery(s)
	}
	for _, ss := range s.sessionsByNumber() {
		ss.afterRecovery(s)
	}
	return command.OK
}

// settleForRecovery ends what an inbox holds for shares: the numbers may mean other messages by now. What was
// perhaps sent is the session's own from here on, and done for the share; the rest goes back.
func (ss *session) settleForRecovery(s *Shard) {
	b := ss.box
	if b == nil || len(b.holds) == 0 {
		return
	}
	sent := b.perhapsSent(ss)
	ss.giveBack(s, func(h *hold, it held) bool {
		// A clean session would take its messages with it, and a watched queue must still see them fail.
		atRisk := s.settings.Streams && ss.expiryS == 0 || h.options.Watched()
		return ss.isMemberOf(h.filter) && it.seq > sent || atRisk && it.movable()
	})
	for i := range b.holds {
		h := &b.holds[i]
		for _, it := range h.items {
			s.settle(ss, h, it.num)
		}
	}
	b.holds = nil
	ss.rewatch(s)
	s.originateSettles()
}

// tellRecovered lets a share know its member again, whatever it knew before: without a connection, and with
// nothing in hand.
func (s *Shard) tellRecovered(u *sub) {
	ss := u.sess
	c := command.ShareMember{Member: ss.key, Event: command.ShareJoin, Epoch: ss.epoch, Room: u.roomEach(maxShareRoom), Sub: u.command()}
	c.Sub.Filter = ""
	s.tellPartitions(u, &c)
}

// dropGone takes a member out of a share whose session is lost or knows nothing of it. What its session still
// has, it settles.
func (s *Shard) dropGone(g *command.GoneMember) {
	sh := s.findShare(g.Member.Tenant, g.Filter)
	if sh == nil {
		return
	}
	at, ok := sh.find(g.Member.ClientID)
	if !ok {
		return
	}
	m := sh.members[at]
	sh.unpark(m)
	sh.takeBack(s, m, sh.notHeld(m, &command.ShareMember{Share: g.Share, Held: g.Held}))
	sh.setOffline(s, m)
	if !m.left {
		m.left = true
		sh.present--
	}
	sh.dropMember(m)
	sh.markDirty(s)
	if sh.present == 0 {
		sh.desert(s)
	}
}

// ShareSubscription names a session's subscription to a share.
type ShareSubscription struct {
	Tenant, Client, Filter string
}

// SharePart is what one side of a share knows of the other: a session what it holds, a share which members it
// has.
type SharePart struct {
	ShareSubscription
	Share uint64
	Held  []command.Range
}

// Facts are what a recovery has to know of a shard: everything that says how far others have seen it, or it
// has seen others.
type Facts struct {
	LastEpoch, LastSID, LastOrigin uint64
	// Sources is the highest number that was applied here of what each shard originated.
	Sources map[uint32]uint64
	// Incarnations is the highest one of each node that anything here names.
	Incarnations map[string]uint64
	// Subscribed are the subscriptions to shares, Holds what sessions have of shares, Members the members of
	// shares.
	Subscribed []ShareSubscription
	Holds      []SharePart
	Members    []SharePart
}

// Facts reads them all at once; for a machine that nobody changes.
func (s *Shard) Facts() Facts {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f := Facts{
		LastEpoch: s.lastEpoch, LastSID: s.lastSID, LastOrigin: s.lastOrigin,
		Sources: map[uint32]uint64{}, Incarnations: map[string]uint64{},
	}
	for id, src := range s.sources {
		top := src.low
		if n := len(src.applied); n > 0 {
			top = max(top, src.applied[n-1].To)
		}
		f.Sources[id] = top
	}
	for _, a := range s.ancestors { // this shard may still send entries under an ancestor's origin key
		f.Sources[a.shard] = max(f.Sources[a.shard], a.lastOrigin)
	}
	saw := func(node string, incarnation uint64) {
		if node != "" {
			f.Incarnations[node] = max(f.Incarnations[node], incarnation)
		}
	}
	for name, l := range s.lanes {
		saw(name, max(l.incarnation, l.lost))
	}
	for key := range s.owners {
		saw(key.node, key.incarnation)
	}
	for _, sh := range slices.SortedFunc(s.shares.all, byNumber) {
		f.readShare(sh, saw)
	}
	for _, ss := range s.sessionsByNumber() {
		name := ShareSubscription{Tenant: ss.key.Tenant, Client: ss.key.ClientID}
		for _, u := range ss.subs {
			if u.shared {
				for _, name.Filter = range u.shareKeys() {
					f.Subscribed = append(f.Subscribed, name)
				}
			}
		}
		if ss.box == nil {
			continue
		}
		for i := range ss.box.holds {
			h := &ss.box.holds[i]
			var nums rangeSet
			for _, it := range h.items {
				nums.add(it.num)
			}
			name.Filter = h.filter
			f.Holds = append(f.Holds, SharePart{ShareSubscription: name, Share: h.share, Held: nums})
		}
	}
	return f
}

func (f *Facts) readShare(sh *share, saw func(string, uint64)) {
	for _, m := range sh.members {
		saw(m.node, m.incarnation)
		f.Members = append(f.Members, SharePart{
			ShareSubscription: ShareSubscription{Tenant: sh.key.Tenant, Client: m.client, Filter: sh.key.ClientID}, Share: sh.sid,
		})
	}
}

// MaxLostBetween returns an upper bound on the messages and commands that one of the shards has originated and
// forgotten, and that another one should have but lacks. A source does not record the targets of an entry, so the
// entry counts unless every other shard has applied it or has heard that it was confirmed.
func MaxLostBetween(shards []*Shard) (n uint64) {
	for _, from := range shards {
		first := uint64(math.MaxUint64)
		for _, to := range shards {
			if to != from {
				first = min(first, to.firstUnseen(from.ID()))
			}
		}
		n += from.forgottenFrom(first)
	}
	return n
}

// firstUnseen returns the lowest sequence number of a source that this shard may lack.
func (s *Shard) firstUnseen(shard uint32) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	first := uint64(1)
	if src := s.sources[shard]; src != nil {
		first = max(first, src.low)
		if len(src.applied) > 0 && src.applied[0].From <= first {
			first = max(first, src.applied[0].To+1)
		}
	}
	return first
}

// forgottenFrom counts the originated entries from the sequence number first that the shard will not send again.
func (s *Shard) forgottenFrom(first uint64) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if first > s.lastOrigin {
		return 0
	}
	n := s.lastOrigin - first + 1
	for _, o := range s.origins.list[s.origins.find(first):] {
		if !o.done {
			n--
		}
	}
	return n
}

// applyRecoverControl makes the cluster the survivors'.
func (c *Control) applyRecoverControl(r *command.RecoverControl) command.ResultCode {
	v := c.current()
	if !v.Formed() || len(r.Survivors) == 0 {
		return command.Invalid
	}
	for _, id := range r.Survivors {
		if n := v.Nodes[id]; n == nil || n.State == command.NodeRemoved {
			return command.Invalid
		}
	}
	e := c.edit()
	for id, old := range e.Nodes {
		n := *old
		n.Up = false
		n.State = command.NodeRemoved
		if slices.Contains(r.Survivors, id) {
			n.State, n.Incarnation = command.NodeReady, max(n.Incarnation, r.Incarnation)
		}
		e.Nodes[id] = &n
	}
	for _, id := range r.Removed {
		if e.Nodes[id] == nil && id != "" {
			n := &NodeInfo{State: command.NodeRemoved}
			n.ID = strings.Clone(id)
			e.Nodes[n.ID] = n
		}
	}
	clear(e.Tokens)
	list := slices.Clone(e.Operations)
	for i := range list {
		if list[i].State == command.OperationRunning {
			list[i].State, list[i].Error, list[i].UpdatedAt = command.OperationFailed, strings.Clone(r.Reason), c.clock
		}
	}
	e.Operations = list
	return command.OK
}
