package access

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
)

// rolloutWait is how long a change waits for the other nodes.
const rolloutWait = time.Second

// Rollout waits until all nodes that are up decide by the newest revision, for a second at most.
func (k *Keeper) Rollout(ctx context.Context) (view.Rollout, error) {
	r, err := k.read(ctx, false)
	if err != nil {
		return view.Rollout{}, err
	}
	return k.spread(ctx, r.roster.Revision), nil
}

// spread waits for the nodes that are up. Nodes without clients count, because they may fire wills. A node
// that comes up later learns the revision with its lease.
func (k *Keeper) spread(ctx context.Context, revision uint64) view.Rollout {
	out := view.Rollout{Revision: revision, Pending: []string{}}
	if revision == 0 {
		return out // nothing was ever stored
	}
	ctx, cancel := context.WithTimeout(ctx, rolloutWait)
	defer cancel()
	nodes := placement.AllUp(k.host.View())
	warnings, errs := make([][]byte, len(nodes)), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, id := range nodes {
		wg.Go(func() { warnings[i], errs[i] = k.host.Ask(ctx, id, wire.AskInForce, wire.Uint(nil, revision)) })
	}
	wg.Wait()
	for i, id := range nodes {
		if errs[i] != nil && placement.Up(k.host.View(), id) {
			out.Pending = append(out.Pending, id)
		} else if errs[i] == nil && len(warnings[i]) > 0 {
			out.Warnings = append(out.Warnings, string(warnings[i]))
		}
	}
	slices.Sort(out.Pending)
	slices.Sort(out.Warnings)
	return out
}

// answerInForce answers when the node enforces a revision. The answer is empty, or a warning for the operator.
func (k *Keeper) answerInForce(ctx context.Context, d *wire.Dec) ([]byte, error) {
	revision := d.Uint()
	if err := d.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, rolloutWait)
	defer cancel()
	if err := k.reach(ctx, revision); err != nil {
		return nil, err
	}
	return []byte(k.unenforced()), nil
}

func (k *Keeper) reach(ctx context.Context, revision uint64) error {
	if err := k.await(ctx, func(r *roster.Roster) bool { return r.Revision >= revision }); err != nil {
		return fmt.Errorf("users and ACL rules are at revision %d of %d: %w", k.Revision(), revision, err)
	}
	return nil
}

// RenewLease calls renew, which also returns the revision of the control leader. The node must decide by
// that revision before a new lease begins, and before the next renewal leaves. So a node that lags stops
// serving when its lease ends (I30). The incarnation 0 asks for a new lease.
func (k *Keeper) RenewLease(ctx context.Context, incarnation uint64, renew func() (got, revision uint64, err error),
) (uint64, error) {
	if err := k.reach(ctx, k.owed.Load()); err != nil {
		return 0, err
	}
	got, revision, err := renew()
	if err != nil {
		return 0, err
	}
	k.owed.Store(revision)
	if incarnation == 0 {
		if k.delegate != nil { // ClearAuthorizer skips a node without a lease
			k.delegate.Clear(func(authorizer.Client) bool { return true })
		}
		err = k.reach(ctx, revision)
	}
	return got, err
}
