package retained

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/rounds"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// maxProbeBytes bounds a request of wire.AskRetainedProbe. If the filters are longer, all of them may match.
const maxProbeBytes = 64 << 10

// probe asks one shard for its horizon, and for the filters that may have matches.
type probe struct {
	shard   uint32
	tenant  string
	filters []string
	homes   []uint32 // the only shard that can match each filter, or 0 for any

	replica *group.Replica // nil if the shard is remote
	round   *rounds.Round[struct{}, uint64]

	horizon uint64
	found   []int // indexes of filters
	err     error
}

// newProbes returns a probe for each shard that may hold matches.
func (rr *Reader) newProbes(r *group.Routing, tenant string, filters []string) []probe {
	homes := make([]uint32, len(filters))
	for i, f := range filters {
		if !router.HasWildcard(f) {
			homes[i] = r.TopicShard(tenant, []byte(f))
		}
	}
	shards := shardsOf(r, tenant, filters...)
	probes := make([]probe, len(shards))
	for i, shard := range shards {
		probes[i] = probe{shard: shard, tenant: tenant, filters: filters, homes: homes, replica: rr.groups.ServingReplica(shard)}
	}
	return probes
}

// relevant yields the filters that the shard can match.
func (p *probe) relevant(yield func(int, string) bool) {
	for i, f := range p.filters {
		if (p.homes[i] == 0 || p.homes[i] == p.shard) && !yield(i, f) {
			return
		}
	}
}

func (p *probe) readLocal(generation uint32) error {
	return group.Guard(p.replica.State, generation, func() error {
		p.horizon = p.replica.State.RetainedHorizon() // first, so that the searches see all messages before it
		for i, f := range p.relevant {
			if p.replica.State.MayRetain(state.RetainedQuery{Tenant: p.tenant, Filter: f}) {
				p.found = append(p.found, i)
			}
		}
		return nil
	})
}

// Probe returns the current horizon of the shards that may hold matches, and for each filter whether a message
// before it may match. It costs one quorum round, and constant time for each filter and shard.
func (rr *Reader) Probe(ctx context.Context, tenant string, filters []string) (h session.Horizon, mayMatch []bool, err error) {
	var probes []probe
	err = rr.groups.Read(ctx, func(r *group.Routing) error {
		probes = rr.newProbes(r, tenant, filters)
		return rr.runProbes(ctx, r, probes, rr.newBarrier(slices.ContainsFunc(filters, router.HasWildcard)))
	})
	if err != nil {
		return nil, nil, err
	}
	h, mayMatch = make(session.Horizon, len(probes)), make([]bool, len(filters))
	for i := range probes {
		h[probes[i].shard] = probes[i].horizon
		for _, f := range probes[i].found {
			mayMatch[f] = true
		}
	}
	return h, mayMatch, nil
}

// NoneMatch reports whether it is certain that no retained message matches one of the filters. If so, the replica
// also has caught up as in CatchUp. A match that a local replica already has costs no quorum round.
func (rr *Reader) NoneMatch(ctx context.Context, r *group.Routing, tenant string, filters []string, also *group.Replica) bool {
	probes := rr.newProbes(r, tenant, filters)
	for i := range probes {
		if p := &probes[i]; p.replica != nil && (p.readLocal(r.Generation(p.shard)) != nil || len(p.found) > 0) {
			return false
		}
	}
	b := rr.newBarrier(slices.ContainsFunc(filters, router.HasWildcard))
	round := b.begin(also)
	return rr.runProbes(ctx, r, probes, b) == nil && b.wait(ctx, also, round) == nil &&
		!slices.ContainsFunc(probes, func(p probe) bool { return len(p.found) > 0 })
}

func (rr *Reader) runProbes(ctx context.Context, r *group.Routing, probes []probe, b *barrier) error {
	var remote sync.WaitGroup
	for i := range probes {
		if p := &probes[i]; p.replica != nil {
			p.round = b.begin(p.replica)
		} else {
			remote.Go(func() { p.err = rr.probeRemote(ctx, r, p) })
		}
	}
	for i := range probes {
		if p := &probes[i]; p.replica != nil {
			if p.err = b.wait(ctx, p.replica, p.round); p.err == nil {
				p.err = p.readLocal(r.Generation(p.shard))
			}
		}
	}
	remote.Wait()
	for i := range probes {
		if p := &probes[i]; p.err != nil {
			return fmt.Errorf("read retained messages of shard %d: %w", p.shard, p.err)
		}
	}
	return nil
}

func (rr *Reader) probeRemote(ctx context.Context, r *group.Routing, p *probe) error {
	var asked []int
	var list []byte
	for i, f := range p.relevant {
		if asked = append(asked, i); len(list) <= maxProbeBytes {
			list = wire.Bytes(list, f)
		}
	}
	if len(list) > maxProbeBytes {
		page, err := rr.readRemote(ctx, r, p.shard, state.RetainedQuery{Tenant: p.tenant})
		p.horizon, p.found = page.Horizon, asked
		return err
	}
	head := wire.Uint(wire.Bytes(wire.Uint(nil, uint64(p.shard)), p.tenant), uint64(len(asked)))
	resp, err := rr.askLeader(ctx, r, p.shard, wire.AskRetainedProbe, append(head, list...))
	if err != nil {
		return err
	}
	d := wire.Dec{B: resp}
	p.horizon = d.Uint()
	for _, i := range asked {
		if d.Bool() {
			p.found = append(p.found, i)
		}
	}
	return d.Err()
}

func decodeProbe(d *wire.Dec) (probe, error) {
	p := probe{shard: uint32(d.Uint()), tenant: d.String()}
	n := d.Count()
	if len(d.B) > maxProbeBytes {
		return p, wire.ErrMalformed
	}
	for range n {
		p.filters = append(p.filters, d.String())
	}
	p.homes = make([]uint32, n)
	return p, d.Err()
}

// answerProbe handles wire.AskRetainedProbe.
func (rr *Reader) answerProbe(ctx context.Context, d *wire.Dec) ([]byte, error) {
	p, err := decodeProbe(d)
	if err != nil {
		return nil, err
	}
	if p.replica = rr.groups.ServingReplica(p.shard); p.replica == nil {
		return nil, local.ErrNoLeader
	}
	if err := rr.newBarrier(false).wait(ctx, p.replica, nil); err != nil {
		return nil, err
	}
	if err := p.readLocal(group.Expected(ctx)); err != nil {
		return nil, err
	}
	resp := wire.Uint(nil, p.horizon)
	for i := range p.filters {
		_, found := slices.BinarySearch(p.found, i)
		resp = wire.Bool(resp, found)
	}
	return resp, nil
}
