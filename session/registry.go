package session

import (
	"hash/maphash"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const registryShards = 64

// registry maps a session to its live connection on this node. It decides
// takeovers within the node by the epoch, and remembers kicks that arrive while
// a CONNECT is still on its way back.
type registry struct {
	seed   maphash.Seed
	shards [registryShards]registryShard
}

type registryShard struct {
	mu sync.Mutex
	m  map[command.SessionKey]registryEntry // guarded by mu
	// late is guarded by mu. It has at most one entry per connection; see Conn.awaitOlder.
	late map[command.SessionKey][]*lateConn
}

// registryEntry exists while there is a live connection or a pending CONNECT.
type registryEntry struct {
	live    *Conn
	pending int
	// kicked is the highest superseded epoch that was told while a CONNECT
	// was pending, kickCode why.
	kicked   uint64
	kickCode mqtt.ReasonCode
	// woken means that a wake-up has found no connection while a CONNECT was pending.
	woken bool
}

func newRegistry() *registry {
	r := &registry{seed: maphash.MakeSeed()}
	for i := range r.shards {
		r.shards[i].m = make(map[command.SessionKey]registryEntry)
		r.shards[i].late = make(map[command.SessionKey][]*lateConn)
	}
	return r
}

func (r *registry) shard(key command.SessionKey) *registryShard {
	return &r.shards[maphash.Comparable(r.seed, key)%registryShards]
}

// begin notes a CONNECT that is asked of the backend; attach or abandon ends it.
func (r *registry) begin(key command.SessionKey) {
	s := r.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.m[key]
	e.pending++
	s.m[key] = e
}

// abandon ends a CONNECT that got no session.
func (r *registry) abandon(key command.SessionKey) {
	s := r.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.m[key]
	e.pending--
	s.put(key, e)
}

// attach makes c the live connection of its session and returns the one that it
// replaces. If c itself is superseded already, code says why. woken is registryEntry.woken.
func (r *registry) attach(key command.SessionKey, c *Conn) (old *Conn, code mqtt.ReasonCode, woken bool) {
	s := r.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.m[key]
	e.pending--
	switch {
	case c.params.ref.Epoch <= e.kicked:
		code = e.kickCode
	case e.live != nil && e.live.params.ref.Epoch > c.params.ref.Epoch:
		code = mqtt.SessionTakenOver
	default:
		old, e.live = e.live, c
	}
	s.put(key, e)
	return old, code, e.woken
}

// detach removes c, unless another connection has its place.
func (r *registry) detach(key command.SessionKey, c *Conn) {
	s := r.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.m[key]; e.live == c {
		e.live = nil
		s.put(key, e)
	}
}

// put stores e; the caller holds mu.
func (s *registryShard) put(key command.SessionKey, e registryEntry) {
	if e.live == nil && e.pending == 0 {
		delete(s.m, key)
		return
	}
	if e.pending == 0 {
		e.kicked, e.kickCode, e.woken = 0, 0, false
	}
	s.m[key] = e
}

// find returns the live connection of a session, nil if there is none here.
func (r *registry) find(key command.SessionKey) *Conn {
	s := r.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m[key].live
}

// toWake returns the connection of an epoch. If there is none, it returns nil and tells pending CONNECTs, because a clean
// session reads its inbox only after a wake-up.
func (r *registry) toWake(ref command.SessionRef) *Conn {
	s := r.shard(ref.SessionKey)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.m[ref.SessionKey]
	if e.live != nil && e.live.params.ref.Epoch == ref.Epoch {
		return e.live
	}
	if e.pending > 0 {
		e.woken = true
		s.m[ref.SessionKey] = e
	}
	return nil
}

// superseded returns the connection to close because epochs up to epoch are
// over, and tells pending CONNECTs.
func (r *registry) superseded(key command.SessionKey, epoch uint64, code mqtt.ReasonCode) *Conn {
	s := r.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.m[key]
	if !ok {
		return nil
	}
	if e.pending > 0 && epoch >= e.kicked {
		e.kicked, e.kickCode = epoch, code
		s.m[key] = e
	}
	if e.live != nil && e.live.params.ref.Epoch <= epoch {
		return e.live
	}
	return nil
}

// all returns the live connections.
func (r *registry) all() []*Conn {
	var out []*Conn
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		for _, e := range s.m {
			if e.live != nil {
				out = append(out, e.live)
			}
		}
		s.mu.Unlock()
	}
	return out
}

// page returns the limit lowest client ids of a tenant after the id after. It
// costs one pass over the connections and memory for twice the limit.
func (r *registry) page(tenant, after string, limit int) []*Conn {
	if limit <= 0 {
		return nil
	}
	byID := func(a, b *Conn) int { return strings.Compare(a.params.ref.ClientID, b.params.ref.ClientID) }
	var out []*Conn
	bound := "" // ids at or above it cannot be in the page any more
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		for key, e := range s.m {
			if e.live == nil || key.Tenant != tenant || key.ClientID <= after || (bound != "" && key.ClientID >= bound) {
				continue
			}
			out = append(out, e.live)
			if len(out) >= 2*limit {
				slices.SortFunc(out, byID)
				clear(out[limit:])
				out = out[:limit]
				bound = out[limit-1].params.ref.ClientID
			}
		}
		s.mu.Unlock()
	}
	slices.SortFunc(out, byID)
	return out[:min(limit, len(out))]
}

// replace makes c the live connection of its session on this node. It reports the end of the previous
// connection before c can report anything. It returns false if c is superseded already; c is closed then.
func (r *registry) replace(c *Conn) bool {
	c.report.presence.mu.Lock()
	defer c.report.presence.mu.Unlock()
	old, code, woken := r.attach(c.params.ref.SessionKey, c)
	if code != 0 {
		c.life.close(causeOfCode(code, "session taken over while connecting"))
		return false
	}
	if old != nil {
		old.takenOver("local")
	}
	if woken {
		c.scheduler.noteWeak(command.WeakNotice{}, math.MaxUint64, false)
	}
	return true
}

// takenOver closes the connection that lost its session to another one, and reports its end. It does not wait
// for the teardown, which a client that does not read can delay.
func (c *Conn) takenOver(scope string) {
	c.report.presence.mu.Lock()
	defer c.report.presence.mu.Unlock()
	if c.params.meta.device.waking() { // a client that repeats its PINGREQ or connects is no takeover worth an event
		c.life.close(causeOf(closeTakeover, "the client connected or woke again"))
	}
	if !c.life.isClosing() {
		c.report.takenOver(scope)
		c.life.close(causeOf(closeTakeover, "another connection took over the session"))
	}
	why := c.life.closeCause()
	c.report.disconnectedLocked(&why)
}
