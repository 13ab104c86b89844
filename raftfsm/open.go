package raftfsm

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// open brings a replica up: stores, checks, machine, raft, goroutines. On an error everything that was
// opened is closed.
func (g *Group) open() (err error) {
	dir, err := g.h.groupDir(g.cfg.ID)
	if err != nil {
		return err
	}
	stable, err := g.h.cfg.Stable(dir, g.cfg.ID)
	if err != nil {
		return fmt.Errorf("open votes: %w", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, stable.Close())
			if g.tail != nil {
				err = errors.Join(err, g.tail.Close(false))
			}
		}
	}()
	if err := g.openStores(dir, stable); err != nil {
		return err
	}
	if err := g.loadMachine(); err != nil {
		return err
	}
	return g.startRaft()
}

// openStores loads and checks log, votes, snapshot marker and state record.
func (g *Group) openStores(dir string, stable StableLog) error {
	h := g.h
	g.stable = &store.Votes{
		Group: g.cfg.ID, Inner: stable, Stop: h.fst, Watch: h.wd, Dead: g.isDead, MayVote: g.mayVote,
		Marks: func() uint64 { return g.fence().Applied },
	}
	var backend store.Backend = h.sharedLog(g.cfg.ID)
	if g.cfg.Control {
		backend = &store.ControlLog{Group: g.cfg.ID, Store: stable}
	}
	g.log = store.NewLog(g.cfg.ID, backend, h.cfg.LogCacheBytes, h.fst, h.wd)
	g.log.CacheLimit = h.logCacheBytes
	g.log.Dead, g.log.Fence, g.log.Boundary, g.log.Stored = g.isDead, g.fence, g.boundary, g.proposals.stored
	g.log.Observe = func(d time.Duration) { g.metrics.appended.Observe(d.Seconds()) }
	g.stable.Observe = func(d time.Duration) { h.fsynced("stable", d) }
	g.snaps = &store.Snapshots{
		Group: g.cfg.ID, Dir: dir, FS: h.fs, State: h.state, Log: g.log, Stop: h.fst, Dead: g.isDead,
		Generation: func() uint32 { return g.stateMeta().Generation },
	}
	var err error
	if g.tail, err = store.OpenTail(h.fs, dir, g.cfg.ID, h.fst, g.isDead); err != nil {
		return err
	}
	g.log.Tail, g.stable.Tail = g.tail, g.tail
	facts, err := g.stable.Load(h.cfg.NodeID)
	if err != nil {
		return err
	}
	if facts, err = resumeVotes(g.stable, h, facts); err != nil {
		return err
	}
	if g.voteFloor, err = h.voteFloor(g.cfg.ID); err != nil {
		return err
	}
	if err := g.snaps.Load(); err != nil {
		return err
	}
	if err := g.loadLog(dir); err != nil {
		return err
	}
	meta, found, err := h.state.LoadMeta(g.cfg.ID)
	if err != nil {
		return err
	}
	g.meta = meta
	if err := g.checkReplica(facts, meta, found); err != nil {
		return err
	}
	return g.dropSuperseded()
}

// loadMachine rebuilds the machine from the state database.
func (g *Group) loadMachine() error {
	if err := g.cfg.Machine.Load(g.h.state.Machine(g.cfg.ID, g.meta.Generation)); err != nil {
		return fmt.Errorf("load state machine: %w", err)
	}
	if err := g.checkMachine(g.meta); err != nil {
		return err
	}
	marker, _ := g.snaps.Current()
	g.applied.set(max(marker, g.cfg.Machine.Applied()))
	return nil
}

// startRaft bootstraps a new group and starts raft and the group's goroutines.
func (g *Group) startRaft() error {
	if m := g.snaps.Marker; m != nil {
		g.members.committed(m.ConfIndex, m.Conf)
	}
	lg := g.h.raftLg.With("group", g.cfg.ID)
	g.layer = newGatedLayer(g.cfg.Layer, g.h.cfg.NodeID, 2*g.cfg.Heartbeat, g.isDead)
	g.h.fst.Register(g.layer)
	streams := newGroupStreams(g.layer)
	g.trans = newSerialTransport(networkConfig(streams, rpcTimeout(g.cfg.Heartbeat), lg))
	g.trans.heard, g.trans.voted = g.received, g.heardVote
	g.trans.replicated, g.trans.whole = g.peers.replicated, g.log.Whole
	g.trans.replied, g.trans.hold, g.trans.carry, g.trans.answer = g.peers.replied, g.hold, g.peers.carry, g.peers.answerAhead
	g.trans.inTerm, g.trans.streams, g.trans.extend, g.trans.room = g.inTerm, streams, g.extend, g.awaitRoom
	g.trans.openInbox()
	if trunk := g.h.trunk.Load(); trunk != nil {
		g.trans.trunk = trunk.join(&trunkEnd{
			group: g.cfg.ID, inbox: g.trans.inbox, heard: g.received, dead: g.isDead, log: g.log,
			patience: rpcTimeout(g.cfg.Heartbeat), dial: 2 * g.cfg.Heartbeat,
			poll: g.answerPoll, streams: streams,
		})
		streams.trunk = g.trans.trunk
	}
	g.trans.beat, g.trans.peers = g.awaitBeat, g.peers
	g.log.Ahead, g.log.Async = g.peers.sendAhead, g.appendsAsync
	g.trans.log, g.stable.Log = g.log, g.log
	g.conf = raftConfig(g.h.cfg.NodeID, g.cfg, g.notify, lg)
	err := g.bootstrap(g.conf)
	if err == nil {
		err = g.newRaft()
	}
	if err != nil {
		if r := g.raft(); r != nil {
			_ = r.Shutdown().Error()
			_ = g.log.Sync()
		}
		g.h.fst.Unregister(g.layer)
		return errors.Join(fmt.Errorf("start raft: %w", err), ignoreClosed(g.trans.Close()))
	}
	g.spawn(streams.listen)
	g.spawn(func() { g.trans.forward(g.stop) })
	if g.cfg.Alone && g.mayVote() {
		g.electAlone()
	}
	g.spawn(g.resumeElections)
	g.spawn(g.watchLeadership)
	g.spawn(func() { g.proposals.feed(g.raft, g.stop) })
	g.spawn(g.compact)
	g.spawn(g.verifyOlder)
	g.telling.Add(1)
	go func() {
		defer g.telling.Done()
		g.tellLeadership()
	}()
	return nil
}

