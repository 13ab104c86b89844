package group

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/msgtime"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// messageClock is a shard's message time as this replica sees it. Messages expire by that time, which continues
// during an outage. DESIGN.md gives the reasons.
type messageClock struct {
	gs      *Set
	r       *Replica
	decoded atomic.Pointer[decodedRecord]
	// restores changes whenever a restore may have set the time.
	restores atomic.Uint64
}

type decodedRecord struct {
	raw string
	rec msgtime.Record
}

// MessageNow returns the shard's message time in unix ms. It reports false, with the time of the last entry, if this
// node has not yet read enough clocks to know how long ago that was.
func (r *Replica) MessageNow() (int64, bool) {
	offset, ok := r.messages.offset()
	return r.messages.gs.clocks.Uptime() + offset, ok
}

// offset returns what must be added to this node's uptime to get the message time.
func (c *messageClock) offset() (int64, bool) {
	clock, last, raw := c.r.State.Times()
	rec, clocks := c.decode(raw), c.gs.clocks
	if len(rec) == 0 { // after an upgrade, in a new shard, or after a restore
		last += max(0, c.r.Now()-clock)
		return last - clocks.Uptime(), true
	}
	offset, ok := clocks.ByUptime(rec)
	if !ok {
		voters, quorum := c.voters()
		offset, ok = clocks.ByWallClocks(rec, voters, quorum)
	}
	if least := last - clocks.Uptime(); !ok || offset < least {
		return least, ok
	}
	return offset, true
}

func (c *messageClock) decode(raw string) msgtime.Record {
	d := c.decoded.Load()
	if d == nil || d.raw != raw {
		d = &decodedRecord{raw, msgtime.Decode(raw)}
		c.decoded.Store(d)
	}
	return d.rec
}

// recorded returns the latest record that this replica has applied.
func (c *messageClock) recorded() msgtime.Record {
	_, _, raw := c.r.State.Times()
	return c.decode(raw)
}

func (c *messageClock) members() (nodes []string) {
	for _, m := range c.r.Group.Members() {
		nodes = append(nodes, m.ID)
	}
	return nodes
}

// voters returns the voters, and the size of their smallest quorum.
func (c *messageClock) voters() (nodes []string, quorum int) {
	voters := c.r.Group.Voters()
	for _, v := range voters {
		nodes = append(nodes, v.ID)
	}
	quorum = len(voters)/2 + 1
	if site := voters.Promoted(c.gs.shardPromotions()); site != "" {
		quorum = min(quorum, voters.In(site))
	}
	return nodes, quorum
}

// readClocks renews the readings of the members, and of the nodes in the record. Those differ in the child of a
// split. It does not wait for the replies.
func (c *messageClock) readClocks() {
	if local.Planted("expiry-skips-outage") {
		return
	}
	nodes := c.members()
	for _, a := range c.recorded() {
		nodes = append(nodes, a.Node)
	}
	for _, node := range nodes {
		c.gs.renewClocksOf(node)
	}
}

// Stamp returns the present moment of this process.
func (gs *Set) Stamp() msgtime.Stamp { return gs.clocks.Stamp() }

// StampOf returns a moment that the process of a node has reached, or 0 if none is known yet. It does not block.
func (gs *Set) StampOf(node string) msgtime.Stamp {
	gs.renewClocksOf(node)
	return gs.clocks.StampOf(node)
}

// FollowClocks keeps a reading of the clocks of every node that is up, so that StampOf can date even its first forward
// after a cut link. It does not block.
func (gs *Set) FollowClocks(v *state.ControlView) {
	gs.clocks.Forget(v.Forgotten)
	for node, rec := range v.Nodes {
		if rec.Up && gs.clocks.Follow(node, rec.Incarnation) {
			gs.Go(func() { gs.readClocksOf(node) })
		}
	}
}

func (gs *Set) renewClocksOf(node string) {
	if gs.clocks.Begin(node) {
		gs.Go(func() { gs.readClocksOf(node) })
	}
}

