package session

import (
	"context"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Rights are one revision of the users and rules that a cluster keeps. No method may block.
type Rights interface {
	Authorizer
	// Admits reports whether a client may be connected at all.
	Admits(id *Identity) bool
	// AnyFilter reports whether a client is granted filters without a rule.
	AnyFilter(id *Identity) bool
}

// RightsSource is where a node gets users and rules from.
type RightsSource interface {
	// Revision is that of the users and rules by which the node decides.
	Revision() uint64
	// CatchUp returns when the node decides by every change that was made before the call.
	CatchUp(ctx context.Context) error
}

// enforced gives one revision of the rights an address, which connections compare.
type enforced struct{ Rights }

// grants reports whether a client may have a filter. A share always needs a rule: a member that may read
// nothing would take messages away from the others.
func (r *enforced) grants(id *Identity, filter string) bool {
	return !isShare(filter) && r.AnyFilter(id) || r.MaySubscribe(id, innerFilter(filter), 0)
}

// Enforce makes r decide in place of Config.Authorizer, from the next publish and delivery on.
func (s *Server) Enforce(r Rights) { s.rights.Store(&enforced{r}) }

// Review holds all connections against the rights in force. It closes those of barred users, and begins to
// end the filters that are no longer allowed.
func (s *Server) Review() {
	for _, c := range s.reg.all() {
		c.mu.Lock()
		c.reviewLocked()
		c.mu.Unlock()
	}
}

// review says how far a connection has been held against the rights. Conn.mu guards it.
type review struct {
	passed    *enforced  // the last rights that allowed the user and all filters
	free      *sync.Cond // wakes the reader that waits for the filters
	denied    []uint64   // the next Ack.Denied; the pump owns it
	taken     bool       // a goroutine is changing Conn.filters
	awaited   bool       // the pump waits until the connection has passed
	lostShare bool       // the rules have ended a shared subscription
}

// takeFilters waits until the caller alone may use Conn.filters. That right is not a lock, because it lasts
// while the backend commits.
func (c *Conn) takeFilters() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.review.taken {
		if c.review.free == nil {
			c.review.free = sync.NewCond(&c.mu)
		}
		c.review.free.Wait()
	}
	c.review.taken = true
}

// releaseFilters ends takeFilters, and makes up for a review that found the filters taken.
func (c *Conn) releaseFilters() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.review.taken = false
	if c.review.free != nil {
		c.review.free.Broadcast()
	}
	c.reviewLocked()
}

func causeOfBar() cause {
	why := causeOf(closeAuth, "the user is disabled or removed")
	why.barred = true
	return why
}

// reviewLocked holds the connection against the rights in force.
func (c *Conn) reviewLocked() {
	r := c.srv.rights.Load()
	switch {
	case r == c.review.passed || c.cause.kind != 0 || c.held: // a handshake looks by itself
		return
	case !r.Admits(&c.ident):
		c.closeLocked(causeOfBar())
		return
	case c.review.taken:
		return
	}
	var lost []string
	for f := range c.filters {
		if !r.grants(&c.ident, f) {
			lost = append(lost, f)
		}
	}
	if len(lost) > 0 {
		c.review.taken = true
		c.review.lostShare = c.review.lostShare || slices.ContainsFunc(lost, isShare)
		c.startLocked()
		go c.endFilters(lost)
		return
	}
	c.review.passed = r
	if c.review.awaited {
		c.review.awaited = false
		c.wantPumpLocked()
	}
}

// endFilters ends subscriptions as an UNSUBSCRIBE does. MQTT has no packet that tells the client.
func (c *Conn) endFilters(filters []string) {
	defer c.ended()
	defer c.releaseFilters()
	defer c.guard("review")
	slices.Sort(filters)
	for len(filters) > 0 {
		n := part(len(filters), func(i int) string { return filters[i] })
		if !c.unsubscribe(filters[:n], make([]int, n), make([]mqtt.ReasonCode, 1)) {
			return
		}
		for _, f := range filters[:n] {
			c.removeLocal(f) // also after a code that refuses, or the next review would begin anew
			c.srv.notAllowed(askSubscribe, &c.ident, f)
		}
		filters = filters[n:]
	}
}

// denyLocked deals with an inbox entry that the rights r withhold, and reports whether the entry is finished.
// The entry waits until the connection has passed its review. So a disabled user keeps its inbox, and a
// member leaves its share before it gives messages back.
func (c *Conn) denyLocked(r *enforced, d *Delivery) (finished bool) {
	if r != c.review.passed {
		c.review.awaited = true
		c.reviewLocked()
		return false
	}
	if c.review.lostShare && (d.QoS < 2 || !d.Dup) { // v5:MQTT-4.8.2-5
		c.review.denied = append(c.review.denied, d.Seq)
	}
	c.drop(dropDenied)
	return true
}

// revoked asks again for a message that was allowed when it began to wait in memory.
func (c *Conn) revoked(topic []byte) bool {
	r := c.srv.rights.Load()
	return r != nil && !r.MayReceive(&c.ident, topic)
}
