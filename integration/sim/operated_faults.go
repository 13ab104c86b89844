package sim

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
)

// operatedEpisodes are the additional faults of an operated run. Some are the operator's own work, which ends
// connections and moves leaders.
func operatedEpisodes() []episode {
	return []episode{
		{"all return in any order", 24, (*faults).returnInAnyOrder},
		{"maintenance", 4, func(f *faults) { f.operator().maintain(f.one(), func() { f.wait(0, 3*time.Second) }) }},
		{"rebalance", 3, func(f *faults) { f.operator().rebalance(f.one()) }},
		{"kick", 2, func(f *faults) { f.operator().kick(f.one()) }},
	}
}

func (f *faults) operator() *operator {
	o := f.w.newOperator("faults")
	o.rng = f.rng
	return o
}

// returnInAnyOrder crashes all nodes. Each returns at once, soon or late, and the cluster then serves for a while.
func (f *faults) returnInAnyOrder() {
	f.crash(f.w.nodes...)
	for _, i := range f.rng.Perm(len(f.w.nodes)) {
		f.wait(0, []time.Duration{0, 50 * time.Millisecond, heartbeat, 3 * time.Second}[f.rng.IntN(4)])
		f.w.Start(f.w.nodes[i])
	}
	f.wait(time.Second, 4*time.Second)
}

// maintain takes a node out of service for the time of work. Any step may fail, and the end of the run undrains all
// nodes.
func (o *operator) maintain(m *machine, work func()) {
	o.w.fault("maintenance of "+m.id, m.id)
	err := o.call("POST /nodes/{id}/maintenance", func(ctx context.Context, n *cluster.Node) error {
		return errorOf(n.BeginMaintenance(ctx, m.id, time.Minute))
	})
	if err == nil {
		_ = o.call("POST /nodes/{id}/drain", func(ctx context.Context, n *cluster.Node) error { return errorOf(n.DrainNode(ctx, m.id, 0, false)) })
		work()
		_ = o.call("POST /nodes/{id}/undrain", func(ctx context.Context, n *cluster.Node) error { return n.UndrainNode(ctx, m.id) })
	}
	_ = o.call("DELETE /nodes/{id}/maintenance", func(ctx context.Context, n *cluster.Node) error { return n.EndMaintenance(ctx, m.id) })
}

// rebalance moves a leadership to a node, and spreads the replicas and the clients. Any step may fail.
func (o *operator) rebalance(m *machine) {
	o.w.fault("rebalance")
	group := uint32(o.rng.IntN(o.w.shards() + 1))
	_ = o.call("POST /groups/{id}/transfer", func(ctx context.Context, n *cluster.Node) error { return n.TransferLeader(ctx, group, m.id) })
	_ = o.call("POST /rebalance", func(ctx context.Context, n *cluster.Node) error { return errorOf(n.Rebalance(ctx, false)) })
	_ = o.call("POST /clients/rebalance", func(ctx context.Context, n *cluster.Node) error {
		return errorOf(n.RebalanceClients(ctx, view.RebalanceClients{CleanSessions: true}, false))
	})
}

// kick disconnects one publisher, and all clients of a node. Either step may fail.
func (o *operator) kick(m *machine) {
	o.w.fault("kick clients")
	_ = o.call("DELETE /clients/{id}", func(ctx context.Context, n *cluster.Node) error {
		_, _, err := n.KickClient(ctx, "p2", 0x98)
		return err
	})
	_ = o.call("POST /clients/kick", func(ctx context.Context, n *cluster.Node) error {
		return errorOf(n.KickClients(ctx, view.KickClients{Filter: map[string]string{"node": m.id}}, false))
	})
}
