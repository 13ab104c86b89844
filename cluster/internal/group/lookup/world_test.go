package lookup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/route"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// The model runs the real feeds, tables, leases, clients and sequencers. Raft, the control leader and the network
// are replaced by a few lines each.

const (
	modelShards = 3
	modelStores = 5
	modelNodes  = 7
	modelLease  = 200 * time.Millisecond
)

var errCut = errors.New("the link is down")

// viewOf returns a view in which all nodes are up, and the default tenant has the given route_key_levels.
func viewOf(levels uint32, placement map[uint32][]string, nodes ...string) *state.ControlView {
	v := &state.ControlView{
		FeatureLevel: local.KnownFeatureLevel, Shards: uint32(len(placement)), Placement: placement,
		Nodes: map[string]*state.NodeInfo{}, Slots: make([]uint32, router.Slots),
	}
	for slot := range v.Slots {
		v.Slots[slot] = 1 + uint32(slot)*v.Shards/router.Slots
	}
	for _, id := range nodes {
		v.Nodes[id] = &state.NodeInfo{Up: true, Incarnation: 1}
	}
	setLevels(v, levels)
	return v
}

func setLevels(v *state.ControlView, levels uint32) {
	put := command.PutTenant{Tenant: command.Tenant{RouteKeyLevels: levels}, Force: true}
	v.Roster, _ = v.Roster.PutTenant(&put, func(string, []byte, []byte) {})
}

type world struct {
	ctx    context.Context
	wg     sync.WaitGroup
	ids    []string
	nodes  map[string]*modelNode
	shards []*modelShard
	met    *Metrics
	fences atomic.Int64

	mu      sync.Mutex
	rng     *rand.Rand
	view    *state.ControlView
	version uint32                       // of the slot map
	expiry  map[string]time.Time         // of the routing leases, as the control leader counts
	floors  map[string]map[uint32]uint64 // by node and shard
}

func newWorld(ctx context.Context, seed uint64) *world {
	w := &world{
		ctx: ctx, nodes: map[string]*modelNode{}, met: NewMetrics(nil), rng: rand.New(rand.NewPCG(seed, 1)), version: 1,
		expiry: map[string]time.Time{}, floors: map[string]map[uint32]uint64{},
	}
	for i := range modelNodes {
		w.ids = append(w.ids, fmt.Sprint("n", i))
	}
	w.view = viewOf(2, map[uint32][]string{1: w.ids[0:3], 2: w.ids[1:4], 3: w.ids[2:5]}, w.ids...)
	for _, id := range w.ids {
		w.nodes[id], w.floors[id] = newModelNode(w, id), map[uint32]uint64{}
	}
	for id := range uint32(modelShards) {
		s := &modelShard{w: w, id: id + 1, index: 1, routes: map[string]router.RouteChange{}}
		s.elect()
		w.shards = append(w.shards, s)
		w.every(100*time.Millisecond, s.duties)
	}
	for _, n := range w.nodes {
		w.every(modelLease/3, n.renew)
		w.every(200*time.Millisecond, n.follow)
	}
	return w
}

func (w *world) intn(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rng.IntN(n)
}

// pause sleeps for a random time below most, and reports whether the world still runs.
func (w *world) pause(most time.Duration) bool {
	return local.Sleep(w.ctx, 1+time.Duration(w.intn(int(most)))) == nil
}

func (w *world) every(most time.Duration, fn func()) {
	w.wg.Go(func() {
		for w.pause(most) {
			fn()
		}
	})
}

func (w *world) current() (*state.ControlView, uint32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.view, w.version
}

// change commits a change in the control group. Leaders and nodes learn of it at different times.
func (w *world) change(edit func(v *state.ControlView)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	v := *w.view
	v.Placement, v.Slots = maps.Clone(v.Placement), slices.Clone(v.Slots)
	edit(&v)
	w.view = &v
}

// modelShard is a shard's state machine together with its current leader.
type modelShard struct {
	w  *world
	id uint32

	apply  sync.Mutex // orders the calls of Feed.Publish
	mu     sync.Mutex
	index  uint64
	routes map[string]router.RouteChange
	term   uint64
	feed   *route.Feed
}

func (s *modelShard) dump() (uint64, []router.RouteChange) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.index, slices.Collect(maps.Values(s.routes))
}

func (s *modelShard) leader() *route.Feed {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.feed
}

// elect replaces the leader. The frames of the old one stay in flight.
func (s *modelShard) elect() {
	s.apply.Lock()
	defer s.apply.Unlock()
	s.mu.Lock()
	old := s.feed
	s.term++
	s.feed = route.NewFeed(s.id, s.term, s.index, &modelLinks{w: s.w, last: map[string]chan struct{}{}}, s.dump, zap.NewNop())
	s.mu.Unlock()
	if old != nil {
		old.Close()
	}
}

// duties follows the view, repairs broken feeds, and fences the nodes whose routing lease has expired.
func (s *modelShard) duties() {
	w, feed, up := s.w, s.leader(), map[string]uint64{}
	for _, id := range w.ids {
		up[id] = 1
	}
	v, _ := w.current()
	feed.SetScopes(Scopes(v))
	feed.SetGateways(up, true)
	feed.RetryUnsynced()

	_, last := feed.Reached()
	late := feed.Lacking(last)
	w.mu.Lock()
	maps.DeleteFunc(late, func(id string, _ uint64) bool { return !time.Now().After(w.expiry[id]) })
	for id := range late {
		w.floors[id][s.id] = max(w.floors[id][s.id], last)
	}
	w.mu.Unlock()
	w.fences.Add(int64(len(late)))
	feed.Excuse(late, last)
}

