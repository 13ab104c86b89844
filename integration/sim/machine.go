package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

// machine is one node: what survives its process is the disk and the name.
type machine struct {
	id   string
	host string // its name in the network
	dir  string
	disk *raftfsmtest.Disk
	// fsync is how long an fsync of its shared log usually takes.
	fsync time.Duration
	// doubted: its disk may not be what the others know of the node. shutOut: they have refused it.
	doubted, shutOut atomic.Bool
	right            *raftfsmtest.Disk // what it gets then; owned by the episode that began it
	downAt           atomic.Int64      // when it crashed last, in unix ns
	// skew is how far its wall clock is ahead, in nanoseconds.
	skew atomic.Int64

	// life is held by whoever starts the node, so that two episodes do not.
	life chan struct{}

	// Guarded by World.mu.
	gen   uint64 // counts crashes
	node  *cluster.Node
	dying chan struct{} // closed when the last process is gone
	place place
}

// mkdir makes a directory whose parents a crash cannot take away, as an installed system has it.
func mkdir(fs vfs.FS, dir string) error {
	if err := fs.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for {
		d, err := fs.OpenDir(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(d.Sync(), d.Close()); err != nil {
			return err
		}
		if parent := fs.PathDir(dir); parent != dir && dir != "" {
			dir = parent
			continue
		}
		return nil
	}
}

// config is what a node is started with: the defaults with the names of this world.
func (w *World) config(m *machine, gen uint64) cluster.Config {
	cfg := cluster.DefaultConfig()
	cfg.NodeID, cfg.DataDir = m.id, m.dir
	cfg.ClusterAddr, cfg.MQTTAddr, cfg.AdminAddr = m.host+":7400", m.host+":1883", "none"
	cfg.Join = []string{"peers:7400"}
	cfg.BootstrapExpect = w.opt.Nodes
	cfg.InsecureCluster = true
	cfg.Raft.Heartbeat = heartbeat
	cfg.Raft.SnapshotAfter = w.opt.SnapshotAfter
	cfg.Raft.MinSyncInterval = w.syncTime()
	cfg.Lease = cluster.LeaseConfig{Renew: leaseRenew, LostAfter: leaseLost}
	cfg.Membership.StableFor = stableFor
	cfg.Drain.LBDelay = 0
	cfg.Journal.Enabled = false // it writes to the real disk, not to the simulated one
	cfg.Settings.Shards, cfg.Settings.ClientEvents = w.opt.Shards, w.opt.ClientEvents
	cfg.Settings.SharePartitions = max(1, w.opt.Partitions)
	cfg.Settings.Replicas = w.opt.Replicas
	cfg.Settings.ShareReturn = cmp.Or(w.opt.mix.shareReturn, cfg.Settings.ShareReturn)
	cfg.Registerer = prometheus.NewRegistry()
	cfg.Network = w.Hub.Node(m.host)
	cfg.Clock = func() time.Time { return time.Now().Add(time.Duration(m.skew.Load())) }
	cfg.FS = m.disk.FS()
	cfg.Stable = func(dir string, group uint32) (raftfsm.StableLog, error) {
		if !w.alive(m, gen) {
			return nil, errDead // the disk is another one now
		}
		if err := w.votes.goWith(dir, m, group); err != nil {
			return nil, err
		}
		st, err := m.disk.Stable(dir, group)
		if err != nil {
			return nil, err
		}
		if !w.alive(m, gen) { // since then
			return nil, errDead
		}
		return w.votes.stable(st, m, group, func() bool { return w.alive(m, gen) }), nil
	}
	cfg.Logger = w.opt.Log.WithOptions(zap.WrapCore(w.lead.core))
	cfg.Fatal = func(err error) {
		switch {
		case !w.alive(m, gen), w.removed(m, err):
		case m.refused(err):
			w.wg.Add(1)
			go func() { defer w.wg.Done(); w.Crash(false, 0, m) }() // the process ends
		default:
			w.nodeLost.Store(true)
			w.Failf("I23: %s stopped at once: %v", m.id, err)
		}
	}
	if w.opt.mix.aclFile {
		w.useACLFile(&cfg)
	}
	if w.opt.mix.operated() {
		w.configureKnobs(&cfg)
	}
	if w.opt.Configure != nil {
		w.opt.Configure(&cfg)
	}
	return cfg
}

// syncTime draws how long the shared log of a node gathers before it syncs. A crash finds data unsynced during
// that time, also on a disk whose fsyncs take none.
func (w *World) syncTime() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.opt.Sync > 0 {
		return w.opt.Sync
	}
	return fsyncTime + time.Duration(w.rng.Int64N(int64(4*time.Millisecond)))
}

