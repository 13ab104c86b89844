package session

import (
	"cmp"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/internal/outbox"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// local is the trie of the filters of connected sessions, by tenant.
type local struct {
	mu      sync.RWMutex
	tenants map[string]*tenantTrie // guarded by mu; tenants stay
}

type tenantTrie struct {
	mu   sync.RWMutex
	trie *router.Trie[localSub] // guarded by mu
}

// localSub is one subscription of one connected session.
type localSub struct {
	c       *Conn
	id      uint32
	qos     byte
	noLocal bool
	rap     bool
	// inbox says that a durable session gets from there what it matches.
	inbox bool
	// open says that it is on its way into the cluster, or out of it: whether an inbox has what it matches is not known.
	open bool
}

func newLocal() *local { return &local{tenants: make(map[string]*tenantTrie)} }

// tenant returns the trie of a tenant, nil if there is none and make is false.
func (l *local) tenant(name string, create bool) *tenantTrie {
	l.mu.RLock()
	t := l.tenants[name]
	l.mu.RUnlock()
	if t != nil || !create {
		return t
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if t = l.tenants[name]; t == nil {
		t = &tenantTrie{trie: router.NewTrie[localSub]()}
		l.tenants[name] = t
	}
	return t
}

// addLocal adds or replaces a filter of c, which is open until the cluster has it. It runs on the reader.
func (c *Conn) addLocal(s *command.Subscription, open bool) {
	if name, inner, shared, _ := router.SplitShare(s.Filter); shared {
		c.addShare(name, inner, s)
		return
	}
	c.filters.Add(s.Filter)
	t := c.srv.local.tenant(c.params.ident.Tenant, true)
	t.mu.Lock()
	defer t.mu.Unlock()
	_, existed := t.trie.Set(s.Filter, c.params.id, localSub{c: c, id: s.ID, qos: s.QoS, noLocal: s.NoLocal, rap: s.RetainAsPublished, inbox: s.QoS > 0 || s.Inbox, open: open})
	if !existed {
		c.localFilters++
	}
}

// queues tells whether a durable session gets from its inbox what a filter of its own matches.
func (c *Conn) queues(filter string) bool {
	if !c.params.durable || isShare(filter) {
		return false
	}
	t := c.srv.local.tenant(c.params.ident.Tenant, true)
	t.mu.RLock()
	defer t.mu.RUnlock()
	s, ok := t.trie.Get(filter, c.params.id)
	return ok && s.inbox
}

// openLocal opens a filter that the cluster is asked to remove.
func (c *Conn) openLocal(filter string) {
	t := c.srv.local.tenant(c.params.ident.Tenant, true)
	t.mu.Lock()
	defer t.mu.Unlock()
	if s, ok := t.trie.Get(filter, c.params.id); ok {
		s.open = true
		t.trie.Set(filter, c.params.id, s)
	}
}

// removeLocal forgets a filter of c. The caller has taken the filters.
func (c *Conn) removeLocal(filter string) {
	if !c.filters.Has(filter) {
		return
	}
	c.filters.Delete(filter)
	if name, inner, shared, _ := router.SplitShare(filter); shared {
		c.srv.shares.remove(shareKey{c.params.ident.Tenant, name, inner}, c)
		return
	}
	t := c.srv.local.tenant(c.params.ident.Tenant, true)
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.trie.Delete(filter, c.params.id); ok {
		c.localFilters--
	}
}

// removeAll forgets every filter of c, a lock at a time so that a session with
// many does not stop the fan-out.
func (l *local) removeAll(c *Conn) {
	for f := range c.filters.All() {
		c.removeLocal(f)
	}
}

// count returns the number of filters of connected sessions.
func (l *local) count() int {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := 0
	for _, t := range l.tenants {
		t.mu.RLock()
		n += t.trie.Len()
		t.mu.RUnlock()
	}
	return n
}

// fanout is the scratch space of one Deliver.
type fanout struct {
	m    *command.Message
	hits []hit
	// members are those of a share, if the message is for one.
	members []shareMember
	multi   bool // some session may have been hit twice
	queued  bool // inboxes have the message
	match   func(key uint64, s localSub)

	pub mqtt.Publish
	ids []uint32
	// enc are the encoded QoS 0 packets without subscription ids, by version
	// (v5 or before) and retain flag: encoded once, copied to each outbox.
	enc  [4][]byte
	have [4]bool
	// shared is the copy of m for sessions that cannot take it now.
	shared *command.Message

	sent    [3]int
	records fanoutRecords
}

type hit struct {
	key uint64
	localSub
}

func newFanoutPool() *sync.Pool {
	return &sync.Pool{New: func() any {
		f := &fanout{}
		f.match = f.add // bound once: a method value allocates
		return f
	}}
}

// add is called by the trie under its lock.
func (f *fanout) add(key uint64, s localSub) {
	if s.noLocal && s.c.params.ident.ClientID == f.m.Publisher { // v5:MQTT-3.8.3-3
		return
	}
	f.multi = f.multi || s.c.localFilters > 1
	f.hits = append(f.hits, hit{key: key, localSub: s})
}

func (f *fanout) reset() {
	clear(f.hits)
	clear(f.members)
	f.members = f.members[:0]
	f.hits, f.multi, f.m, f.shared = f.hits[:0], false, nil, nil
	f.pub = mqtt.Publish{}
	f.have = [4]bool{}
	f.sent, f.records = [3]int{}, fanoutRecords{}
	for i, b := range f.enc {
		if cap(b) >= outbox.RefBytes {
			f.enc[i] = nil // outboxes may still refer to it
		}
	}
}

// deliver hands m to the sessions that no inbox serves and returns how many
// sessions matched. queued says that inboxes have it.
func (s *Server) deliver(tenant string, m *command.Message, queued bool) int {
	t := s.local.tenant(tenant, false)
	if t == nil {
		return 0
	}
	f := s.fanouts.Get().(*fanout)
	f.m, f.queued = m, queued
	t.mu.RLock()
	t.trie.Match(m.Topic, f.match)
	t.mu.RUnlock()
	if f.multi {
		slices.SortFunc(f.hits, func(a, b hit) int { return cmp.Compare(a.key, b.key) })
	}
	f.beginRecords(s.cfg.Recorder, tenant)
	n := 0
	for i := 0; i < len(f.hits); n++ {
		j := i + 1
		for j < len(f.hits) && f.hits[j].key == f.hits[i].key {
			j++
		}
		s.deliverTo(f, f.hits[i:j])
		i = j
	}
	s.countFanout(f)
	f.endRecords(s.cfg.Recorder, tenant)
	f.reset()
	s.fanouts.Put(f)
	return n
}

// countFanout adds what one fan-out has done to the metrics.
func (s *Server) countFanout(f *fanout) {
	for q, k := range f.sent {
		if k > 0 {
			s.m.pubDelivered[q].Add(float64(k))
			s.m.sent[mqtt.TypePublish].Add(float64(k))
		}
	}
	if k := f.sent[1] + f.sent[2]; k > 0 {
		s.observeDelivery(f.m.PublishedAt, k)
	}
}

// deliverTo hands the message to one session, of which hits are the matching
// subscriptions: one copy, with the highest QoS and all subscription ids.
func (s *Server) deliverTo(f *fanout, hits []hit) {
	c := hits[0].c
	if c.params.durable && f.queued {
		if hits = unqueued(hits); len(hits) == 0 {
			return // its inbox has it
		}
	}
	best, rap := byte(0), false
	f.ids = f.ids[:0]
	for i := range hits {
		best = max(best, hits[i].qos)
		rap = rap || hits[i].rap
		if hits[i].id != 0 && c.params.version == mqtt.V5 {
			f.ids = append(f.ids, hits[i].id)
		}
	}
	if r := s.rights.Load(); c.deps.withheld(r, f.m.Topic) {
		f.drop(&c.deps, dropDenied)
		return
	}
	retain := rap && f.m.Retain // v5:MQTT-3.3.1-12, -13
	if q := min(best, f.m.QoS); q > 0 {
		c.scheduler.push(f, q, retain)
		return
	}
	switch c.scheduler.push0(f, retain) {
	case sendOK:
		f.recordSent(&c.deps, 0, 0)
	case sendFull:
		f.drop(&c.deps, dropQoS0Slow)
	case sendTooLarge:
		f.drop(&c.deps, dropTooLarge)
	}
}

// unqueued returns the subscriptions of a durable session by which it gets a message here that inboxes have, those that its own does not
// serve: none if another one puts it into its own. One that is open may do so or not; a copy for each is allowed, a gap is not.
func unqueued(hits []hit) []hit {
	n := 0
	for i := range hits {
		switch h := &hits[i]; {
		case !h.inbox:
			hits[n], hits[i] = hits[i], hits[n]
			n++
		case !h.open:
			return nil
		}
	}
	return hits[:n]
}

// packet fills the scratch packet.
func (f *fanout) packet(qos byte, retain bool) *mqtt.Publish {
	m := f.m
	f.pub = mqtt.Publish{Retain: retain, QoS: qos, Topic: m.Topic, Payload: m.Payload, HasExpiry: m.HasExpiry, Expiry: m.Expiry,
		SubscriptionIDs: f.ids, Props: m.Props, Content: m.Content, ContentSize: int(m.Body.Size)}
	return &f.pub
}

// encoded returns the QoS 0 packet that all clients of a version share.
func (f *fanout) encoded(v mqtt.Version, retain bool) []byte {
	i := bit(v == mqtt.V5)*2 + bit(retain)
	if !f.have[i] {
		p := f.packet(0, retain)
		b := f.enc[i][:0]
		if n := mqtt.PublishSize(v, p); n >= outbox.RefBytes {
			b = make([]byte, 0, n) // outboxes refer to it: it is never used again
		}
		f.enc[i], f.have[i] = mqtt.AppendPublish(b, v, p), true
	}
	return f.enc[i]
}
