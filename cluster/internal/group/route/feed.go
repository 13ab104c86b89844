package route

import (
	"context"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Sender carries frames to a gateway, in order. It calls done once, with nil
// when the gateway has applied the frame.
type Sender interface {
	SendRoutes(node string, f Frame, done func(error))
}

// Frame is one piece of a shard's routes. A full dump comes in parts, with Reset on the first one and
// Last on the final one. The changes of one log index may come in parts, too, with Last on the final one.
type Frame struct {
	Shard       uint32
	Term        uint64 // of the leader; gateways refuse frames of an older term
	Incarnation uint64 // of the gateway that the frame is meant for
	Index       uint64
	Reset, Last bool
	Changes     []router.RouteChange
	// Seq numbers the change frames since the last dump, from 1. A link with a full queue can reject one
	// frame and accept the next, and the gateway must detect the gap. Seq is 0 in a dump.
	Seq uint64
	// Generation is the shard's. A gateway applies a frame only if its slot map has the same one.
	Generation uint32
	// Scope is set in the first part of a dump that may lack keyed routes. It also applies to the changes that
	// follow the dump.
	Scope *Scope
}

// Feed is the leader's side of route distribution for one shard. It sends the leader's routes to every
// gateway and tracks each gateway's progress. A SUBACK waits here until all gateways know the subscription
// (I5).
type Feed struct {
	shard  uint32
	term   uint64
	sender Sender
	dump   func() (uint64, []router.RouteChange)
	lg     *zap.Logger

	mu       sync.Mutex
	gateways map[string]*gateway // gateways that are up, by node id
	last     uint64              // index of the last change
	waiters  []waiter
	primed   bool // the set of gateways was read linearizably after the election
	closed   bool
	// generation labels the frames. See Follow.
	generation uint32
	scopes     map[string]*Scope // by node id; see SetScopes

	// Current returns the shard's generation, and whether the feed may send dumps now. It must not block. It is
	// set before the feed is used, and may be nil.
	Current func() (generation uint32, dumps bool)
	// Local is the ID of the leader's own node. It is set before the feed is used.
	Local string
}

// gateway is the leader's state for one gateway.
type gateway struct {
	inc   uint64
	gen   uint64 // counts dumps; replies for an older dump are ignored
	acked uint64 // every change up to here is applied there
	seq   uint64 // of the last frame that was queued since the dump
	// excused is the index that a fenced gateway must reach before it routes again. No SUBACK waits for the
	// gateway up to that index.
	excused uint64
	synced  bool // a dump is in flight or applied; changes may follow
	// queue holds changes in order while another goroutine sends to this
	// gateway. Only that goroutine sends, so a change never overtakes a dump.
	queue   []Frame
	sending bool
	scope   fedScope
	sieve   *sieve // owned by the goroutine that sends
}

// waiter is a caller that waits until every gateway has applied an index.
type waiter struct {
	index uint64
	done  func(error)
}

// One frame has at most partRecords records, and about partBytes bytes.
const (
	partRecords = 10_000
	partBytes   = 1 << 20
)

// nextPart returns how many of the records in left fit into the next frame.
func nextPart(left []router.RouteChange) int {
	size := 0
	for i := range left {
		if size += recordSize(&left[i]); i == partRecords || i > 0 && size > partBytes {
			return i
		}
	}
	return len(left)
}

// splitParts divides the changes of an index into frames.
func splitParts(left []router.RouteChange) (parts [][]router.RouteChange) {
	for len(left) > 0 {
		n := nextPart(left)
		parts, left = append(parts, left[:n]), left[n:]
	}
	return parts
}

// recordSize estimates the encoded size of a record. The names of its shared subscriptions can dominate it.
func recordSize(c *router.RouteChange) int {
	size := len(c.Tenant) + len(c.Filter)
	for i := range c.Nodes {
		size += len(c.Nodes[i].Node) + 12
	}
	for i := range c.Groups {
		size += len(c.Groups[i].Name) + 16
		for k := range c.Groups[i].Nodes {
			size += len(c.Groups[i].Nodes[k].Node) + 16
		}
	}
	return size
}

// NewFeed returns the feed of a new leader. applied is the leader's applied index at its election. A SUBACK
// waits until every gateway has reached it, because the previous leader may have failed with changes in
// flight.
func NewFeed(shard uint32, term, applied uint64, s Sender, dump func() (uint64, []router.RouteChange), lg *zap.Logger) *Feed {
	return &Feed{shard: shard, term: term, last: applied, sender: s, dump: dump, lg: lg, gateways: map[string]*gateway{}}
}

// SetGateways tells the feed which gateways are up, with their incarnations. New gateways get a dump, and
// SUBACKs stop waiting for those that are gone. primed means that the set is at least as recent as this
// leader's election.
func (f *Feed) SetGateways(up map[string]uint64, primed bool) {
	f.mu.Lock()
	var fresh []string
	for id, s := range f.gateways {
		if inc, ok := up[id]; !ok || inc != s.inc {
			delete(f.gateways, id)
		}
	}
	for id, inc := range up {
		if f.gateways[id] == nil {
			f.gateways[id] = &gateway{inc: inc}
			fresh = append(fresh, id)
		}
	}
	f.primed = f.primed || primed
	ready := f.readyLocked()
	f.mu.Unlock()
	finish(ready, nil)
	f.sync(fresh)
}

// sync sends a full dump to some gateways, and then the changes that were applied meanwhile. They share one
// dump, because building it visits every filter, and a new leader or a split needs it everywhere.
func (f *Feed) sync(nodes []string) {
	type target struct {
		node     string
		s        *gateway
		gen, inc uint64
		scope    *Scope
	}
	var targets []target
	f.mu.Lock()
	generation := f.generation
	for _, node := range nodes {
		s := f.gateways[node]
		if s == nil || f.closed || s.sending || !f.mayDump(generation) {
			continue // RetryUnsynced tries again
		}
		s.gen++
		s.synced, s.sending, s.queue, s.seq = true, true, nil, 0
		s.scope.sent = s.scope.next(f.scopes[node])
		targets = append(targets, target{node, s, s.gen, s.inc, s.scope.sent})
	}
	f.mu.Unlock()
	if len(targets) == 0 {
		return
	}

	// The local table installs a dump on this goroutine, so the other gateways get theirs first.
	if i := slices.IndexFunc(targets, func(t target) bool { return t.node == f.Local }); i >= 0 {
		last := len(targets) - 1
		targets[i], targets[last] = targets[last], targets[i]
	}
	index, all := f.dump()
	for _, t := range targets {
		var routes []router.RouteChange
		t.s.sieve, routes = sieveDump(t.scope, index, all)
		if !f.mayDump(generation) { // the dump may lack the half that the shard has just dropped
			f.mu.Lock()
			t.s.synced, t.s.sending, t.s.queue = false, false, nil
			f.mu.Unlock()
			continue
		}
		first := Frame{
			Shard: f.shard, Term: f.term, Incarnation: t.inc, Index: index, Reset: true, Generation: generation, Scope: t.scope,
		}
		f.sendDump(t.node, t.s, t.gen, first, routes)
	}
}

// sendDump sends the rest of a dump, one part at a time. A link with a full queue can reject one frame and
// accept the next. If all parts were sent at once, a gateway could receive the last part without an earlier
// one, and serve with incomplete routes.
func (f *Feed) sendDump(node string, s *gateway, gen uint64, frame Frame, left []router.RouteChange) {
	n := nextPart(left)
	frame.Changes, left = left[:n:n], left[n:] // this node's table appends to the frame, and others share left
	frame.Last = len(left) == 0
	f.sender.SendRoutes(node, frame, func(err error) {
		f.acked(node, s, gen, frame.Index, frame.Last, err)
		f.mu.Lock()
		if err != nil || f.closed || f.gateways[node] != s {
			s.sending, s.queue = false, nil // the next dump has them
			f.mu.Unlock()
			return
		}
		f.mu.Unlock()
		if frame.Last {
			f.drain(node, s)
			return
		}
		next := frame
		next.Reset, next.Scope = false, nil
		f.sendDump(node, s, gen, next, left)
	})
}

// Publish sends the changes of one log index to every gateway. Calls must come in the order of the log.
func (f *Feed) Publish(index uint64, changes []router.RouteChange) {
	parts := splitParts(changes)
	f.mu.Lock()
	f.last = max(f.last, index)
	type target struct {
		node string
		sub  *gateway
	}
	var targets []target
	for id, s := range f.gateways {
		if !s.synced {
			continue
		}
		for i, part := range parts {
			s.seq++
			s.queue = append(s.queue, Frame{
				Shard: f.shard, Term: f.term, Incarnation: s.inc, Index: index, Last: i == len(parts)-1, Changes: part, Seq: s.seq,
				Generation: f.generation,
			})
		}
		if !s.sending {
			s.sending = true
			targets = append(targets, target{id, s})
		}
	}
	f.mu.Unlock()
	for _, t := range targets {
		f.drain(t.node, t.sub)
	}
}

// drain sends the queued changes to a gateway. The caller has set s.sending.
func (f *Feed) drain(node string, s *gateway) {
	for {
		f.mu.Lock()
		if len(s.queue) == 0 || f.closed {
			s.sending, s.queue = false, nil
			f.mu.Unlock()
			return
		}
		queue, gen := s.queue, s.gen
		s.queue = nil
		f.mu.Unlock()
		for _, frame := range queue {
			f.send(node, s, gen, frame)
		}
	}
}

func (f *Feed) send(node string, s *gateway, gen uint64, frame Frame) {
	index, last := frame.Index, frame.Last
	frame.Changes = s.sieve.changes(index, frame.Changes)
	f.sender.SendRoutes(node, frame, func(err error) { f.acked(node, s, gen, index, last, err) })
}

// acked records a gateway's progress. After an error the gateway needs a new dump, and SUBACKs wait until it
// is up to date, fenced or down.
func (f *Feed) acked(node string, s *gateway, gen, index uint64, last bool, err error) {
	f.mu.Lock()
	if f.gateways[node] != s || s.gen != gen || f.closed {
		f.mu.Unlock()
		return
	}
	if err != nil {
		s.synced = false // RetryUnsynced sends it a new dump
		s.acked = 0
		f.mu.Unlock()
		f.lg.Debug("route feed failed", zap.String("peer", node), zap.Uint32("group", f.shard), zap.Error(err))
		return
	}
	if last && s.synced {
		s.acked = max(s.acked, index)
	}
	ready := f.readyLocked()
	f.mu.Unlock()
	finish(ready, nil)
}

// RetryUnsynced sends a dump to every gateway to which a frame has failed. The
// leader calls it a few times a second.
func (f *Feed) RetryUnsynced() {
	f.mu.Lock()
	var again []string
	for id, s := range f.gateways {
		if !s.synced {
			again = append(again, id)
		}
	}
	f.mu.Unlock()
	f.sync(again)
}

// whenReached calls done(nil) when every gateway that is up has applied all route changes up to index.
func (f *Feed) whenReached(index uint64, done func(error)) {
	f.mu.Lock()
	switch {
	case f.closed:
		f.mu.Unlock()
		done(local.ErrNoLeader)
	case f.primed && f.appliedLocked() >= min(index, f.last):
		f.mu.Unlock()
		done(nil)
	default:
		f.waiters = append(f.waiters, waiter{index: index, done: done})
		f.mu.Unlock()
	}
}

// appliedLocked returns the index up to which every gateway either has the changes or cannot route without
// them.
func (f *Feed) appliedLocked() uint64 {
	low := f.last
	for _, s := range f.gateways {
		low = min(low, max(s.acked, s.excused))
	}
	return low
}

// Waiting reports whether a caller of Wait is waiting.
func (f *Feed) Waiting() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.waiters) > 0
}