func (gs *Set) readClocksOf(node string) {
	gs.clocks.Read(node, func() ([]byte, error) {
		ctx, cancel := context.WithTimeout(gs.Ctx, max(time.Second, gs.Cfg.Raft.Heartbeat))
		defer cancel()
		return gs.peers.Remote(ctx, node, wire.AskClocks, nil)
	})
}

// runMessageClocks keeps the readings recent, so that a new leader need not wait for any. It is separate from
// runClocks, which must not wait for a state machine.
func (gs *Set) runMessageClocks() {
	for local.Sleep(gs.Ctx, tick.Until(contactEvery)) == nil {
		for _, r := range gs.Replicas() {
			r.messages.readClocks()
		}
	}
}

// stamper puts the message time into the entries of one term. It takes the time from the messageClock once, and then
// advances it by this node's monotonic clock.
type stamper struct {
	clock *messageClock

	mu         sync.Mutex
	started    bool
	restores   uint64 // messageClock.restores when it started
	offset     int64  // from the uptime to the message time
	recordedAt time.Time
	ticked     bool  // a tick has committed since it started
	tickedLag  int64 // lag at that tick
}

// await returns when the message time is known, or ctx is done. It waits only in a process that has just started.
func (s *stamper) await(ctx context.Context) {
	for {
		s.clock.readClocks()
		if _, ok := s.clock.offset(); ok || local.Sleep(ctx, lane.Retry) != nil {
			return
		}
	}
}

// stamp completes the header of an entry. The record of an earlier leader may be ahead of this term's time, so every
// entry replaces it until one is known to have committed.
func (s *stamper) stamp() (messageTime int64, nodeClocks string) {
	c := s.clock
	if local.Planted("expiry-skips-outage") {
		return 0, ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if restores := c.restores.Load(); !s.started || s.restores != restores {
		s.offset, _ = c.offset()
		s.started, s.restores, s.ticked = true, restores, false
	}
	if !s.ticked || time.Since(s.recordedAt) >= msgtime.Refresh {
		nodeClocks, s.recordedAt = s.newRecordLocked().Encode(), time.Now()
	}
	return c.gs.clocks.Uptime() + s.offset, nodeClocks
}

func (s *stamper) newRecordLocked() msgtime.Record {
	return s.clock.gs.clocks.Record(s.clock.members(), s.offset)
}

// beginTick returns the function to call when a tick that is proposed now has committed.
func (s *stamper) beginTick() (committed func()) {
	lag := s.lag()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ticked, s.tickedLag = true, lag
	}
}

// lag grows while the shard's time stands still.
func (s *stamper) lag() int64 { return s.clock.gs.clocks.Uptime() - s.clock.r.Now() }

// outdated reports whether there was an election or an outage since the last tick.
func (s *stamper) outdated() bool {
	if local.Planted("expiry-skips-outage") {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.ticked || s.lag()-s.tickedLag >= minOutage.Milliseconds()
}

// renewRecord makes the next entry carry a record if a process has started or a wall clock was stepped, and reports
// whether that is so. It compares with the applied record, because a new shard ignores one until it has its settings.
func (s *stamper) renewRecord() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.started || s.clock.recorded().Covers(s.newRecordLocked()) {
		return false
	}
	s.recordedAt = time.Time{}
	return true
}

// unexpiredOrigins is a shard as its pump sees it. The pump waits for a tick if a message may have expired.
type unexpiredOrigins struct {
	*state.Shard
	lead *Lead
}

// Read refuses as a frozen shard does. The tick wakes the pump.
func (o unexpiredOrigins) Read(generation uint32, read func()) error {
	if o.OriginsAwaitTick(o.lead.stamper.outdated()) {
		o.lead.Wake()
		return state.ErrNotServing
	}
	return o.Shard.Read(generation, read)
}

// originPageBytes bounds by how much a pump exceeds its window.
const originPageBytes = 256 << 10

// Origins implements origin.Source.
func (o unexpiredOrigins) Origins(after uint64, limit int) []state.Originated {
	return o.OriginPage(after, limit, originPageBytes)
}
