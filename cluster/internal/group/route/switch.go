package route

import (
	"errors"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/router"
)

// After a split, the parent's routes no longer include the sessions that have moved. So a table keeps the
// parent's old routes until it has a complete dump of every new shard. It then switches in one step: it adds
// those dumps, the node adopts the new slot map, and only then the table accepts the parent's new dump (I1).

// nextMap is a slot map that the table has not switched to yet.
type nextMap struct {
	generations []uint32 // by shard; index 0 is unused
	adopt       func()
}

// heldFrame is a frame of a dump that is neither confirmed nor rejected yet. Its leader sends nothing more
// until it is, so a shard has at most one.
type heldFrame struct {
	frame Frame
	done  func(error)
	// complete means that the frame ends the dump of a new shard, which waits in shardRoutes.parts. Otherwise
	// it begins a dump that is ahead of the table.
	complete bool
}

// reply is the outcome of a frame. It is passed on after the table's lock is released.
type reply struct {
	done func(error)
	err  error
}

// Receive is like Handle, but calls done with the outcome, possibly later. It holds a dump that is ahead of the
// table until the table has switched. A rejection would make the leader build the dump again.
func (r *Table) Receive(f *Frame, done func(error)) {
	r.Mu.Lock()
	receive := func() {
		r.receiveLocked(f, done)
		r.switchLocked()
		r.unlockAndReply()
	}
	if s := r.Shards[f.Shard]; r.Go != nil && s != nil && s.building && f.Last {
		r.Go(receive) // the goroutine takes over the lock, so no later frame can overtake this one
		return
	}
	receive()
}

// Follow tells the table the generation of each shard in a newer slot map. generations is indexed by shard.
// The table calls adopt when it switches to that map. adopt runs under the table's lock and must not block.
func (r *Table) Follow(generations []uint32, adopt func()) {
	r.Mu.Lock()
	if len(generations) > int(r.total) && !slices.Equal(generations, r.generations) &&
		(r.next == nil || !slices.Equal(generations, r.next.generations)) {
		r.next = &nextMap{generations, adopt}
		r.reviewLocked()
	}
	r.switchLocked()
	r.unlockAndReply()
}

// ExpectGenerations is Expect for a slot map whose shards may have split. generations is indexed by shard.
func (r *Table) ExpectGenerations(generations []uint32) {
	r.Mu.Lock()
	r.generations = generations
	r.Mu.Unlock()
	r.Expect(uint32(len(generations) - 1))
}

func (r *Table) unlockAndReply() {
	replies := r.replies
	r.replies = nil
	r.Mu.Unlock()
	for _, re := range replies {
		re.done(re.err)
	}
}

// expectsLocked compares a frame's generation with the table's. It returns 0 if they are equal, and a positive
// number if the frame is ahead.
func (r *Table) expectsLocked(f *Frame) int {
	switch {
	case int(f.Shard) < len(r.generations):
		return int(f.Generation) - int(r.generations[f.Shard])
	case f.Shard <= r.total || r.total == 0:
		return int(f.Generation)
	case r.next != nil && int(f.Shard) < len(r.next.generations):
		return int(f.Generation) - int(r.next.generations[f.Shard])
	}
	return 1
}

// admitLocked reports why a frame cannot be applied now, or nil.
func (r *Table) admitLocked(s *shardRoutes, f *Frame) error {
	ahead := r.expectsLocked(f)
	switch {
	case r.inc == 0 || f.Incarnation != r.inc || f.Term < s.term || ahead < 0:
		return errStale
	case ahead > 0 && (f.Shard > r.total || !local.Planted("parent-dump-before-child")):
		return errAhead
	}
	return nil
}

