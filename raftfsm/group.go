package raftfsm

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// Group is one replica of one Raft group.
type Group struct {
	h   *Host
	cfg GroupConfig
	lg  *zap.Logger

	r       atomic.Pointer[raft.Raft]
	conf    *raft.Config
	swap    chan struct{} // capacity 1: held by who replaces or ends raft
	layer   *gatedLayer
	trans   *serialTransport
	log     *store.Log
	stable  *store.Votes
	tail    *store.Tail
	snaps   *store.Snapshots
	members *membership
	peers   *peers
	metrics groupMetrics
	noNudge atomic.Bool // a test measures without
	polling atomic.Bool // replaceLeader runs

	voteFloor logPosition   // the replica does not vote while its log ends before this
	earlyTerm atomic.Uint64 // the term of this replica's last early election, set before Raft has stored it
	heirTerm  atomic.Uint64 // the term for which a leader has last transferred its leadership to this replica

	resignedTerm atomic.Uint64 // the last term whose leadership was given up because of a stalled disk
	resigned     chan struct{} // capacity 1: resignedTerm has changed

	replay        replayDebt  // owned by raft's FSM goroutine
	checkpointDue atomic.Bool // a restart of the node would replay too much
	checkpointing atomic.Bool // the current snapshot is a checkpoint
	snapshotDue   atomic.Bool // so many entries were applied that a snapshot is due
	// checkpointWanted stays set until a checkpoint has succeeded. See GroupConfig.WantsCheckpoint.
	checkpointWanted atomic.Bool

	unverifiedBefore atomic.Uint64 // the entries before this index have not been read since the start; 0 = none
	verifyPath       string

	waiting atomic.Pointer[commitSample] // see sampleWait

	proposals *proposals
	applied   appliedIndex
	events    leaderEvents
	leadTerm  atomic.Uint64 // term of a ready leadership; 0 = none

	notify      chan bool
	grown       chan struct{} // capacity 1: entries were applied
	snapshotCh  chan snapshotRequest
	ending      chan struct{} // closed when raft is about to end
	stop        chan struct{} // closed once raft has ended
	stopTelling chan struct{} // closed last
	wg          sync.WaitGroup
	telling     sync.WaitGroup
	dead        atomic.Bool
	closing     atomic.Bool
	closeOnce   once
	closeErr    error

	reloading sync.Mutex // held while raft's configuration is changed

	metaMu sync.Mutex
	meta   store.StateMeta
}

// ID returns the group's number.
func (g *Group) ID() uint32 { return g.cfg.ID }

// Propose appends entry to the group's log. done is called exactly once, from any goroutine and
// possibly before Propose returns, and must not block: with the machine's results and the entry's
// index once it is applied here, or with ErrNotLeader, ErrBusy, ErrTooLarge, ErrEmpty or ErrClosed
// (certainly not appended), or with ErrUnknownOutcome (it may or may not commit). Entries of calls
// that follow one another commit in that order. The group owns entry from the call on.
func (g *Group) Propose(entry []byte, done func(results any, index uint64, err error)) {
	err := ErrClosed
	if !g.isDead() {
		err = g.proposals.add(entry, done)
	}
	if err != nil {
		done(nil, 0, err)
	}
}

// WaitApplied returns once this replica has applied index.
func (g *Group) WaitApplied(ctx context.Context, index uint64) error {
	return g.applied.wait(ctx, index)
}

// Leader returns the leader's node id ("" if unknown) and the current term.
func (g *Group) Leader() (nodeID string, term uint64) {
	_, id := g.raft().LeaderWithID()
	term = g.raft().CurrentTerm()
	return g.leaderDespiteStall(string(id), term), term
}

// IsLeader says whether this replica leads and admits proposals.
func (g *Group) IsLeader() bool { return g.proposals.leads() }

// Status returns the group's figures.
func (g *Group) Status() Status {
	r := g.raft()
	first, last, bytes := g.log.Bounds()
	snap, _ := g.snaps.Current()
	leader, term := g.Leader()
	st := Status{
		Group: g.cfg.ID, Term: term, FirstIndex: first, LastIndex: max(last, snap),
		Commit: max(r.CommitIndex(), snap), Applied: g.applied.get(), SnapshotIndex: snap,
		LogBytes: bytes, SnapshotBytes: g.snaps.StreamBytes(), State: stateName(r.State()),
		Leader: leader, Members: g.Members(),
	}
	if g.leadTerm.Load() != 0 {
		st.Peers = g.peers.status(g.configuration().Servers, g.self(), st.LastIndex)
	}
	return st
}

func stateName(s raft.RaftState) string {
	switch s {
	case raft.Follower:
		return "follower"
	case raft.Candidate:
		return "candidate"
	case raft.Leader:
		return "leader"
	default:
		return "shutdown"
	}
}

