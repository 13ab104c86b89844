package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// An operator can have the replicas of a group compared. A shard's leader puts a Checkpoint into the log, so
// that every replica takes its digest at the same entry. The control group changes rarely, so its replicas
// are asked until all answer for one index.
//
// A verification only reports. Its Checkpoint names no digest to compare with, so it stops no replica. The
// leader's regular checkpoints do stop a replica that differs (guard G8 in raftfsm/DESIGN.md).

// The states of a replica in a verification.
const (
	replicaEqual       = "equal"
	replicaDiffers     = "differs"
	replicaDamaged     = "damaged"
	replicaUnreachable = "unreachable"
	replicaBehind      = "behind"
)

const (
	// verifyWait bounds the wait of one replica for the mark.
	verifyWait = 10 * time.Second
	// verifyTries is how often a group is tried: another mark may come between.
	verifyTries = 5
	// verifyPause is the wait between two tries.
	verifyPause = 200 * time.Millisecond
	// leaseWait bounds the wait for the node lease of an unreachable ephemeral gateway, which may be set to hours.
	leaseWait = 30 * time.Second
)

// replicaDigest is what a replica answers.
type replicaDigest struct {
	Index  uint64   `json:"index"`
	Digest string   `json:"digest"`
	Damage []string `json:"damage,omitempty"`
}

// Verify compares the replicas of groups, one group after the other. The answer names the replicas that could
// not be asked. An unknown group gives a *view.Refusal.
func (ad *Admin) Verify(ctx context.Context, opt view.VerifyRequest) (view.Verification, error) {
	v := ad.groups.View()
	if !v.Formed() {
		return view.Verification{}, fmt.Errorf("%w: the cluster is not bootstrapped yet", local.ErrNoLeader)
	}
	groups := opt.Groups
	if len(groups) == 0 {
		for id := uint32(0); id <= v.Shards; id++ {
			groups = append(groups, id)
		}
	}
	out := view.Verification{Equal: true, Deep: opt.Deep, Groups: []view.VerifyGroup{}}
	for _, id := range groups {
		if id > v.Shards {
			return view.Verification{}, view.Refuse(view.CodeNotFound, "there is no group %d: the cluster has groups 0 to %d", id, v.Shards)
		}
		g := ad.verifyGroup(ctx, id)
		if opt.Deep {
			ad.verifyStored(ctx, &g)
		}
		ad.omitLostGateways(ctx, &g)
		judgeReplicas(&g)
		out.Equal = out.Equal && g.Equal
		out.Groups = append(out.Groups, g)
		if ctx.Err() != nil {
			return out, context.Cause(ctx)
		}
	}
	return out, nil
}

// replicasOf returns the nodes that hold a replica of a group. It asks the leader, and falls back on the
// control view.
func (ad *Admin) replicasOf(ctx context.Context, id uint32) []string {
	v := ad.groups.View()
	info, err := ad.groups.Info(ctx, id)
	var nodes []string
	switch {
	case err == nil:
		for _, m := range info.Members {
			nodes = append(nodes, m.ID)
		}
	case id == 0:
		for _, node := range slices.Sorted(maps.Keys(v.Nodes)) {
			if v.Nodes[node].State != command.NodeRemoved {
				nodes = append(nodes, node)
			}
		}
	default:
		nodes = slices.Clone(v.Placement[id])
	}
	nodes = slices.DeleteFunc(nodes, func(node string) bool { return command.Ephemeral(node) && !placement.Up(v, node) })
	slices.Sort(nodes)
	return nodes
}

// verifyGroup asks all replicas of a group for their digest at one index.
func (ad *Admin) verifyGroup(ctx context.Context, id uint32) view.VerifyGroup {
	g := view.VerifyGroup{ID: id, Kind: "shard", Replicas: []view.VerifyReplica{}}
	if id == 0 {
		g.Kind = "control"
	}
	for try := range verifyTries {
		if try > 0 && local.Sleep(ctx, verifyPause) != nil {
			break
		}
		index, err := ad.verifyMark(ctx, id)
		if err != nil {
			g.Detail = fmt.Sprintf("no reachable leader: %v", err)
			continue
		}
		g.Index, g.Detail = index, ""
		g.Replicas = ad.askReplicas(ctx, id, index)
		if !slices.ContainsFunc(g.Replicas, func(r view.VerifyReplica) bool { return r.State == replicaBehind }) {
			break
		}
	}
	return g
}

