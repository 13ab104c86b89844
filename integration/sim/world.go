package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/integration/internal/streamload"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

// Timing of the simulated cluster. The ratios are those of the defaults; fake time makes shorter ones cheap,
// and the seconds of a run then hold more elections.
const (
	heartbeat  = 200 * time.Millisecond
	leaseRenew = 500 * time.Millisecond
	leaseLost  = 2 * time.Second
	stableFor  = 2 * time.Second
	linkDelay  = 200 * time.Microsecond
	fsyncTime  = 500 * time.Microsecond
	// readyLimit bounds every wait for a healed cluster, drainLimit the drain.
	readyLimit = 60 * time.Second
	drainLimit = 60 * time.Second
)

// Options describe a world.
type Options struct {
	Seed   uint64
	Nodes  int // default 3
	Spares int // nodes beside them, which are not members at first: fewer, or no cluster forms among so many addresses
	Shards int // default 2
	// Replicas is the number of voters of each shard; default 3.
	Replicas int
	// GrowTo is the number of shards up to which operators split; default: they do not.
	GrowTo int
	// LargePayloads adds a publisher whose payloads travel in parts.
	LargePayloads bool
	// CrashVoters is how many of 100 votes end in a crash of the voter right after.
	CrashVoters int
	// Disks lets disks be set back, and copies be started beside their originals.
	Disks bool
	// ClientEvents turns mqtt.client_events on, and lets Run check the events.
	ClientEvents bool
	// Partitions is the setting share.partitions; default 1.
	Partitions int
	// RouteKeys partitions the routes, and keeps changing their key. It takes more nodes than replicas.
	RouteKeys bool
	// Sync is how long a shared log gathers before it syncs; default: drawn for each start.
	Sync time.Duration
	// Fsync is how long an fsync of a shared log takes; default: no time.
	Fsync time.Duration
	// UnevenDisks gives each node a disk of its own speed instead, whose fsyncs vary.
	UnevenDisks bool
	// SnapshotAfter is how many bytes of log a snapshot follows; default 256 KiB.
	SnapshotAfter int64
	// Configure, if set, changes the configuration of a node before each start, for example to add listeners.
	Configure func(cfg *cluster.Config)
	// Dial, if set, connects a client of the workload on a host to a node. The default is TCP.
	Dial func(ctx context.Context, host, node string) (net.Conn, error)
	// Dir takes the few small files that are on the real disk (node.json).
	Dir string
	// Progress follows the history's time, for a watchdog outside the bubble; nil: nobody looks.
	Progress *atomic.Int64
	// Log gets what the nodes log from Info on, nil: nothing.
	Log *zap.Logger

	// onFailure, if it is set, is called at once with each failure that Verdict will report from Failf.
	onFailure func(text string)

	// mix varies the faults and the clients of Run.
	mix mix
}

// World is a cluster on a network and disks in memory. It must be made and used inside a bubble of
// testing/synctest.
type World struct {
	tb     testing.TB
	opt    Options
	Hub    *transporttest.Hub
	rec    *checker.Recorder
	hist   *clock
	lead   *leaders
	votes  *votes
	splits *splits
	// streams is nil unless the run has that workload.
	streams *streamload.Load
	// streamsTenantID is the tenant of that workload. It is set before any client starts.
	streamsTenantID string
	// lastFault is when the last fault began or ended, by hist; 0: none has.
	lastFault atomic.Int64
	unhealed  atomic.Bool  // the history has a fault that is not over
	refusals  atomic.Int64 // disks that the others have refused
	nodeLost  atomic.Bool  // a node has failed for good, so it is pointless to wait long for the cluster
	forming   atomic.Bool  // the nodes start for the first time, which is no fault
	skewed    atomic.Bool  // a wall clock was wrong from the start
	stepped   atomic.Bool  // a fault has set a wall clock
	usedLogs  atomic.Bool  // a broadcast log was seen to have entries
	// confirmed has the settings and routes with which the operator of an operated run has had success.
	confirmed sync.Map

	nodes []*machine
	// lanes has a place for each episode of faults that may run beside another.
	lanes chan struct{}
	wg    sync.WaitGroup // kills under way, clients, faults

	mu       sync.Mutex
	rng      *rand.Rand    // of the faults; guarded by mu
	failures []string      // guarded by mu
	active   int           // guarded by mu: episodes in progress
	cuts     map[link]int  // guarded by mu: the number of episodes that hold each link down
	warning  chan struct{} // guarded by mu: closed and replaced shortly before each episode
}

