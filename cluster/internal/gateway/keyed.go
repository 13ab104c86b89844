package gateway

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lookup"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// keyedRoutes finds the subscribers that this node must look up at a holder. It implements
// lookup.Node.
type keyedRoutes struct {
	*Gateway
	client *lookup.Client
	budget lookup.Budget
	met    *lookup.Metrics
	plan   atomic.Pointer[lookup.Plan]
}

func newKeyedRoutes(gw *Gateway) *keyedRoutes {
	k := &keyedRoutes{Gateway: gw, met: lookup.NewMetrics(gw.Cfg.Registerer)}
	k.client = lookup.NewClient(gw.Ctx, k, k.met)
	k.registerGauges(gw.Cfg.Registerer)
	return k
}

// Plan implements lookup.Node.
func (k *keyedRoutes) Plan() *lookup.Plan {
	v, p := k.groups.View(), k.plan.Load()
	if p == nil || p.View != v {
		p = lookup.NewPlan(v, k.NodeID)
		k.plan.Store(p)
		k.client.Prune(func(node string) bool { return v.Nodes[node] != nil })
	}
	return p
}

// Map implements lookup.Node. Each split adds one shard, so their number identifies the slot map.
func (k *keyedRoutes) Map() uint32 { return k.groups.RoutedShards() }

// Limit implements lookup.Node.
func (k *keyedRoutes) Limit() time.Duration { return k.groups.OutcomeLimit() }

// Ask implements lookup.Node.
func (k *keyedRoutes) Ask(ctx context.Context, node string, q byte, body []byte) ([]byte, error) {
	return k.peers.Ask(ctx, node, q, body)
}

// admit matches a client's message. If it will need a lookup, it first waits until the message may be queued. That is
// also the case when this node has just become a holder and earlier messages of the topic are still queued: without
// backpressure, a fast publisher would keep that queue growing.
func (k *keyedRoutes) admit(ctx context.Context, tenant string, m *command.Message) (subscribers, error) {
	subs := k.match(tenant, m)
	if !subs.partial && !k.sequencer.LooksUp(tenant, m.Topic) {
		return subs, nil
	}
	subs.partial = true // the match may be outdated after the wait
	if k.budget.Wait(ctx, lookup.Publisher{Tenant: tenant, ClientID: m.Publisher}) != nil {
		return subs, local.ErrLeaseLost // the connection has closed
	}
	return k.lookUpIfFull(ctx, tenant, m, subs)
}

// lookUpIfFull completes the match of a message that a full queue, quota or disk might turn away, and waits for
// that. Otherwise the checks that precede routing give the same result with the partial match.
func (k *keyedRoutes) lookUpIfFull(ctx context.Context, tenant string, m *command.Message, subs subscribers) (subscribers, error) {
	for subs.partial && k.limits.MayTurnAway(subs.routing.Shards(), tenant, m) {
		found, err := k.client.Lookup(ctx, tenant, string(m.Topic))
		if err != nil {
			return subs, err
		}
		subs = k.subscribersOf(tenant, m.Topic, found.With)
	}
	return subs, nil
}

// queuedOverhead approximates the memory of a queued message beyond its bytes.
const queuedOverhead = 512

// charge adds a client's message to the budget, until the returned callback is called in place of done.
func (k *keyedRoutes) charge(m *publish.Message, size int, done func(session.Outcome)) func(session.Outcome) {
	publisher := lookup.Publisher{Tenant: m.Tenant, ClientID: m.Publisher}
	charged := queuedOverhead + size + int(min(m.Body.Size, lookup.PublisherBytes))
	k.budget.Charge(publisher, charged)
	return func(out session.Outcome) {
		done(out)
		k.budget.Release(publisher, charged)
	}
}