func (r *Table) receiveLocked(f *Frame, done func(error)) {
	s := r.shardLocked(f.Shard)
	err := r.admitLocked(s, f)
	if f.Reset && !errors.Is(err, errStale) {
		r.dropHeldLocked(s)
		if err != nil {
			s.held = &heldFrame{frame: *f, done: done}
			return
		}
	}
	complete := false
	if err == nil {
		complete, err = r.takeLocked(s, f)
	}
	switch {
	case complete && r.total != 0 && f.Shard > r.total:
		s.held = &heldFrame{frame: *f, done: done, complete: true}
		return
	case complete:
		r.installLocked(s, f)
	}
	r.replies = append(r.replies, reply{done, err})
}

// dropHeldLocked rejects the frame that a shard has waiting, if any.
func (r *Table) dropHeldLocked(s *shardRoutes) {
	if s.held == nil {
		return
	}
	if s.held.complete {
		s.building, s.parts = false, nil
	}
	r.replies = append(r.replies, reply{s.held.done, errStale})
	s.held = nil
}

// reviewLocked looks at the held frames again, after the expected generations have changed.
func (r *Table) reviewLocked() {
	for _, s := range r.Shards {
		switch h := s.held; {
		case h == nil:
		case !h.complete:
			s.held = nil
			r.receiveLocked(&h.frame, h.done)
		case r.expectsLocked(&h.frame) != 0: // the new shard has split again
			r.dropHeldLocked(s)
		}
	}
}

// switchLocked switches to the next map once every new shard has a complete dump. A table without an
// incarnation switches at once, because it needs new dumps of all shards anyway.
func (r *Table) switchLocked() {
	next := r.next
	if next == nil {
		return
	}
	first, end := r.total+1, uint32(len(next.generations))
	for id := first; id < end && r.inc != 0; id++ {
		if s := r.Shards[id]; s == nil || s.held == nil || !s.held.complete {
			return
		}
	}
	for id, s := range r.Shards {
		if id < first && s.generation != next.generations[id] {
			s.superseded = true
			r.overlaps.Store(true)
		}
	}
	for id := first; id < end && r.inc != 0; id++ {
		s := r.Shards[id]
		h := s.held
		s.held = nil
		r.installLocked(s, &h.frame)
		r.replies = append(r.replies, reply{h.done, nil})
	}
	next.adopt()
	r.total, r.generations, r.next = end-1, next.generations, nil
	r.Whole.Store(r.missingLocked() == 0)
	r.reviewLocked()
}

// settleLocked notes that the table has the routes of a shard in the generation of a frame.
func (r *Table) settleLocked(s *shardRoutes, f *Frame) {
	s.generation = f.Generation
	if !s.superseded {
		return
	}
	s.superseded = false
	for _, other := range r.Shards {
		if other.superseded {
			return
		}
	}
	r.overlaps.Store(false)
}

// Overlaps reports whether the table may have a subscription twice: in the old routes of a shard that has
// split, and in those of the child. A match that is made meanwhile must go through Trim.
func (r *Table) Overlaps() bool { return r.overlaps.Load() }

// Trim returns a match without the shards above the given number, and with each shared subscription only in
// the youngest shard that has it. Otherwise it would get a QoS 0 message twice. parent returns the shard from
// which a shard was split, or 0.
func Trim(m *router.Match, shards uint32, parent func(shard uint32) uint32) *router.Match {
	unknown := func(shard uint32) bool { return shard > shards }
	out := *m
	out.Durable = slices.DeleteFunc(slices.Clone(m.Durable), unknown)
	out.Shares = slices.DeleteFunc(slices.Clone(m.Shares), unknown)
	type place struct {
		shard        uint32
		name, filter string
	}
	moved := map[place]bool{}
	for _, g := range m.Groups {
		for from := g.Shard; !unknown(from) && parent(from) != 0; from = parent(from) {
			moved[place{parent(from), g.Name, g.Filter}] = true
		}
	}
	out.Groups = slices.DeleteFunc(slices.Clone(m.Groups), func(g router.ShareRoute) bool {
		return unknown(g.Shard) || moved[place{g.Shard, g.Name, g.Filter}]
	})
	return &out
}
