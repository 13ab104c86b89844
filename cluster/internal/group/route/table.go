package route

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/router"
)

var (
	errStale = errors.New("route frame is from an older leader, or for another incarnation")
	errGap   = errors.New("route change received out of sequence")
	errAhead = errors.New("route frame is for a newer slot map")
)

// noSeq makes a shard refuse every change until its next dump is complete.
const noSeq = 1 << 62

// Table is the gateway's side of route distribution. It holds the routes that publishes are matched against,
// and knows whether those of any shard are missing.
type Table struct {
	// Table finds the subscribers of a topic.
	Table *router.Table
	// Go starts the goroutine that installs a dump of several frames. The caller of Receive reads a peer link,
	// whose lane batches must not wait for that. Go is set before the table is used, and may be nil.
	Go func(func())

	// Whole is true when every shard is synchronised for the current incarnation. Otherwise a message may
	// miss subscribers.
	Whole atomic.Bool
	// coverage says for which topics the table has all routes. It is written under Mu.
	coverage atomic.Pointer[coverage]

	Mu     sync.Mutex
	total  uint32 // shards 1..total exist, 0 = not known yet
	inc    uint64 // incarnation that frames must be meant for, 0 = none
	Shards map[uint32]*shardRoutes

	// These fields follow splits; see switch.go. Mu guards all but overlaps.
	generations []uint32 // by shard; nil if all are 0
	next        *nextMap
	replies     []reply
	overlaps    atomic.Bool
}

// shardRoutes is this gateway's position in the route feed of one shard.
type shardRoutes struct {
	Since    uint64 // index of the first dump: what the shard had committed when this process came up
	known    bool   // whether Since is known
	term     uint64
	synced   bool
	building bool
	index    uint64               // the table has every change up to here
	seq      uint64               // of the last frame of changes since the dump
	at       uint64               // index of the dump that is being received
	parts    []router.RouteChange // of a dump or a change that is not complete yet
	scope    *Scope               // of the routes in the table
	incoming *Scope               // of the dump that is being received

	generation uint32 // of the routes in the table
	superseded bool   // the shard has split, and the table still has its old routes
	held       *heldFrame
}

// NewTable returns an empty table. It accepts no frames until Begin is called.
func NewTable() *Table {
	return &Table{Table: router.NewTable(), Shards: map[uint32]*shardRoutes{}}
}

// Begin starts a new incarnation of this node. Every shard must be synchronised
// again before clients are served.
func (r *Table) Begin(incarnation uint64) {
	r.Mu.Lock()
	defer r.unlockAndReply()
	r.inc = incarnation
	r.Whole.Store(false)
	for _, s := range r.Shards {
		r.dropHeldLocked(s)
		s.synced, s.building, s.parts, s.index = false, false, nil, 0
	}
	r.switchLocked()
}

// Expect tells the table how many shards there are.
func (r *Table) Expect(shards uint32) {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	r.total = shards
	r.Whole.Store(r.missingLocked() == 0)
}

// Handle applies one frame. After an error the leader sends a new dump. Unlike Receive, Handle rejects the
// frames of a slot map that the table has not switched to.
func (r *Table) Handle(f *Frame) error {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	s := r.shardLocked(f.Shard)
	if err := r.admitLocked(s, f); err != nil {
		return err
	}
	if r.total != 0 && f.Shard > r.total {
		return errAhead
	}
	complete, err := r.takeLocked(s, f)
	if complete {
		r.installLocked(s, f)
	}
	return err
}

func (r *Table) shardLocked(shard uint32) *shardRoutes {
	s := r.Shards[shard]
	if s == nil {
		s = new(shardRoutes)
		r.Shards[shard] = s
	}
	return s
}

// takeLocked applies a change, or collects a part of a dump. It reports whether the dump is complete.
func (r *Table) takeLocked(s *shardRoutes, f *Frame) (complete bool, err error) {
	switch {
	case f.Reset && f.Index < r.Table.Index(f.Shard) && !f.Scope.equal(s.scope):
		return false, errStale // the table would keep its routes, which do not fit the new scope
	case f.Reset:
		s.term, s.building, s.at, s.parts, s.incoming = f.Term, true, f.Index, f.Changes, f.Scope
	case s.held != nil && s.held.complete:
		return false, errGap
	case s.building && (f.Term != s.term || f.Index != s.at):
		s.building, s.parts, s.seq = false, nil, noSeq // the rest of the dump was lost, and a change must not end it
		return false, errGap
	case s.building:
		s.parts = append(s.parts, f.Changes...)
	case !s.synced || f.Term != s.term || f.Generation != s.generation || f.Seq != s.seq+1:
		return false, errGap
	default:
		s.seq = f.Seq
		if s.parts = append(s.parts, f.Changes...); f.Last { // the table applies each index only once
			r.Table.Apply(f.Shard, f.Index, s.parts)
			s.parts, s.index = nil, max(s.index, f.Index)
		}
		return false, nil
	}
	return f.Last, nil
}

// installLocked replaces the routes of a shard with the dump that ends with f.
func (r *Table) installLocked(s *shardRoutes, f *Frame) {
	r.resetLocked(s, f)
	s.building, s.parts, s.synced = false, nil, true
	s.index, s.seq = max(s.index, f.Index), 0
	if !s.known {
		s.Since, s.known = f.Index, true
	}
	r.settleLocked(s, f)
	r.Whole.Store(r.missingLocked() == 0)
}

// Reaches reports whether the table has every change up to the given log index of each shard.
func (r *Table) Reaches(indexes map[uint32]uint64) bool {
	if len(indexes) == 0 { // the usual case in a lease renewal, which then need not wait for a dump
		return true
	}
	r.Mu.Lock()
	defer r.Mu.Unlock()
	for shard, index := range indexes {
		if s := r.Shards[shard]; s == nil || s.index < index {
			return false
		}
	}
	return true
}

// Missing returns the number of shards that are not synchronised.
func (r *Table) Missing() int {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return r.missingLocked()
}

func (r *Table) missingLocked() int {
	if r.total == 0 || r.inc == 0 {
		return max(1, int(r.total))
	}
	missing := 0
	for id := uint32(1); id <= r.total; id++ {
		if s := r.Shards[id]; s == nil || !s.synced {
			missing++
		}
	}
	return missing
}

// Covers reports whether a replica at index applied already holds everything
// that its shard had committed when this process started.
func (r *Table) Covers(shard uint32, applied uint64) bool {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	s := r.Shards[shard]
	return s != nil && s.known && applied >= s.Since
}