// Start starts a node that is not running.
func (w *World) Start(m *machine) {
	m.life <- struct{}{}
	defer func() { <-m.life }()
	w.mu.Lock()
	up, dying, gen, out := m.node != nil, m.dying, m.gen, m.place == spare || m.place == gone
	w.mu.Unlock()
	if up || out {
		return
	}
	if dying != nil {
		<-dying
	}
	w.fault("start "+m.id, m.id)
	w.Hub.PowerOn(m.host)
	n, err := cluster.Start(context.Background(), w.config(m, gen))
	w.mu.Lock()
	crashed := m.gen != gen || errors.Is(err, transporttest.ErrDead) // Crash cuts the network before it counts
	if !crashed && err == nil {
		m.node = n
	}
	w.mu.Unlock()
	switch {
	case crashed && n != nil:
		n.Kill()
	case !crashed && err != nil && !w.removed(m, err) && !m.refused(err):
		w.Failf("I24: %s does not start: %v", m.id, err)
	}
}

var errDead = errors.New("this process is dead")

// alive tells whether the process that was started after that many crashes still is.
func (w *World) alive(m *machine, gen uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return m.gen == gen
}

// Crash ends nodes at one moment: first the network, so that nothing that they learn later gets out, then the
// disk, which keeps what was synced and unsynced percent of the rest; then their goroutines. With power the
// others see silence, without it a reset. It does not wait.
func (w *World) Crash(power bool, unsynced int, ms ...*machine) {
	names := make([]string, len(ms))
	for i, m := range ms {
		names[i] = m.id
		if power {
			w.Hub.PowerOff(m.host)
		} else {
			w.Hub.Kill(m.host)
		}
	}
	for _, m := range ms {
		w.mu.Lock()
		n := m.node
		m.node = nil
		m.gen++
		seed := w.rng.Uint64()
		gone := make(chan struct{})
		if n != nil {
			m.dying = gone
		}
		w.mu.Unlock()
		m.downAt.Store(time.Now().UnixNano())
		m.disk.Crash(unsynced, rand.New(rand.NewPCG(seed, 1)))
		if n == nil {
			continue
		}
		w.wg.Add(1)
		go func() {
			defer w.wg.Done()
			defer close(gone)
			n.Kill()
		}()
	}
	what := "crash"
	if len(ms) == 1 && strings.HasSuffix(ms[0].host, "-copy") {
		what = "kill the copy of" // after a "crash", the checker takes the original's connections for dead
	}
	w.fault(fmt.Sprintf("%s %s power=%v unsynced=%d%%", what, strings.Join(names, " "), power, unsynced), names...)
}

// Stop ends a node politely, as SIGTERM does.
func (w *World) Stop(m *machine) {
	w.mu.Lock()
	n := m.node
	m.node = nil
	w.mu.Unlock()
	if n == nil {
		return
	}
	w.fault("stop "+m.id, m.id)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := n.Stop(ctx); err != nil {
		w.Failf("stop %s: %v", m.id, err)
	}
}

// running returns the node of a machine, nil while it is down.
func (w *World) running(m *machine) *cluster.Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return m.node
}