// Close stops the replica in order: pending proposals get ErrUnknownOutcome, the machine writes back.
// It changes no membership and is idempotent. It must not be called from OnLeader or from done.
func (g *Group) Close() error {
	g.closeOnce.Do(func() { g.closeErr = g.end() })
	return g.closeErr
}

// Kill stops the replica as a crash would: no write back, no goodbye.
func (g *Group) Kill() {
	g.dead.Store(true)
	g.layer.Cut()
	g.trans.hangUp()
	_ = g.Close()
}

// end stops raft, then what depends on it. The connections go first, because raft's goroutines may
// wait on them for as long as an RPC may take.
func (g *Group) end() error {
	g.closing.Store(true)
	close(g.ending)
	g.proposals.close()
	g.swap <- struct{}{} // for good
	f := g.raft().Shutdown()
	err := g.trans.Close()
	err = errors.Join(err, f.Error())
	close(g.stop)
	g.peers.close()
	g.wg.Wait()
	_ = g.log.Sync() // a failure has stopped the node
	g.applied.close()
	g.clearReplayDebt()
	if !g.isDead() {
		err = errors.Join(err, g.settle())
	}
	close(g.stopTelling)
	g.telling.Wait()
	g.h.forget(g)
	return errors.Join(ignoreClosed(err), g.tail.Close(!g.isDead()), g.stable.Inner.Close())
}

// settle leaves little to replay: the machine is written back, and the mark is raised to the end of
// the log, which nothing truncates until the next start lowers it.
func (g *Group) settle() error {
	if err := g.cfg.Machine.WriteBack(); err != nil {
		return fmt.Errorf("write back group %d: %w", g.cfg.ID, err)
	}
	meta := g.stateMeta()
	meta.Index, meta.Machine = max(meta.Index, g.applied.get()), g.cfg.Machine.Applied()
	if err := g.saveMeta(meta); err != nil {
		return err
	}
	return g.stable.RaiseMark()
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

func (g *Group) isDead() bool   { return g.dead.Load() || g.h.fst.IsDead() }
func (g *Group) isClosed() bool { return g.closing.Load() }

func (g *Group) raft() *raft.Raft    { return g.r.Load() }
func (g *Group) self() raft.ServerID { return raft.ServerID(g.h.cfg.NodeID) }

func (g *Group) configuration() raft.Configuration {
	return g.raft().GetConfiguration().Configuration()
}

// termAt returns the term of an entry in the log.
func (g *Group) termAt(index uint64) (uint64, bool) {
	var e raft.Log
	if index == 0 || g.log.GetLog(index, &e) != nil {
		return 0, false
	}
	return e.Term, true
}

// marks are what the log may not lose: the fence holds deletions against them.
func (g *Group) fence() store.FenceMarks {
	m := store.FenceMarks{}
	m.Snapshot, _ = g.snaps.Current()
	m.Applied = m.Snapshot
	if r := g.raft(); r != nil {
		m.Applied = max(m.Applied, r.AppliedIndex(), r.CommitIndex())
	}
	return m
}

// boundary answers for the entry that the snapshot ends with. A leader's log must not answer so: it
// would replicate the stand-in.
func (g *Group) boundary(index uint64) (uint64, bool) {
	at, term := g.snaps.Current()
	r := g.raft()
	if r == nil || index != at || at < 2 || r.State() != raft.Follower {
		return 0, false
	}
	return term, true
}

func (g *Group) stateMeta() store.StateMeta {
	g.metaMu.Lock()
	defer g.metaMu.Unlock()
	return g.meta
}

func (g *Group) saveMeta(meta store.StateMeta) error {
	if g.isDead() {
		return ErrClosed
	}
	if err := g.h.state.SaveMeta(g.cfg.ID, meta); err != nil {
		return err
	}
	g.metaMu.Lock()
	defer g.metaMu.Unlock()
	g.meta = meta
	return nil
}

// spawn runs fn on a goroutine that Close waits for.
func (g *Group) spawn(fn func()) {
	g.wg.Add(1)
	go func() {
		defer g.wg.Done()
		fn()
	}()
}

func newNonce() (uint64, error) {
	var b [8]byte
	if _, err := rand.Read(b[:]); err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(b[:]), nil
}

// notifyBacklog lets raft go on while a leadership notice is handled.
const notifyBacklog = 16

// never stands for a raft timer that our own triggers replace.
const never = 24 * time.Hour

// once is like sync.Once, but later callers wait on a channel. Closing does I/O, and a goroutine that waited for a
// mutex meanwhile would stop the clock of testing/synctest.
type once struct {
	mu   sync.Mutex
	done chan struct{} // guarded by mu; nil until the first call
}

// Do calls f if it is the first call, and otherwise waits until that one has returned.
func (o *once) Do(f func()) {
	o.mu.Lock()
	first := o.done == nil
	if first {
		o.done = make(chan struct{})
	}
	done := o.done
	o.mu.Unlock()
	if !first {
		<-done
		return
	}
	defer close(done)
	f()
}
