package group

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Replica is this node's replica of one shard.
type Replica struct {
	ID       uint32
	Group    *raftfsm.Group
	State    *state.Shard
	clock    *clock
	messages *messageClock
	// installing is set while a new replica catches up and has no vote yet.
	installing atomic.Bool

	child  bool          // the group was created for a split
	cut    chan struct{} // capacity 1: the machine has stopped being a copy
	tenure atomic.Pointer[Tenure]
}

// ReopenShards opens the replicas that this node had before its restart, while the control group elects a
// leader.
func (gs *Set) ReopenShards() error {
	if gs.ident.Shards == 0 {
		return nil
	}
	gs.rememberLevel(gs.View())
	v := &state.ControlView{Shards: gs.ident.Shards, Settings: gs.ident.Settings}
	var ids []uint32
	for _, id := range gs.host.Groups() {
		if id != 0 && id <= max(gs.ident.Shards, gs.ident.Groups) {
			ids = append(ids, id)
		}
	}
	if err := gs.openAll(ids, v); err != nil {
		return err
	}
	return gs.closeUnbootstrapped()
}

// closeUnbootstrapped closes the replicas that have no log and have seen no election, so that OpenShards opens
// them again with their first members. A crash may have interrupted their bootstrap. An empty replica does not
// vote, so a group in which that happened to a majority would never elect a leader.
func (gs *Set) closeUnbootstrapped() error {
	for _, r := range gs.Replicas() {
		if st := r.Group.Status(); st.LastIndex > 0 || st.Term > 1 {
			continue
		}
		gs.replicas[r.ID].Store(nil)
		if err := r.Group.Close(); err != nil {
			return err
		}
	}
	return nil
}

// openAll opens replicas side by side: each reads its log and loads its machine, which keeps a core busy.
func (gs *Set) openAll(ids []uint32, v *state.ControlView) error {
	errs := make([]error, len(ids))
	slots := make(chan struct{}, runtime.GOMAXPROCS(0))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Add(1)
		slots <- struct{}{}
		go func() {
			defer wg.Done()
			errs[i] = gs.openShard(id, v)
			<-slots
		}()
	}
	wg.Wait()
	return errors.Join(errs...)
}

// rememberShards writes down what ReopenShards needs, before a replica is opened. A replica that the next start
// did not open would look like one that a rolled-back disk has lost.
func (gs *Set) rememberShards(v *state.ControlView) error {
	first, last := v.BootstrapShards(), max(v.Shards, v.Pending())
	if gs.ident.Shards == first && max(first, gs.ident.Groups) >= last {
		return nil
	}
	gs.ident.Shards, gs.ident.Settings = first, v.Settings
	if last > first {
		gs.ident.Groups = last
	}
	return gs.ident.Save(gs.Cfg.DataDir)
}

// OpenShards opens the replicas that the control group has placed here.
func (gs *Set) OpenShards(v *state.ControlView) {
	gs.rememberLevel(v)
	if err := gs.rememberShards(v); err != nil {
		gs.Fail(err)
		return
	}
	var ids []uint32
	for id := uint32(1); id <= max(v.Shards, v.Pending()); id++ {
		// Read Replica before dropping, because dropReplicas writes them in the opposite order. A later call
		// opens a replica that is being dropped now.
		if slices.Contains(v.Placement[id], gs.NodeID) && gs.Replica(id) == nil && !gs.dropping[id].Load() {
			ids = append(ids, id)
		}
	}
	if err := gs.openAll(ids, v); err != nil && gs.Ctx.Err() == nil {
		gs.Fail(err)
	}
}

