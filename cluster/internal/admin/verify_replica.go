package admin

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// registerVerify names the questions that a replica answers in a verification.
func (ad *Admin) registerVerify(q *wire.Questions) {
	q.Handle(wire.AskMark, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		id := uint32(d.Uint())
		if err := d.Err(); err != nil {
			return nil, err
		}
		at, err := ad.localMark(ctx, id)
		return wire.Uint(nil, at), err
	})
	digest := func(read func(ctx context.Context, id uint32, index uint64) (replicaDigest, error)) wire.Answer {
		return func(ctx context.Context, d *wire.Dec) ([]byte, error) {
			id, index := uint32(d.Uint()), d.Uint()
			if err := d.Err(); err != nil {
				return nil, err
			}
			out, err := read(ctx, id, index)
			if err != nil {
				return nil, err
			}
			return json.Marshal(out)
		}
	}
	q.Handle(wire.AskDigest, digest(ad.digestAt))
	q.Handle(wire.AskStored, digest(func(_ context.Context, id uint32, _ uint64) (replicaDigest, error) { return ad.checkStored(id) }))
}

func (ad *Admin) localMark(ctx context.Context, id uint32) (uint64, error) {
	if id == 0 {
		return ad.groups.LocalReadIndex(ctx, 0)
	}
	l := ad.groups.Leading(id)
	if l == nil {
		return 0, local.ErrNoLeader
	}
	return l.Mark(ctx)
}

// digestAt is the digest of the local replica at a mark, or at whatever index it can answer for.
func (ad *Admin) digestAt(ctx context.Context, id uint32, index uint64) (replicaDigest, error) {
	g := ad.groups.Group(id)
	if g == nil {
		return replicaDigest{}, fmt.Errorf("there is no replica of group %d on this node", id)
	}
	if err := g.WaitApplied(ctx, index); err != nil {
		return replicaDigest{}, fmt.Errorf("the replica has not applied entry %d: %w", index, err)
	}
	if id == 0 {
		// The machine never sees entries without data (a leader's barriers), so use the index of the group.
		before := g.Status().Applied
		_, digest := ad.groups.ControlState.Digest()
		at := g.Status().Applied
		if before != at {
			at = 0 // the digest may belong to either index
		}
		return replicaDigest{Index: at, Digest: hex.EncodeToString(digest[:])}, nil
	}
	r := ad.groups.Replica(id)
	if r == nil {
		return replicaDigest{}, local.ErrNoLeader
	}
	cp := r.State.LastCheckpoint()
	return replicaDigest{Index: cp.Index, Digest: hex.EncodeToString(cp.Digest[:])}, nil
}

// checkStored reads and checks all that the local replica has stored. It has no time limit.
func (ad *Admin) checkStored(id uint32) (replicaDigest, error) {
	r := ad.groups.Replica(id)
	if r == nil {
		return replicaDigest{}, fmt.Errorf("there is no replica of group %d on this node", id)
	}
	st, done, err := r.Group.StoredView()
	if err != nil {
		return replicaDigest{}, err
	}
	index, damage, err := state.CheckStored(id, endingStore{Store: st, ctx: ad.Ctx})
	if closeErr := done(); err == nil {
		err = closeErr
	}
	if err != nil {
		damage = append(damage, err.Error())
	}
	return replicaDigest{Index: index, Damage: damage}, nil
}

// endingStore ends a long look at a store when the node stops.
type endingStore struct {
	state.Store
	ctx context.Context
}

// Iterate implements state.Store.
func (e endingStore) Iterate(lower, upper []byte, fn func(k, v []byte) bool) error {
	ended := false
	err := e.Store.Iterate(lower, upper, func(k, v []byte) bool {
		ended = e.ctx.Err() != nil
		return !ended && fn(k, v)
	})
	if ended {
		return local.ErrStopped
	}
	return err
}