// NewWorld prepares the nodes n1, n2, ...; none is started.
func NewWorld(tb testing.TB, opt Options) *World {
	if opt.Nodes == 0 {
		opt.Nodes = 3
	}
	if opt.Shards == 0 {
		opt.Shards = 2
	}
	if opt.Replicas == 0 {
		opt.Replicas = 3
	}
	if opt.SnapshotAfter == 0 {
		opt.SnapshotAfter = 256 << 10
	}
	if opt.Log == nil {
		opt.Log = zap.NewNop()
	}
	if opt.Progress == nil {
		opt.Progress = new(atomic.Int64)
	}
	w := &World{
		tb: tb, opt: opt, Hub: transporttest.NewHub(), rec: checker.NewRecorder(), hist: &clock{start: time.Now(), shown: opt.Progress},
		rng: rand.New(rand.NewPCG(opt.Seed, 0x51)), lanes: make(chan struct{}, 2),
		cuts: map[link]int{}, warning: make(chan struct{}),
	}
	w.lead, w.votes, w.splits = newLeaders(w), newVotes(w), newSplits(w)
	var ids []string
	for i := range opt.Nodes + opt.Spares {
		id := fmt.Sprintf("n%d", i+1)
		ids = append(ids, id)
		m := &machine{id: id, host: id, dir: filepath.Join(opt.Dir, id), disk: raftfsmtest.NewDisk(), life: make(chan struct{}, 1), place: member}
		if i >= opt.Nodes {
			m.place = spare
		}
		m.fsync = opt.Fsync
		if opt.UnevenDisks {
			m.fsync = drawFsync(w.rng)
		}
		w.usualDisk(m)
		if err := mkdir(m.disk.FS(), opt.Dir); err != nil {
			w.Failf("prepare the disk of %s: %v", id, err)
		}
		w.nodes = append(w.nodes, m)
	}
	w.Hub.SetName("peers", ids...) // one name for all, as in Kubernetes
	w.skewOne(rand.New(rand.NewPCG(opt.Seed, 0x52)))
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			w.Hub.SetDelay(a.id, b.id, linkDelay, linkDelay)
		}
	}
	return w
}

// Failf notes a violation; the run goes on, so that its history is whole.
func (w *World) Failf(format string, args ...any) {
	if w.opt.onFailure != nil {
		w.opt.onFailure(fmt.Sprintf(format, args...))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.failures) < 20 {
		w.failures = append(w.failures, fmt.Sprintf("at %v: ", time.Since(w.hist.start))+fmt.Sprintf(format, args...))
	}
}

// fault records a fault of these nodes, or of any node if it names none. The fault lasts until the history
// says that all faults are over.
func (w *World) fault(what string, nodes ...string) {
	if w.forming.Load() {
		return
	}
	w.opt.Log.Info("FAULT "+what, zap.Duration("at", time.Since(w.hist.start)))
	at := w.hist.now()
	w.lastFault.Store(at)
	w.unhealed.Store(true)
	wrong := w.skewed.Load() || w.stepped.Load()
	w.rec.Add(checker.Event{Kind: checker.Fault, T: at, Err: what, Node: strings.Join(nodes, ","), WrongClock: wrong})
}

// allHealed records that all faults are over, if there were any.
func (w *World) allHealed() {
	if w.unhealed.Swap(false) {
		at := w.hist.now()
		w.lastFault.Store(at)
		w.rec.Add(checker.Event{Kind: checker.Fault, T: at, Err: "all faults are over", Healed: true})
	}
}

// during runs an episode, which undoes its own faults.
func (w *World) during(episode func()) {
	w.mu.Lock()
	w.active++
	w.mu.Unlock()
	episode()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.active--; w.active == 0 {
		w.allHealed()
	}
}

// healed describes the return of all links.
const healed = "heal"

// faultSince tells whether there has been a fault since then.
func (w *World) faultSince(t int64) bool {
	at := w.lastFault.Load()
	return w.unhealed.Load() || at != 0 && at > t
}

// form starts all nodes and waits until they serve.
func (w *World) form() error {
	w.forming.Store(true)
	for _, m := range w.members() {
		w.Start(m)
	}
	w.forming.Store(false)
	if err := w.WaitReady(); err != nil {
		return err
	}
	if w.opt.mix.reportOnly {
		w.disableRemedies()
	}
	if n := w.opt.mix.broadcastThreshold; n != 0 {
		w.changeSetting("inbox.broadcast_threshold", fmt.Sprint(n))
	}
	return w.until(readyLimit, w.shardsAtLevel)
}

// disableRemedies keeps unfit nodes in service. The guarantees must hold without the remedies too.
func (w *World) disableRemedies() { w.changeSetting("failover.auto", "false") }

// changeSetting tries until a cluster setting is changed.
func (w *World) changeSetting(name, value string) {
	err := w.until(readyLimit, func() error {
		nodes := w.runningNodes()
		if len(nodes) == 0 {
			return errDead
		}
		_, err := nodes[0].ChangeSettings(nodes[0].Ctx, map[string]string{name: value}, false)
		return err
	})
	if err != nil {
		w.Failf("set %s: %v", name, err)
	}
}

