package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// ForgetAfter is how long an ephemeral gateway stays a member after it is down. It survives a shorter
	// network failure without a restart.
	ForgetAfter = time.Minute
	// MaxEphemeral bounds the ephemeral gateways of a cluster, including those that are down. The control
	// leader replicates to each of them, and every shard leader sends each of them its routes.
	MaxEphemeral = 256
)

// judgeEphemeral checks what the state machine does not, or could not explain. The caller holds the turn.
func judgeEphemeral(v *state.ControlView, node *command.Node) error {
	switch {
	case !command.Ephemeral(node.ID):
		return nil
	case !slices.Equal(node.Roles, []string{local.RoleGateway}) || node.FeatureLevel == 0:
		return view.Refuse(view.CodeForbidden, "the ID %s is reserved for ephemeral gateways: start with --role gateway --ephemeral, or with a different --node-id", node.ID)
	case node.FeatureLevel < v.FeatureLevel:
		return view.Refuse(view.CodeConflict, "the cluster uses feature level %d, but this gateway supports only %d: start it with the release that the other nodes run",
			v.FeatureLevel, node.FeatureLevel)
	case v.Nodes[node.ID] == nil && len(v.Ephemerals()) >= MaxEphemeral:
		return view.Refuse(view.CodeLimitExceeded, "the cluster has reached its limit of %d ephemeral gateways, including those that went down within the last minute", MaxEphemeral)
	}
	return nil
}

// answerCheck tells an ephemeral gateway whether it is still a member. Without a quorum it answers neither.
func (c *Control) answerCheck(ctx context.Context, id string, reply form.Hello) form.Hello {
	if c.groups.Barrier(ctx) == nil {
		reply.Forgotten = c.groups.View().Forgotten(id)
		reply.Admitted = !reply.Forgotten
	}
	return reply
}

// keepEphemerals adds ephemeral gateways to the control group, and forgets those that are gone, until the
// leadership ends. It runs beside the reconciler, whose rounds take seconds while a store node is down.
func (c *Control) keepEphemerals(ctx context.Context, l *leader) {
	downSince := map[ownerKey]time.Time{}
	for local.Sleep(ctx, reconcileEvery) == nil {
		v := c.groups.View()
		maps.DeleteFunc(downSince, func(k ownerKey, _ time.Time) bool {
			rec := v.Nodes[k.node]
			return rec == nil || rec.Incarnation != k.incarnation
		})
		for _, id := range v.Ephemerals() {
			rec := v.Nodes[id]
			if rec.Up {
				continue
			}
			key := ownerKey{id, rec.Incarnation}
			if _, ok := downSince[key]; !ok {
				downSince[key] = time.Now()
			}
			if time.Since(downSince[key]) >= ForgetAfter || addressTaken(v, rec) {
				c.forget(ctx, l, key)
			}
		}
		c.followEphemerals(ctx)
	}
}

// ownerKey is one incarnation of a node.
type ownerKey struct {
	node        string
	incarnation uint64
}

// addressTaken reports whether a newer node is up at the address of a gateway that has run before, as when
// Kubernetes restarts a container or reuses the IP address of a pod.
func addressTaken(v *state.ControlView, rec *state.NodeInfo) bool {
	for _, other := range v.Nodes {
		if other.Up && other.ClusterAddr == rec.ClusterAddr && rec.Incarnation != 0 && other.Incarnation > rec.Incarnation {
			return true
		}
	}
	return false
}

// followEphemerals makes exactly the ephemeral gateways of the view non-voters of the control group.
func (c *Control) followEphemerals(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	g := c.groups.Group(0)
	members, v := g.Members(), c.groups.View()
	for _, id := range v.Ephemerals() {
		if v.Nodes[id].State != command.NodeRemoved && !slices.ContainsFunc(members, func(m raftfsm.Member) bool { return m.ID == id }) {
			c.retryLater("adding a gateway to the control group", id, g.AddNonvoter(ctx, id))
		}
	}
	for _, m := range members {
		if v.Forgotten(m.ID) {
			c.retryLater("removing a gateway from the control group", m.ID, g.RemoveServer(ctx, m.ID))
		}
	}
}

func (c *Control) retryLater(what, id string, err error) {
	if err != nil {
		c.Log.Debug("membership: "+what+" failed, retrying", zap.String("peer", id), zap.Error(err))
	}
}

// forget deletes the record and the settings of an ephemeral gateway, unless it has registered again. It also
// ends an operation that waits for that gateway.
func (c *Control) forget(ctx context.Context, l *leader, key ownerKey) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	done, err := l.takeTurn(ctx)
	if err != nil {
		return
	}
	defer done()
	if !c.leases.Bar(key.node) {
		return // it is registering right now
	}
	defer c.leases.Unbar(key.node)
	v := c.groups.View()
	if rec := v.Nodes[key.node]; rec == nil || !rec.Departed() || rec.Incarnation != key.incarnation {
		return
	}
	cmd := command.AppendForgetNode(nil, &command.ForgetNode{Node: key.node, Incarnation: key.incarnation})
	for _, prefix := range []string{drainRatePrefix, beforeRemovalPrefix} {
		cmd = command.AppendSet(cmd, &command.Set{Setting: command.Setting{Key: prefix + key.node}})
	}
	if run, ok := v.Running(); ok && run.Node == key.node {
		cmd = command.AppendPutOperation(cmd, &command.PutOperation{Operation: c.ended(run, command.OperationDone, "the ephemeral gateway has left the cluster")})
	}
	code, err := l.commit(ctx, cmd)
	if err == nil && code != command.OK {
		err = fmt.Errorf("the control group answered %s", code)
	}
	if c.retryLater("forgetting a gateway", key.node, err); err == nil {
		c.Log.Info("ephemeral gateway forgotten", zap.String("event", "node.forgotten"), zap.String("peer", key.node))
	}
}

// DropLeases deletes the lease records of the nodes that gone selects.
func (c *Control) DropLeases(gone func(node string) bool) {
	c.leases.Drop(gone)
	if l := c.lead.Load(); l != nil {
		l.serving.Drop(gone)
		l.routing.Drop(gone)
	}
}

// CreatePoolToken makes a join token that admits any number of ephemeral gateways of one pool, and no other
// node. It expires after ttl, or never if ttl is 0. Only this call returns the secret.
func (c *Control) CreatePoolToken(ctx context.Context, pool string, ttl time.Duration) (view.JoinToken, error) {
	if err := local.CheckPool(pool); err != nil {
		return view.JoinToken{}, view.Refuse(view.CodeInvalid, "%v", err)
	}
	return c.createToken(ctx, memberRequest{Pool: pool, TTL: ttl})
}