// Lacking returns the gateways that hold up a wait for index, with their incarnations.
func (f *Feed) Lacking(index uint64) map[string]uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	late := map[string]uint64{}
	for id, s := range f.gateways {
		if max(s.acked, s.excused) < index {
			late[id] = s.inc
		}
	}
	return late
}

// Excuse ends the wait for gateways that cannot route before they have reached index. They still get every
// change.
func (f *Feed) Excuse(gateways map[string]uint64, index uint64) {
	f.mu.Lock()
	for id, inc := range gateways {
		if s := f.gateways[id]; s != nil && s.inc == inc {
			s.excused = max(s.excused, index)
		}
	}
	ready := f.readyLocked()
	f.mu.Unlock()
	finish(ready, nil)
}

// readyLocked removes and returns the waiters whose index every gateway has applied.
func (f *Feed) readyLocked() []func(error) {
	if !f.primed || len(f.waiters) == 0 {
		return nil
	}
	low := f.appliedLocked()
	var ready []func(error)
	rest := f.waiters[:0]
	for _, w := range f.waiters {
		if low >= min(w.index, f.last) {
			ready = append(ready, w.done)
		} else {
			rest = append(rest, w)
		}
	}
	f.waiters = rest
	return ready
}

// Behind returns the number of gateways that have not applied the last change.
func (f *Feed) Behind() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := 0
	for _, s := range f.gateways {
		if (!s.synced || s.acked < f.last) && f.mayDump(f.generation) {
			n++
		}
	}
	return n
}

// Close stops the feed when leadership is lost. Waiting callers get ErrNoLeader and retry with the next
// leader.
func (f *Feed) Close() {
	f.mu.Lock()
	f.closed = true
	waiters := f.waiters
	f.waiters = nil
	f.mu.Unlock()
	for _, w := range waiters {
		w.done(local.ErrNoLeader)
	}
}

func finish(ready []func(error), err error) {
	for _, done := range ready {
		done(err)
	}
}

// Wait returns when every gateway that is up has applied all route changes up to index, or is excused.
func (f *Feed) Wait(ctx context.Context, index uint64) error {
	ch := make(chan error, 1)
	f.whenReached(index, func(err error) { ch <- err })
	select {
	case err := <-ch:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Reached returns the index that every gateway has applied, and the index of the last change.
func (f *Feed) Reached() (lowest, last uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	lowest = f.last
	if !f.mayDump(f.generation) { // the feed is silent, so no gateway lags
		return lowest, f.last
	}
	for _, s := range f.gateways {
		if !s.synced {
			lowest = 0
		} else {
			lowest = min(lowest, s.acked)
		}
	}
	return lowest, f.last
}
