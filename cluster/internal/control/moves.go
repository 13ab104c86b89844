package control

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// This file gathers what the next step of the placement depends on, and commits the step. schedule.go chooses it.

const (
	// surveyEvery is how often the leaders are asked for unfinished replicas while a node is down and no move is due.
	surveyEvery = time.Second
	// surveyRequests bounds the concurrent requests of a survey.
	surveyRequests = 16
)

// placer returns a Placer that knows which nodes are unfit or lack space.
func (c *Control) placer(v *state.ControlView) *placement.Placer { return newPlacer(v, c.Fitness()) }

func newPlacer(v *state.ControlView, fit *fitness.Result) *placement.Placer {
	p := &placement.Placer{View: v, Avoid: map[string]bool{}, Full: map[string]bool{}}
	for id, r := range fit.Reports {
		p.Avoid[id], p.Full[id] = !fit.Fit(id) || r.Space > 0, r.Space == fitness.SpaceFull
	}
	return p
}

// survey returns the members of each shard whose leader responds.
func (c *Control) survey(ctx context.Context, v *state.ControlView) map[uint32][]group.Member {
	out := map[uint32][]group.Member{}
	for shard, info := range c.groupInfos(ctx, slices.Sorted(maps.Keys(v.Placement))) {
		out[shard] = info.Members
	}
	return out
}

// groupInfos returns the state of each of the groups whose leader responds.
func (c *Control) groupInfos(ctx context.Context, groups []uint32) map[uint32]group.Info {
	ctx, cancel := context.WithTimeout(ctx, 2*group.InfoTimeout)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	out, slots := map[uint32]group.Info{}, make(chan struct{}, surveyRequests)
	for _, shard := range groups {
		slots <- struct{}{}
		all.Go(func() {
			info, err := c.groups.Info(ctx, shard)
			<-slots
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				out[shard] = info
			}
		})
	}
	all.Wait()
	return out
}

// moveReplicas takes at most one step of the placement. due means that steps remain, and busy that they make progress.
func (r *reconciler) moveReplicas(ctx context.Context, p *placement.Placer) (due, busy bool) {
	v := p.View
	r.moves.observe(p, r.c.Fitness().Reports)
	_, due = p.Next()
	if !due && (time.Since(r.surveyed) < surveyEvery || !hasDownReplica(v)) {
		return false, false
	}
	r.surveyed = time.Now()
	m, ok, busy := r.moves.next(*p, r.c.survey(ctx, v))
	if ok && r.place(ctx, v, m) {
		r.moves.committed(m)
	}
	return due || ok, due && busy || ok
}

func hasDownReplica(v *state.ControlView) bool {
	for _, nodes := range v.Placement {
		if slices.ContainsFunc(nodes, func(id string) bool { return !placement.Up(v, id) }) {
			return true
		}
	}
	return false
}

// place commits one step of the placement.
func (r *reconciler) place(ctx context.Context, v *state.ControlView, m placement.Move) bool {
	node, cmd := cmp.Or(m.Drop, m.Add), command.AppendPlace(nil, &command.Place{Shard: m.Shard, Replicas: m.Replicas})
	if !r.step("changing the placement", node, r.decide(ctx, v, node, cmd)) {
		return false
	}
	r.c.Log.Info("replica placement changed", zap.String("event", "raft.replica_added"), zap.Uint32("group", m.Shard),
		zap.String("add", m.Add), zap.String("drop", m.Drop), zap.String("why", m.Why))
	return true
}

// settled reports whether a shard's group matches its placement, and its running replicas have caught up.
func (r *reconciler) settled(ctx context.Context, v *state.ControlView, shard uint32) bool {
	info, err := r.c.groups.Info(ctx, shard)
	return err == nil && progressOf(v, shard, info.Members).settled()
}