// commit applies a route change, and returns when a SUBACK may be sent.
func (s *modelShard) commit(c router.RouteChange) bool {
	s.apply.Lock()
	s.mu.Lock()
	s.index++
	if s.routes[c.Filter] = c; !c.Durable {
		delete(s.routes, c.Filter)
	}
	index, feed := s.index, s.feed
	s.mu.Unlock()
	feed.Publish(index, []router.RouteChange{c})
	s.apply.Unlock()
	for s.leader().Wait(s.w.ctx, index) != nil {
		if s.w.ctx.Err() != nil {
			return false
		}
	}
	return true
}

// modelLinks carries the frames of one leader, in order for each node.
type modelLinks struct {
	w    *world
	mu   sync.Mutex
	last map[string]chan struct{} // closed when the last frame to a node has been handled
}

func (l *modelLinks) SendRoutes(node string, f route.Frame, done func(error)) {
	sent, handled := route.AppendFrame(nil, &f), make(chan struct{})
	l.mu.Lock()
	before := l.last[node]
	l.last[node] = handled
	l.mu.Unlock()
	l.w.wg.Go(func() {
		running := l.w.pause(4 * time.Millisecond)
		if before != nil {
			<-before
		}
		got, err := route.DecodeFrame(sent)
		if n := l.w.nodes[node]; !running || n.isolated.Load() {
			err = errCut
		} else if err == nil {
			err = n.table.Handle(&got)
		}
		close(handled)
		done(err)
	})
}

// modelNode is a node with a route table. It implements Node.
type modelNode struct {
	w       *world
	id      string
	table   *route.Table
	lease   *lease.Lease
	client  *Client
	seq     *publish.Sequencer
	plan    atomic.Pointer[Plan]
	version atomic.Uint32
	// An isolated node gets no routes and no lease, but still gets lookups. A hung node answers no lookup.
	isolated, hung atomic.Bool
}

func newModelNode(w *world, id string) *modelNode {
	n := &modelNode{w: w, id: id, table: route.NewTable(), lease: lease.New()}
	n.table.Begin(1)
	n.table.Expect(modelShards)
	n.lease.Extend(time.Now(), time.Hour)
	n.client, n.seq = NewClient(w.ctx, n, w.met), publish.NewSequencer(leased{n})
	n.follow()
	return n
}

func (n *modelNode) Plan() *Plan          { return n.plan.Load() }
func (n *modelNode) Map() uint32          { return n.version.Load() }
func (n *modelNode) Serves() bool         { return true }
func (n *modelNode) Limit() time.Duration { return time.Minute }
func (n *modelNode) Go(fn func())         { n.w.wg.Go(fn) }

func (n *modelNode) follow() {
	v, version := n.w.current()
	n.plan.Store(NewPlan(v, n.id))
	n.version.Store(version)
}

// renew gets a routing lease, which is valid only if the table has reached its floors.
func (n *modelNode) renew() {
	w, sent := n.w, time.Now()
	if !w.pause(4*time.Millisecond) || n.isolated.Load() {
		return
	}
	w.mu.Lock()
	w.expiry[n.id] = time.Now().Add(modelLease)
	floors := maps.Clone(w.floors[n.id])
	w.mu.Unlock()
	if w.pause(4*time.Millisecond) && n.table.Whole.Load() && n.table.Reaches(floors) {
		n.lease.ExtendRouting(sent, modelLease)
	}
}

func (n *modelNode) awaitLease(ctx context.Context) error {
	for read := time.Now(); !n.lease.RoutesFor(read); {
		if err := local.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// numbered is the number of a shard under a slot map. Each map renumbers all shards, so that a result for
// another map is always wrong.
func numbered(shard, version uint32) uint32 { return shard + 100*version }

func (n *modelNode) match(tenant string, topic []byte) (*router.Match, uint32, bool) {
	found, complete := n.table.Match(tenant, topic)
	m, version := new(router.Match), n.Map()
	for _, shard := range found.Durable {
		m.Durable = append(m.Durable, numbered(shard, version))
	}
	return m, version, complete
}

func (n *modelNode) Ask(ctx context.Context, node string, _ byte, body []byte) ([]byte, error) {
	w, to := n.w, n.w.nodes[node]
	if w.pause(2 * time.Millisecond); to.hung.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if err := to.awaitLease(ctx); err != nil {
		return nil, err
	}
	resp, err := Answer(&wire.Dec{B: body}, to.match, w.met)
	w.pause(30 * time.Millisecond) // a SUBACK can overtake the response
	return resp, err
}

// publish does what the gateway does. It calls routed with the match and the version of the slot map.
func (n *modelNode) publish(topic string, routed func(m *router.Match, version uint32), failed func(error)) {
	if err := n.awaitLease(n.w.ctx); err != nil {
		failed(err)
		return
	}
	s := newSender(n.client, topic, kind{}, func(found publish.Routes) bool {
		m, version, complete := n.match("", []byte(topic))
		if found != nil {
			m = found(m, version)
			complete = m != nil
		}
		if complete {
			routed(m, version)
		}
		return complete
	})
	if m, version, complete := n.match("", s.Topic); complete {
		if done, ok := n.seq.Bypass(&s.Message, func(session.Outcome) {}); ok {
			routed(m, version)
			done(session.Outcome{})
			return
		}
	}
	s.enqueue(n.seq, failed)
}