// shardsAtLevel returns an error until the shards have the cluster's feature level. Their ledgers begin then.
func (w *World) shardsAtLevel() error {
	for _, n := range w.runningNodes() {
		for _, r := range n.Groups.Replicas() {
			if !r.State.Settings().Guarantees {
				return fmt.Errorf("%s: shard %d does not have the cluster's settings", n.ID(), r.ID)
			}
		}
	}
	return nil
}

// WaitReady waits until every node says that it is ready.
func (w *World) WaitReady() error {
	return w.until(readyLimit, w.ready)
}

// ready says which member is not.
func (w *World) ready() error {
	for _, m := range w.members() {
		if err := w.missing(m); err != nil {
			return err
		}
	}
	return nil
}

// missing says why a node does not serve.
func (w *World) missing(m *machine) error {
	n := w.running(m)
	if n == nil {
		return fmt.Errorf("%s is down", m.id)
	}
	for _, c := range n.ReadyChecks() {
		if !c.OK {
			return fmt.Errorf("%s: %s: %s", m.id, c.Name, c.Detail)
		}
	}
	return nil
}

// until polls until lack returns nil.
func (w *World) until(limit time.Duration, lack func() error) error {
	if w.nodeLost.Load() {
		limit = min(limit, 2*quietFor)
	}
	end := time.Now().Add(limit)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		err := lack()
		if err == nil {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("not within %v: %w", limit, err)
		}
		<-tick.C
	}
}

// Equal waits until all replicas have applied the same index of every group, and compares their digests
// (I20).
func (w *World) Equal() error {
	return w.until(readyLimit, func() error {
		at, replicas := map[uint32]view.Group{}, map[uint32]int{}
		shards := w.shards()
		for _, m := range w.members() {
			n := w.running(m)
			if n == nil {
				return fmt.Errorf("%s is down", m.id)
			}
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			groups := n.Status(ctx).Groups
			cancel()
			if len(groups) != shards+1 {
				return fmt.Errorf("%s knows %d groups", m.id, len(groups))
			}
			for _, g := range groups {
				if !g.Local && len(w.nodes) > w.opt.Replicas {
					continue
				}
				replicas[g.ID]++
				first, seen := at[g.ID]
				switch {
				case !g.Local || g.Digest == "":
					return fmt.Errorf("%s has no digest of group %d", m.id, g.ID)
				case !seen:
					at[g.ID] = g
				case g.DigestIndex != first.DigestIndex:
					return fmt.Errorf("group %d: %s has applied %d, another node %d", g.ID, m.id, g.DigestIndex, first.DigestIndex)
				case g.Digest != first.Digest:
					w.Failf("I20: group %d at index %d: %s has digest %s, another node %s", g.ID, g.DigestIndex, m.id, g.Digest, first.Digest)
				}
			}
		}
		for g := range uint32(shards + 1) {
			if replicas[g] < w.opt.Replicas {
				return fmt.Errorf("group %d has %d replicas", g, replicas[g])
			}
		}
		return nil
	})
}

// Close ends the nodes, politely or not, and waits for all goroutines of the world. The end of the bubble
// proves that the nodes have none left.
func (w *World) Close(polite bool) {
	for _, m := range w.nodes {
		w.mu.Lock()
		n := m.node
		m.node = nil
		if !polite {
			m.gen++
		}
		w.mu.Unlock()
		if n == nil {
			continue
		}
		w.wg.Add(1)
		go func() {
			defer w.wg.Done()
			if polite {
				ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
				defer cancel()
				if err := n.Stop(ctx); err != nil {
					w.Failf("stop %s: %v", m.id, err)
				}
				return
			}
			n.Kill()
		}()
	}
	w.wg.Wait()
	// A connection may just be closed by the goroutine of a context, which nobody waits for.
	synctest.Wait()
	for _, m := range w.nodes {
		if left := w.Hub.Conns(m.id); left != 0 {
			w.Failf("%s left %d connections open", m.id, left)
		}
	}
}

// Verdict is the error of the run: what was noted, and what the checker finds in the history.
func (w *World) Verdict() (*checker.Report, error) {
	r, err := checker.Check(w.rec.Events())
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	var errs []error
	for _, f := range w.failures {
		errs = append(errs, errors.New(f))
	}
	for _, v := range r.Violations {
		errs = append(errs, errors.New(v.String()))
	}
	// The rule allows a QoS 1 duplicate after a failover. Lanes and forwards promise more: what is sent again
	// is applied once.
	if n := r.Rerouted; n > 0 {
		errs = append(errs, fmt.Errorf("I3: %d messages came twice to one session or share, and no client had sent them again", n))
	}
	if len(r.Undrained) > 0 {
		errs = append(errs, fmt.Errorf("not drained: %v", r.Undrained))
	}
	return r, errors.Join(errs...)
}
