package state

import (
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// tenant is what the clients of one tenant share. Nothing crosses it.
type tenant struct {
	name     string
	sessions map[string]*session
	// trie holds the subscriptions of durable sessions: what publishes append to. exactSubs counts those that
	// are in route.exact instead.
	trie      *router.Trie[*sub]
	exactSubs int
	// logs holds the broadcast logs that have attached sessions, by key. logTrie holds their subscriptions, and is
	// nil until there is one.
	logs    map[string]*broadcastLog
	logTrie *router.Trie[*logSub]
	// routes holds a record per filter of any session or share.
	routes   routeIndex
	retained *ordered[*retained]
	shapes   shapeIndexes
	// shares holds the shares by their whole filter, shareTrie by the plain one. Nil
	// until there is one.
	shares    map[string]*share
	shareTrie *router.Trie[*share]
	// partitions counts the shares whose shared subscription is counted at its home.
	partitions int
	// streams and streamTrie are the same for the partitions of streams, and cursors has the positions of readers.
	streams    map[string]*streamPartition
	streamTrie *router.Trie[*streamPartition]
	cursors    map[*sub]string
	suspended  map[*sub]int64             // see sub.suspendedAt
	withheld   map[*session][]withholding // see session.withheld
	commands   map[*session][]*receipt    // see session.pendingCommands
	receipts   int                        // pending and final
	// leftSessions and leftRoutes count the leftovers of a cut in sessions and routes. See Shard.leftovers.
	leftSessions, leftRoutes int

	// The figures of Usage.
	connected, subscriptions, inboxBytes, retainedBytes uint64
}

// session returns the session of a client ID, or nil.
func (t *tenant) session(clientID string) *session {
	if ss := t.sessions[clientID]; ss != nil && !ss.moved {
		return ss
	}
	return nil
}

func (t *tenant) sessionCount() int { return len(t.sessions) - t.leftSessions }

func (t *tenant) routeCount() int { return t.routes.n - t.leftRoutes }

// startMatching lets publishes find a subscription that they do not find yet. A filter without wildcards equals its
// topic, so the index of routes can find one subscriber of it, and a device's own topics need no trie nodes.
func (t *tenant) startMatching(u *sub) {
	if u.exact == nil && !strings.ContainsAny(u.filter, "+#") {
		u.exact = u
		t.exactSubs++
		return
	}
	t.trie.Set(u.filter, u.sess.sid, u)
}

// stopMatching undoes startMatching, if that was called.
func (t *tenant) stopMatching(u *sub) {
	if u.exact == u {
		u.exact = nil
		t.exactSubs--
		return
	}
	t.trie.Delete(u.filter, u.sess.sid)
	t.trie = t.trie.Shrunk()
}

// matchIndexed calls fn for each subscription of startMatching that matches a topic, in no defined order.
func (t *tenant) matchIndexed(topic []byte, fn func(sid uint64, u *sub)) {
	if t.exactSubs > 0 {
		if r := t.routes.ofTopic(topic); r != nil && r.exact != nil {
			fn(r.exact.sess.sid, r.exact)
		}
	}
	if t.trie.Len() > 0 {
		t.trie.Match(topic, fn)
	}
}

// match calls fn for each subscription of a persistent session that matches a topic.
func (t *tenant) match(topic []byte, fn func(sid uint64, u *sub)) {
	t.matchOwn(topic, fn)
	t.matchLogged(topic, func(_ uint64, u *logSub) {
		for _, ss := range u.log.attached {
			fn(ss.sid, ss.subOf(u.filter))
		}
	})
}

// matchLogged calls fn for each subscription of a broadcast log that matches a topic.
func (t *tenant) matchLogged(topic []byte, fn func(id uint64, u *logSub)) {
	if len(t.logs) > 0 {
		t.logTrie.Match(topic, fn)
	}
}

// matchOwn is match without the subscriptions that a broadcast log has taken over.
func (t *tenant) matchOwn(topic []byte, fn func(sid uint64, u *sub)) {
	if t.leftSessions == 0 {
		t.matchIndexed(topic, fn)
		return
	}
	t.matchIndexed(topic, func(sid uint64, u *sub) {
		if !u.sess.moved {
			fn(sid, u)
		}
	})
}

// tenantOf finds a tenant.
func (s *Shard) tenantOf(name string) *tenant {
	if t := s.lastTenant; t != nil && t.name == name {
		return t
	}
	t := s.tenants[name]
	if t != nil {
		s.lastTenant = t
	}
	return t
}

// makeTenant finds a tenant or makes it; nil if the name cannot be a key.
func (s *Shard) makeTenant(name string) *tenant {
	if t := s.tenantOf(name); t != nil {
		return t
	}
	if strings.IndexByte(name, 0) >= 0 {
		return nil
	}
	t := &tenant{
		name: strings.Clone(name), sessions: make(map[string]*session), trie: router.NewTrie[*sub](),
		routes: newRouteIndex(), retained: newOrdered(compareRetained),
	}
	s.tenants[t.name] = t
	s.lastTenant = t
	return t
}

// Usage is what a tenant has in a shard. It follows from the state, and is no part of it. InboxBytes
// includes streams, the queues of shares, the QoS 2 messages that wait for their PUBREL, MQTT-SN topic IDs and receipts.
type Usage struct {
	Connections, Sessions, Subscriptions, Shares, InboxBytes, Retained, RetainedBytes uint64
}

// Add adds the usage of another shard.
func (u *Usage) Add(o Usage) {
	u.Connections += o.Connections
	u.Sessions += o.Sessions
	u.Subscriptions += o.Subscriptions
	u.Shares += o.Shares
	u.InboxBytes += o.InboxBytes
	u.Retained += o.Retained
	u.RetainedBytes += o.RetainedBytes
}

// Usage returns what a tenant has here.
func (s *Shard) Usage(id string) Usage {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.tenants[id]
	if t == nil || s.split.Phase.Child() {
		return Usage{}
	}
	return Usage{
		Connections: t.connected, Sessions: uint64(t.sessionCount()), Subscriptions: t.subscriptions,
		Shares: uint64(len(t.shares) - t.partitions), InboxBytes: t.inboxBytes,
		Retained: uint64(t.retained.n), RetainedBytes: t.retainedBytes,
	}
}

// Tenants returns the ids of the tenants that have something here, in no order.
func (s *Shard) Tenants() (ids []string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for id := range s.receipts {
		ids = append(ids, id)
	}
	for id, t := range s.tenants {
		if s.receipts[id] == nil && t.sessionCount()+len(t.shares)+len(t.streams)+t.retained.n+t.receipts > 0 {
			ids = append(ids, id)
		}
	}
	return ids
}

// droppedAtOnce is about how many records of one kind a DropTenant deletes. Other tenants wait behind it.
// Replicas must agree on the number.
const droppedAtOnce = 1000

// applyDropTenant deletes some sessions, shares and retained messages of a tenant. No will is sent.
func (s *Shard) applyDropTenant(c *command.DropTenant) command.ResultCode {
	if c.ID == "" {
		return command.Invalid
	}
	s.dropReceipts(c.ID, func(uint64) bool { return true })
	t := s.tenantOf(c.ID)
	if t == nil || !s.forgetReceiptsOf(t) { // first, or the end of a session would publish them
		return command.OK
	}
	for _, sh := range firstOf(t, s.shares, nil) {
		sh.end(s)
	}
	for _, st := range firstOf(t, s.streams, nil) {
		st.end(s)
	}
	for _, ss := range firstOf(t, s.sessions, func(ss *session) int { return len(ss.subs) }) {
		ss.will = nil
		s.kick(ss, KickEnded)
		s.endSession(ss)
	}
	for range min(t.retained.n, droppedAtOnce) {
		s.retained.drop(t.retained.chunks[0][0])
	}
	return command.OK
}

// firstOf returns as many of a tenant's queues as one DropTenant deletes. Each counts as two records, plus more.
func firstOf[Q anyQueue](t *tenant, all *ordered[Q], more func(Q) int) (some []Q) {
	records := 0
	all.ascend(afterKey[Q](command.SessionKey{Tenant: t.name}), func(q Q) bool {
		if q.base().tenant != t {
			return false
		}
		if some, records = append(some, q), records+2; more != nil {
			records += more(q)
		}
		return records < droppedAtOnce
	})
	return some
}