func (gs *Set) openShard(id uint32, v *state.ControlView) error {
	var members []raftfsm.Member // a later replica waits until the leader adds it
	for _, node := range v.Placement[id] {
		if v.Founding[id] {
			members = append(members, raftfsm.Member{ID: node, Voter: true})
		}
	}
	witness, _ := gs.gateway.(state.Witness)
	mach := state.NewShard(id, state.Options{
		Settings: setting.Formed(v), Meter: newApplyMeter(gs.applyDuration), Witness: witness, SweepTimer: sweepTimer,
		CacheLimit: gs.Memory.MessageCache, AdmitRead: gs.Memory.AdmitRead,
	})
	r := &Replica{ID: id, State: mach, child: id > v.BootstrapShards(), cut: make(chan struct{}, 1)}
	r.messages = &messageClock{gs: gs, r: r}
	r.clock = &clock{wall: gs.Now, maxGap: max(minOutage, gs.Cfg.Raft.Heartbeat)}
	opened := make(chan struct{})
	g, err := gs.host.OpenGroup(raftfsm.GroupConfig{
		ID: id, Machine: &shardMachine{Shard: mach, gs: gs, id: id, clock: r.clock, messages: r.messages, cut: r.cut},
		Layer: gs.port.GroupLayer(id), Bootstrap: members, BootstrapSites: setting.ChildSites(v, id),
		Heartbeat: gs.Cfg.Raft.Heartbeat, Alone: gs.alone(), SnapshotBytes: gs.Cfg.Raft.SnapshotAfter,
		OnLeader: func(leading bool, term uint64) {
			<-opened
			gs.onLeader(r, leading, term)
		},
		OnTerm:     func() { gs.resendLane(id) },
		ReplayCost: replayCost, SiteOf: gs.shardSite, Promotions: gs.shardPromotions, Preferred: gs.preferredLeader,
	})
	r.Group = g
	close(opened)
	if err != nil {
		return err
	}
	r.installing.Store(!r.votes(gs.NodeID))
	gs.replicas[id].Store(r)
	gs.startClocks.Do(func() {
		gs.Go(gs.runClocks)
		gs.Go(gs.runMessageClocks)
	})
	if r.installing.Load() {
		gs.Go(func() { gs.awaitVote(r) })
	}
	return nil
}

// votes reports whether node is a voter, as far as this replica knows. A replica gets its vote when it has
// caught up.
func (r *Replica) votes(node string) bool {
	return slices.Contains(r.Group.Members(), raftfsm.Member{ID: node, Voter: true})
}

// installedEvery is how often a new replica is asked whether it has its vote.
const installedEvery = 100 * time.Millisecond

// awaitVote lets a new replica serve once it has caught up.
func (gs *Set) awaitVote(r *Replica) {
	for !r.votes(gs.NodeID) {
		if local.Sleep(gs.Ctx, installedEvery) != nil || gs.Replica(r.ID) != r {
			return
		}
	}
	r.installing.Store(false)
	gs.gateway.Resume(r.ID, r.State) // the sessions have not heard of the entries applied so far
}

// ServingReplica returns this node's replica of a shard if clients can be served from it, or nil. Installing
// a replica may take minutes. Callers ask the shard's leader during that time.
func (gs *Set) ServingReplica(shard uint32) *Replica {
	if r := gs.Replica(shard); r != nil && !r.installing.Load() {
		return r
	}
	return nil
}

// ServesAll reports whether this node has a serving replica of every shard.
func (gs *Set) ServesAll() bool {
	return !slices.ContainsFunc(gs.Lanes(), func(l *lane.Lane) bool { return gs.ServingReplica(l.Shard) == nil })
}

// alone reports whether this node formed its cluster by itself. Such a node waits for no vote until another
// node joins.
func (gs *Set) alone() bool { return len(gs.ident.Agreed.Members) == 1 }

// Replica returns this node's replica of a shard, or nil.
func (gs *Set) Replica(shard uint32) *Replica {
	if shard > local.MaxShards {
		return nil
	}
	return gs.replicas[shard].Load()
}

// Replicas returns this node's replicas of shards, ordered by shard.
func (gs *Set) Replicas() []*Replica {
	var out []*Replica
	for i := range gs.replicas {
		if r := gs.replicas[i].Load(); r != nil {
			out = append(out, r)
		}
	}
	return out
}

// Retained reads a page of retained messages from this replica, which may lag behind the leader.
func (r *Replica) Retained(q state.RetainedQuery) (state.RetainedPage, error) {
	page, err := r.State.Retained(q)
	now, known := r.MessageNow()
	if !known && slices.ContainsFunc(page.Items, func(m state.RetainedInfo) bool { return m.ExpiresAt != 0 }) {
		return state.RetainedPage{}, state.ErrNotServing // Set.Read tries again
	}
	page.Now = now
	return page, err
}

// Group is this node's replica of any group, nil if it has none.
func (gs *Set) Group(id uint32) *raftfsm.Group {
	if id == 0 {
		return gs.control.Load()
	}
	if r := gs.Replica(id); r != nil {
		return r.Group
	}
	return nil
}

// Now returns the time of the replica's group, in unix ms.
func (r *Replica) Now() int64 { return r.clock.now() }
