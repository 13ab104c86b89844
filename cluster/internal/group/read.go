package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Every read names the generation in which its snapshot has the shard. An unchecked read would take a session
// that has moved for one that has ended, and a frozen shard could return a value that its child has replaced.

// ErrMoved means that a shard has refused a read, because it is splitting or has split.
var ErrMoved = fmt.Errorf("%w: the shard is being split", local.ErrNoLeader)

// Read calls read with the current snapshot, and again while it returns ErrMoved. It gives up after
// OutcomeLimit.
func (gs *Set) Read(ctx context.Context, read func(*Routing) error) error {
	var began time.Time
	for {
		r := gs.Routing()
		if r == nil {
			return local.ErrNoLeader
		}
		err := read(r)
		if !errors.Is(err, ErrMoved) {
			return err
		}
		if began.IsZero() {
			began = time.Now()
		}
		if r == gs.Routing() && (time.Since(began) > gs.OutcomeLimit() || local.Sleep(ctx, lane.Retry) != nil) {
			return err
		}
	}
}

// Guard calls read, and returns ErrMoved unless the state machine served the generation before and after the
// call. The caller must then discard what read has seen.
func Guard(s *state.Shard, generation uint32, read func() error) error {
	var err error
	if s.Read(generation, func() { err = read() }) != nil || errors.Is(err, state.ErrNotServing) {
		return ErrMoved
	}
	return err
}

// Local reads the serving replica of a shard under Guard. It reports false if this node has none.
func (r *Routing) Local(shard uint32, read func(*Replica) error) (bool, error) {
	rep := r.gs.ServingReplica(shard)
	if rep == nil {
		return false, nil
	}
	return true, Guard(rep.State, r.Generation(shard), func() error { return read(rep) })
}

// AskLeader is Set.AskLeader for a request that reads a shard. It returns ErrMoved if the shard does not serve
// the snapshot's generation.
func (r *Routing) AskLeader(ctx context.Context, shard uint32, q byte, body []byte) ([]byte, error) {
	return r.guarded(shard, q, body, func(q byte, body []byte) ([]byte, error) { return r.gs.AskLeader(ctx, shard, q, body) })
}

// Ask is like AskLeader, but sends the request to the given node.
func (r *Routing) Ask(ctx context.Context, node string, shard uint32, q byte, body []byte) ([]byte, error) {
	return r.guarded(shard, q, body, func(q byte, body []byte) ([]byte, error) { return r.gs.peers.Ask(ctx, node, q, body) })
}

// The reply to wire.AskGuarded begins with a status byte.
const (
	guardRefused      byte = 0
	guardServed       byte = 1 // followed by the reply to the wrapped request
	guardNotTheLeader byte = 2 // refused by a follower, which may lag for long
)

// guarded wraps a request in wire.AskGuarded.
func (r *Routing) guarded(shard uint32, q byte, body []byte, send func(byte, []byte) ([]byte, error)) ([]byte, error) {
	head := wire.Uint(wire.Uint(wire.Uint(nil, uint64(shard)), uint64(r.Generation(shard))), uint64(q))
	resp, err := send(wire.AskGuarded, append(head, body...))
	switch {
	case err != nil:
		return nil, err
	case len(resp) == 0:
		return nil, wire.ErrMalformed
	case resp[0] == guardServed:
		return resp[1:], nil
	case resp[0] == guardNotTheLeader:
		r.gs.Hint(shard, "")
	}
	return nil, ErrMoved
}

type generationKey struct{}

// Expected returns the generation that the sender of a request expects. It is 0 for a sender that does not know
// yet that shards can split.
func Expected(ctx context.Context) uint32 {
	generation, _ := ctx.Value(generationKey{}).(uint32)
	return generation
}

// answerGuarded runs the handler of the wrapped request under Guard.
func (gs *Set) answerGuarded(ctx context.Context, q *wire.Questions, d *wire.Dec) ([]byte, error) {
	shard, generation, number := uint32(d.Uint()), uint32(d.Uint()), byte(d.Uint())
	if d.Bad || number == wire.AskGuarded {
		return nil, wire.ErrMalformed
	}
	rep := gs.Replica(shard)
	if rep == nil {
		return nil, local.ErrNoLeader
	}
	var resp []byte
	err := Guard(rep.State, generation, func() (err error) {
		resp, err = q.Answer(context.WithValue(ctx, generationKey{}, generation), number, d)
		return err
	})
	switch {
	case errors.Is(err, ErrMoved) && rep.Group.IsLeader():
		return []byte{guardRefused}, nil
	case errors.Is(err, ErrMoved):
		return []byte{guardNotTheLeader}, nil
	case err != nil:
		return nil, err
	}
	return append([]byte{guardServed}, resp...), nil
}
