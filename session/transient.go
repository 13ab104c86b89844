package session

import (
	"sync"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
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
	c.scheduler.endSuspension(s.Filter)
	if name, inner, shared, _ := router.SplitShare(s.Filter); shared {
		c.addShare(name, inner, s)
		return
	}
	if router.IsStream(s.Filter) && !open {
		c.scheduler.addStream(s, c) // in the trie, the filter is counted but matches nothing
		c.srv.trackReader(c)
	}
	c.filters.Add(s.Filter)
	t := c.srv.local.tenant(c.params.ident.Tenant, true)
	t.mu.Lock()
	defer t.mu.Unlock()
	_, existed := t.trie.Set(s.Filter, c.params.id, localSub{c: c, id: s.ID, qos: s.QoS, noLocal: s.NoLocal, rap: s.RetainAsPublished, inbox: s.QoS > 0 || s.Inbox, open: open})
	if !existed {
		c.countLocalFilters(1)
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

func (c *Conn) matchingFilters(topic []byte) (n int) {
	t := c.srv.local.tenant(c.params.ident.Tenant, true)
	t.mu.RLock()
	defer t.mu.RUnlock()
	t.trie.Match(topic, func(_ uint64, s localSub) { n += bit(s.c == c) })
	return n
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
		c.countLocalFilters(-1)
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
