package retained

import (
	"context"
	"fmt"
	"sync"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// readIndex is the request of Reader.barriers.
func (rr *Reader) readIndex(shard uint32, _ []struct{}) (uint64, error) {
	ctx, cancel := context.WithTimeout(rr.Ctx, rr.groups.OutcomeLimit())
	defer cancel()
	return rr.groups.ReadIndex(ctx, shard)
}

// CatchUp returns when a local replica has applied what was committed before the call.
func (rr *Reader) CatchUp(ctx context.Context, r *group.Replica) error {
	return awaitIndex(ctx, r, rr.barriers.Join(r.ID))
}

// pendingRead waits for the result of a read that has begun. It must be called once.
type pendingRead func() (state.RetainedPage, error)

// begin starts to read one shard: the local replica if there is one, and the leader otherwise.
func (rr *Reader) begin(ctx context.Context, routing *group.Routing, shard uint32, q state.RetainedQuery, b *barrier) pendingRead {
	if r := rr.groups.ServingReplica(shard); r != nil {
		return rr.beginLocal(ctx, r, routing.Generation(shard), q, b, ctx.Done())
	}
	var page state.RetainedPage
	var err error
	var wg sync.WaitGroup
	wg.Go(func() { page, err = rr.readRemote(ctx, routing, shard, q) })
	return func() (state.RetainedPage, error) {
		wg.Wait()
		return page, err
	}
}

// beginLocal reads the local replica after a barrier, if it serves the generation. canceled ends a long search.
func (rr *Reader) beginLocal(ctx context.Context, r *group.Replica, generation uint32, q state.RetainedQuery, b *barrier,
	canceled <-chan struct{},
) pendingRead {
	if exhausted(r, generation, q) {
		return func() (state.RetainedPage, error) { return state.RetainedPage{Horizon: q.Horizon}, nil }
	}
	round := b.begin(r)
	return func() (page state.RetainedPage, err error) {
		if err = b.wait(ctx, r, round); b != nil && local.Planted("retained-read-stale") {
			return page, nil
		}
		if err != nil {
			return page, err
		}
		p, paced := &pacer{slots: rr.searches, canceled: canceled}, q
		defer p.release()
		paced.Pacer = p
		err = group.Guard(r.State, generation, func() error {
			page, err = r.Retained(paced)
			return err
		})
		return page, err
	}
}

// exhausted reports whether a replica has reached the horizon of a query and has no match. That needs no quorum
// round, because the messages before a horizon can only become fewer.
func exhausted(r *group.Replica, generation uint32, q state.RetainedQuery) bool {
	none := false
	check := func() { none = r.State.RetainedHorizon() >= q.Horizon && !r.State.MayRetain(q) }
	return q.Horizon != 0 && r.State.Read(generation, check) == nil && none
}

// readRemote reads a shard at its leader.
func (rr *Reader) readRemote(ctx context.Context, routing *group.Routing, shard uint32, q state.RetainedQuery) (state.RetainedPage, error) {
	b := wire.Uint(nil, uint64(shard))
	b = wire.Bytes(wire.Bytes(wire.Bytes(b, q.Tenant), q.Filter), q.After)
	b = wire.Uint(wire.Uint(b, uint64(q.Limit)), q.Horizon)
	b = wire.Bool(b, true) // without it, release 0.6.0 leaves the time out of its reply
	if q.Queued != 0 {
		b = wire.Uint(b, q.Queued)
	}
	resp, err := rr.askLeader(ctx, routing, shard, wire.AskRetained, b)
	if err != nil {
		return state.RetainedPage{}, err
	}
	return decodeRetained(resp)
}

func (rr *Reader) askLeader(ctx context.Context, routing *group.Routing, shard uint32, q byte, body []byte) ([]byte, error) {
	leader := rr.groups.LeaderOf(shard)
	if leader == "" || leader == rr.NodeID {
		return nil, local.ErrNoLeader
	}
	resp, err := routing.Ask(ctx, leader, shard, q, body)
	if err != nil {
		rr.groups.Hint(shard, "")
		return nil, fmt.Errorf("%w: request to %s: %w", local.ErrNoLeader, leader, err)
	}
	return resp, nil
}

// answerRetained reads a shard for a node that has no replica of it.
func (rr *Reader) answerRetained(ctx context.Context, d *wire.Dec) ([]byte, error) {
	shard := uint32(d.Uint())
	q := state.RetainedQuery{Tenant: d.String(), Filter: d.String(), After: d.String(), Limit: int(min(d.Uint(), 1000)), Horizon: d.Uint()}
	d.Bool() // always true
	if len(d.B) > 0 {
		q.Queued = d.Uint()
	}
	if err := d.Err(); err != nil {
		return nil, err
	}
	r := rr.groups.ServingReplica(shard)
	if r == nil {
		return nil, local.ErrNoLeader
	}
	rr.Admission.Pace()
	// The search outlives the timeout of a request. Otherwise a slow one would begin again for ever.
	read := rr.beginLocal(ctx, r, group.Expected(ctx), q, rr.newBarrier(false), rr.Ctx.Done())
	page, err := read()
	if err != nil {
		return nil, err
	}
	return encodeRetained(&page), nil
}

// encodeRetained encodes as much of a page as fits into an answer.
func encodeRetained(page *state.RetainedPage) []byte {
	b := wire.Uint(wire.Uint(wire.Bool(nil, page.More), page.Horizon), uint64(page.Now))
	size := 0
	for i := range page.Items {
		it := &page.Items[i]
		raw := it.Msg.Append(nil)
		if size += len(raw); i > 0 && size > peer.MaxPayload/2 {
			b[0] = 1 // the rest comes with the next page
			break
		}
		b = wire.Bytes(wire.Uint(wire.Uint(b, uint64(it.StoredAt)), uint64(it.ExpiresAt)), raw)
	}
	return b
}

func decodeRetained(b []byte) (page state.RetainedPage, err error) {
	d := wire.Dec{B: b}
	page.More, page.Horizon, page.Now = d.Bool(), d.Uint(), int64(d.Uint())
	for len(d.B) > 0 {
		it := state.RetainedInfo{StoredAt: int64(d.Uint()), ExpiresAt: int64(d.Uint())}
		raw := d.Bytes()
		if d.Bad {
			break
		}
		if it.Msg, err = command.DecodeMessage(raw); err != nil {
			return state.RetainedPage{}, err
		}
		page.Items = append(page.Items, it)
	}
	return page, d.Err()
}

// Has tells whether a topic has a retained message. A replica here answers from what it has applied.
func (rr *Reader) Has(ctx context.Context, tenant string, topic []byte) (bool, error) {
	var page state.RetainedPage
	err := rr.groups.Read(ctx, func(r *group.Routing) (err error) {
		q := state.RetainedQuery{Tenant: tenant, Filter: string(topic), Limit: 1}
		page, err = rr.begin(ctx, r, r.TopicShard(tenant, topic), q, nil)()
		return err
	})
	return len(page.Items) > 0, err
}