// verifyMark makes the leader mark an index.
func (ad *Admin) verifyMark(ctx context.Context, id uint32) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, verifyWait)
	defer cancel()
	resp, err := ad.groups.AskLeader(ctx, id, wire.AskMark, wire.Uint(nil, uint64(id)))
	if err != nil {
		return 0, err
	}
	d := wire.Dec{B: resp}
	index := d.Uint()
	return index, d.Err()
}

// askReplicas asks all replicas at the same time.
func (ad *Admin) askReplicas(ctx context.Context, id uint32, index uint64) []view.VerifyReplica {
	nodes := ad.replicasOf(ctx, id)
	out := make([]view.VerifyReplica, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Add(1)
		go func() {
			defer wg.Done()
			out[i] = ad.askReplica(ctx, node, id, index)
		}()
	}
	wg.Wait()
	return out
}

func (ad *Admin) askReplica(ctx context.Context, node string, id uint32, index uint64) view.VerifyReplica {
	out := view.VerifyReplica{Node: node}
	ctx, cancel := context.WithTimeout(ctx, verifyWait)
	defer cancel()
	d, err := ad.replicaQuery(ctx, node, wire.AskDigest, id, index)
	switch {
	case err != nil:
		out.State, out.Detail = replicaUnreachable, err.Error()
	case d.Index != index:
		out.State, out.Detail = replicaBehind, fmt.Sprintf("the replica reported entry %d instead of %d", d.Index, index)
	default:
		out.Digest = d.Digest
	}
	return out
}

func (ad *Admin) replicaQuery(ctx context.Context, node string, q byte, id uint32, index uint64) (replicaDigest, error) {
	var d replicaDigest
	raw, err := ad.peers.Ask(ctx, node, q, wire.Uint(wire.Uint(nil, uint64(id)), index))
	if err == nil && json.Unmarshal(raw, &d) != nil {
		err = wire.ErrMalformed
	}
	return d, err
}

// verifyStored lets each replica read what it has stored.
func (ad *Admin) verifyStored(ctx context.Context, g *view.VerifyGroup) {
	if g.ID == 0 {
		return // the control group's digest covers every byte that it stores
	}
	for i := range g.Replicas {
		r := &g.Replicas[i]
		if r.State == replicaUnreachable {
			continue
		}
		d, err := ad.replicaQuery(ctx, r.Node, wire.AskStored, g.ID, 0)
		switch {
		case err != nil:
			r.State, r.Detail = replicaUnreachable, err.Error()
		case len(d.Damage) > 0:
			r.State, r.Detail = replicaDamaged, fmt.Sprintf("as stored at entry %d: %s", d.Index, strings.Join(d.Damage, "; "))
		}
	}
}

// omitLostGateways removes the ephemeral gateways that did not respond because they are gone. Only the node lease
// tells those from a running gateway with a fault, so it waits for the lease to expire.
func (ad *Admin) omitLostGateways(ctx context.Context, g *view.VerifyGroup) {
	ctx, cancel := context.WithTimeout(ctx, min(2*ad.groups.LeaseLength(), leaseWait))
	defer cancel()
	silent := func(r view.VerifyReplica) bool { return r.State == replicaUnreachable && command.Ephemeral(r.Node) }
	for {
		v := ad.groups.View()
		g.Replicas = slices.DeleteFunc(g.Replicas, func(r view.VerifyReplica) bool { return silent(r) && !placement.Up(v, r.Node) })
		if !slices.ContainsFunc(g.Replicas, silent) || local.Sleep(ctx, verifyPause) != nil {
			return
		}
	}
}

// judgeReplicas marks the replicas that differ from the majority. If the digests differ and none has a
// majority, it marks all.
func judgeReplicas(g *view.VerifyGroup) {
	votes := map[string]int{}
	answered := 0
	for i := range g.Replicas {
		if r := &g.Replicas[i]; r.State == "" || r.State == replicaDamaged {
			votes[r.Digest]++
			answered++
		}
	}
	majority := ""
	for digest, n := range votes {
		if n > len(g.Replicas)/2 || len(votes) == 1 {
			majority = digest
		}
	}
	g.Equal = len(g.Replicas) > 0 && answered == len(g.Replicas)
	for i := range g.Replicas {
		r := &g.Replicas[i]
		if r.State == "" {
			r.State = replicaEqual
			if r.Digest != majority {
				r.State = replicaDiffers
			}
		}
		g.Equal = g.Equal && r.State == replicaEqual
	}
	switch {
	case len(votes) > 1 && majority == "":
		g.Detail = "no majority of the replicas agrees"
	case len(g.Replicas) == 0 && g.Detail == "":
		g.Detail = "no replica is reachable"
	}
}