// newRaft starts raft on the group's stores.
func (g *Group) newRaft() error {
	log := store.WaitingLog{Log: g.log, Applied: g.applied.get, Most: int64(g.h.cfg.LogCacheBytes)}
	conf := *g.conf
	if g.belowVoteFloor() {
		conf.HeartbeatTimeout, conf.ElectionTimeout = never, never // until resumeElections
	}
	r, err := raft.NewRaft(&conf, durableFSM{&fsm{g: g}}, log, &freshVotes{StableStore: g.stable}, g.snaps, lastingTransport{g.trans})
	if err != nil {
		return err
	}
	g.r.Store(r)
	return g.h.fst.Err()
}

// electAlone lets a group whose only voter is this replica elect it at once: there is nobody whose
// leader's silence it would have to wait for.
func (g *Group) electAlone() {
	voters, self := 0, false
	for _, s := range g.configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters++
			self = self || s.ID == g.self()
		}
	}
	if self && voters == 1 {
		g.trans.timeoutNow()
	}
}

// bootstrap writes the initial membership into an empty replica. All initial voters write the same
// entry, so the one of a bootstrap that a crash cut short (a term, but no entry yet) is written too.
func (g *Group) bootstrap(conf *raft.Config) error {
	if len(g.cfg.Bootstrap) == 0 {
		return nil
	}
	_, last, _ := g.log.Bounds()
	if marker, _ := g.snaps.Current(); last > 0 || marker > 0 {
		return nil
	}
	if f, err := g.stable.Load(g.h.cfg.NodeID); err != nil || f.Term > 1 || f.HasVote {
		return err
	}
	var members raft.Configuration
	for _, m := range g.cfg.Bootstrap {
		s := raft.Server{ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.ID), Suffrage: raft.Nonvoter}
		if m.Voter {
			s.Suffrage = raft.Voter
		}
		if v, ok := g.cfg.BootstrapSites.Voter(m.ID); ok {
			s.Address = addressOf(v)
		}
		members.Servers = append(members.Servers, s)
	}
	err := raft.BootstrapCluster(conf, g.log, g.stable, g.snaps, g.trans, members)
	if errors.Is(err, raft.ErrCantBootstrap) {
		err = g.log.StoreLog(&raft.Log{
			Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members),
		})
	}
	return err
}

// rpcTimeout is how long a raft stream may make no progress. Dead peers are found by heartbeats, so
// it need not be short; it bounds how long a connection into a partition is held.
func rpcTimeout(heartbeat time.Duration) time.Duration { return 5 * heartbeat }

// maxAppendEntries bounds the entries that raft loads for one AppendEntries (see extend), and those of a
// leader's fsync.
const maxAppendEntries = 64

// raftConfig is the configuration of every group; a test holds its pins.
func raftConfig(self string, cfg GroupConfig, notify chan<- bool, lg hclog.Logger) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(self)
	c.HeartbeatTimeout, c.ElectionTimeout = cfg.Heartbeat, cfg.Heartbeat
	// A leader without a majority steps down before a follower may be elected, and its heartbeats
	// wait behind fsyncs (guard G1), so the lease is not much shorter than the timeout.
	c.LeaderLeaseTimeout = cfg.Heartbeat * 3 / 4
	// What an idle leader has to tell goes with the nudge and with its heartbeats (nudge.go): a
	// message of raft's own for the same, as often as heartbeats, was half of an idle cluster's CPU.
	c.CommitTimeout = cfg.Heartbeat
	c.MaxAppendEntries = maxAppendEntries
	c.BatchApplyCh = true
	c.ShutdownOnRemove = false
	// Snapshots are triggered by bytes (compact.go), never by raft's counts.
	c.SnapshotInterval, c.SnapshotThreshold = never, math.MaxUint64
	c.TrailingLogs = math.MaxUint32
	// The machine recovers from the state database.
	c.NoSnapshotRestoreOnStart = true
	c.PreVoteDisabled = false
	c.NoLegacyTelemetry = true
	c.NotifyCh = notify
	c.Logger = lg
	return c
}
