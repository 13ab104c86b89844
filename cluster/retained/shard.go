package retained

import (
	"context"
	"fmt"
	"sync"

	"github.com/flotilla-mqtt/flotilla/cluster/group"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/wire"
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
	index, err := rr.barriers.Join(r.ID).Wait(ctx)
	if err != nil {
		return err
	}
	return r.Group.WaitApplied(ctx, index)
}

// pendingRead waits for the result of a read that has begun. It must be called once.
type pendingRead func() (state.RetainedPage, error)

// begin starts to read one shard: the local replica if there is one, and the leader otherwise.
func (rr *Reader) begin(ctx context.Context, routing *group.Routing, shard uint32, q state.RetainedQuery, stale bool) pendingRead {
	if r := rr.groups.ServingReplica(shard); r != nil {
		return rr.beginLocal(ctx, r, routing.Generation(shard), q, stale)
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

// beginLocal reads the local replica if it serves the generation. Unless stale is set, the replica first applies
// what was committed before the call.
func (rr *Reader) beginLocal(ctx context.Context, r *group.Replica, generation uint32, q state.RetainedQuery, stale bool) pendingRead {
	read := func() (page state.RetainedPage, err error) {
		err = group.Guard(r.State, generation, func() error {
			page, err = r.Retained(q)
			return err
		})
		return page, err
	}
	if stale {
		return read
	}
	barrier := rr.barriers.Join(r.ID)
	return func() (state.RetainedPage, error) {
		index, err := barrier.Wait(ctx)
		if local.Planted("retained-read-stale") {
			return state.RetainedPage{}, nil
		}
		if err == nil {
			err = r.Group.WaitApplied(ctx, index)
		}
		if err != nil {
			return state.RetainedPage{}, fmt.Errorf("%w: %w", local.ErrNoLeader, err)
		}
		return read()
	}
}

// readRemote reads a shard at its leader.
func (rr *Reader) readRemote(ctx context.Context, routing *group.Routing, shard uint32, q state.RetainedQuery) (state.RetainedPage, error) {
	leader := rr.groups.LeaderOf(shard)
	if leader == "" || leader == rr.NodeID {
		return state.RetainedPage{}, local.ErrNoLeader
	}
	b := wire.Uint(nil, uint64(shard))
	b = wire.Bytes(wire.Bytes(wire.Bytes(b, q.Tenant), q.Filter), q.After)
	b = wire.Uint(wire.Uint(b, uint64(q.Limit)), q.Horizon)
	timed := rr.groups.View().FeatureLevel >= local.FeatureRetainedNow
	if timed {
		b = wire.Bool(b, true)
	}
	if q.Queued != 0 { // a session has marks only if every node understands them
		b = wire.Uint(b, q.Queued)
	}
	resp, err := routing.Ask(ctx, leader, shard, wire.AskRetained, b)
	if err != nil {
		rr.groups.Hint(shard, "")
		return state.RetainedPage{}, fmt.Errorf("%w: request to %s: %w", local.ErrNoLeader, leader, err)
	}
	page, err := decodeRetained(resp, timed)
	if !timed {
		page.Now = rr.Now()
	}
	return page, err
}

// answerRetained reads a shard for a node that has no replica of it.
func (rr *Reader) answerRetained(ctx context.Context, d *wire.Dec) ([]byte, error) {
	shard := uint32(d.Uint())
	q := state.RetainedQuery{Tenant: d.String(), Filter: d.String(), After: d.String(), Limit: int(min(d.Uint(), 1000)), Horizon: d.Uint()}
	timed := len(d.B) > 0 && d.Bool() // older nodes do not ask for the time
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
	page, err := rr.beginLocal(ctx, r, group.Expected(ctx), q, false)()
	if err != nil {
		return nil, err
	}
	return encodeRetained(&page, timed), nil
}

// encodeRetained encodes as much of a page as fits into an answer. With timed it includes the group's time.
func encodeRetained(page *state.RetainedPage, timed bool) []byte {
	b := wire.Uint(wire.Bool(nil, page.More), page.Horizon)
	if timed {
		b = wire.Uint(b, uint64(page.Now))
	}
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

func decodeRetained(b []byte, timed bool) (page state.RetainedPage, err error) {
	d := wire.Dec{B: b}
	page.More, page.Horizon = d.Bool(), d.Uint()
	if timed {
		page.Now = int64(d.Uint())
	}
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
		page, err = rr.begin(ctx, r, r.TopicShard(tenant, topic), q, true)()
		return err
	})
	return len(page.Items) > 0, err
}
