package control

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// keyLease is how long a node trusts its API keys, from the start of a linearizable read of the control
	// group. Other nodes rely on it, so a later version must not raise it.
	keyLease = 500 * time.Millisecond
	// revocationWait outlasts every key lease that began before a revocation was committed.
	revocationWait = keyLease + keyLease/10
	// keyLeaseTimeout is how long a request waits for a key lease. It outlasts an election.
	keyLeaseTimeout = 3 * time.Second
)

// ConfirmAPIKeys returns nil once this node has applied every revocation for which DropAPIKey had returned
// before the call. It fails with view.ErrNoLeader if the node cannot reach a quorum of the control group.
func (c *Control) ConfirmAPIKeys(ctx context.Context) error {
	if at := c.keys.confirmed.Load(); at != nil && time.Since(*at) < keyLease || local.Planted("api-key-without-lease") {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, keyLeaseTimeout)
	defer cancel()
	for {
		err := c.renewKeyLease(ctx)
		if err == nil {
			return nil
		}
		if local.Sleep(ctx, local.Poll) != nil {
			return fmt.Errorf("%w of the control group: %w", view.ErrNoLeader, err)
		}
	}
}

func (c *Control) renewKeyLease(ctx context.Context) error {
	began := time.Now()
	if err := c.groups.Barrier(ctx); err != nil {
		return err
	}
	c.keys.sure.Store(true)
	c.keys.confirmed.Store(&began)
	return nil
}

// PendingAPIKeyNodes returns the nodes that do not confirm within a second that their API keys are current.
// Nodes that are down count too, because they may only be partitioned.
func (c *Control) PendingAPIKeyNodes(ctx context.Context) []string {
	pending := []string{}
	if local.Planted("api-key-without-lease") {
		return pending
	}
	ctx, cancel := context.WithTimeout(ctx, ask.Brief)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for id, rec := range c.groups.View().Nodes {
		if rec.State == command.NodeRemoved {
			continue
		}
		wg.Go(func() {
			if _, err := c.peers.Ask(ctx, id, wire.AskKeysCurrent, nil); err != nil {
				mu.Lock()
				defer mu.Unlock()
				pending = append(pending, id)
			}
		})
	}
	wg.Wait()
	slices.Sort(pending)
	return pending
}
