package control

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// AdmitJoiner answers a node that asks to join. It logs and counts refusals, because a bad token is a mistake
// or a guess.
func (c *Control) AdmitJoiner(h *form.Hello) form.Hello {
	reply := c.answerJoiner(h)
	if reply.Refused != "" {
		c.member.Port.Refused("join")
		c.Log.Warn("join request rejected", zap.String("event", "guard.refused"), zap.String("reason", "join"),
			zap.String("peer", h.Self.ID), zap.String("cause", reply.Refused))
	}
	return reply
}

// answerJoiner answers a node that asks to join.
func (c *Control) answerJoiner(h *form.Hello) form.Hello {
	reply := c.member.Hellos.Get()
	if !c.member.Formed() || c.groups.Group(0) == nil {
		return reply
	}
	ctx, cancel := context.WithTimeout(c.Ctx, form.HelloTimeout*3/4)
	defer cancel()
	rec := command.Node{ID: h.Self.ID, ClusterAddr: h.Self.Addr, Roles: h.Self.Roles, Zone: h.Self.Zone}
	if e := h.Ephemeral; e != nil {
		if e.Check {
			return c.answerCheck(ctx, rec.ID, reply)
		}
		rec.FeatureLevel = e.FeatureLevel
	} else if level := c.groups.View().FeatureLevel; h.FeatureLevel < level {
		reply.Refused = fmt.Sprintf("the cluster uses feature level %d, which this version does not support: "+
			"start this node with the release that the other nodes run", level)
		return reply
	}
	req := memberRequest{Do: memberAdmit, Admit: &rec}
	if h.Token != "" {
		sum := sha256.Sum256([]byte(h.Token))
		req.TokenHash = sum[:]
	} else if c.Cfg.JoinArgument != nil && c.groups.Barrier(ctx) != nil {
		return reply // this replica may not know yet that the node has enrolled
	} else if c.wantsToken() && !awaitsFirstStart(c.groups.View(), rec.ID) {
		reply.Refused = "a join token is required: create one with flotilla cluster token create, and pass it with --join-token-file"
		return reply
	}
	_, err := c.askControl(ctx, req)
	var g *view.Refusal
	switch {
	case errors.As(err, &g) && g.Code == view.CodeLimitExceeded:
		reply.Wait = g.Detail
		return reply
	case g != nil:
		reply.Refused = g.Detail
		return reply
	case err != nil:
		c.Log.Debug("cannot admit a node at the moment", zap.String("peer", rec.ID), zap.Error(err))
		return reply
	}
	// The joiner stores this answer for good. A node that has just restarted can pass the request to the leader
	// before its own replica knows the cluster or the members.
	if err := c.groups.Barrier(ctx); err != nil {
		c.Log.Debug("cannot tell an admitted node the members yet", zap.String("peer", rec.ID), zap.Error(err))
		return reply
	}
	v := c.groups.View()
	a := &form.Agreement{ClusterID: v.ClusterID}
	for _, id := range slices.Sorted(maps.Keys(v.Nodes)) {
		if k := v.Nodes[id]; k.State != command.NodeRemoved && !command.Ephemeral(id) {
			a.Members = append(a.Members, form.Member{ID: k.ID, Addr: k.ClusterAddr, Roles: k.Roles, Zone: k.Zone})
		}
	}
	reply.Agreed, reply.Admitted = a, true
	return reply
}

// wantsToken reports whether a joining node needs a token. The cluster port alone protects nothing once other
// machines can reach it.
func (c *Control) wantsToken() bool {
	return !c.Cfg.InsecureCluster && !local.IsLoopback(local.HostOf(c.member.Member.Addr))
}

func (c *Control) admit(ctx context.Context, l *leader, req memberRequest) error {
	if req.Admit == nil {
		return wire.ErrMalformed
	}
	done, err := l.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err := judgeEphemeral(c.groups.View(), req.Admit); err != nil {
		return err
	}
	if err := c.refuseNamesake(ctx, req.Admit); err != nil {
		return err
	}
	return c.commitAdmission(ctx, l, req)
}

// commitAdmission commits a node as joining. The caller holds the leader's turn.
func (c *Control) commitAdmission(ctx context.Context, l *leader, req memberRequest) error {
	code, err := l.commit(ctx, command.AppendAdmit(nil, &command.Admit{Node: *req.Admit, TokenHash: req.TokenHash}))
	if err != nil {
		return err
	}
	id := req.Admit.ID
	switch code {
	case command.OK, command.Duplicate:
		c.Log.Info("node admitted", zap.String("event", "node.joining"), zap.String("peer", id), zap.String("addr", req.Admit.ClusterAddr))
		return nil
	case command.Denied:
		if pool := command.PoolOf(id); pool != "" {
			return view.Refuse(view.CodeForbidden, "the join token is unknown, expired, used up or for another pool: create one with flotilla cluster token create --pool %s", pool)
		}
		return view.Refuse(view.CodeForbidden, "the join token is unknown, expired or used up, or admits only ephemeral gateways: create a new one with flotilla cluster token create")
	default:
		if rec := c.groups.View().Nodes[id]; rec != nil && rec.State == command.NodeRemoved {
			return view.Refuse(view.CodeConflict, "node %s was removed from this cluster and its ID cannot be reused: start with an empty directory and a different --node-id", id)
		}
		return view.Refuse(view.CodeConflict, "the ID %s belongs to a member of this cluster: if its disk was lost, remove it (flotilla node remove %s), move this data directory aside, and start with a different --node-id", id, id)
	}
}

// refuseNamesake refuses a node while another node is joining under the same id. A node whose answer was lost
// asks again, perhaps from a new address. So refuseNamesake checks whether the old address still answers.
func (c *Control) refuseNamesake(ctx context.Context, node *command.Node) error {
	old := c.groups.View().Nodes[node.ID]
	if old == nil || old.State != command.NodeJoining || old.ClusterAddr == node.ClusterAddr {
		return nil
	}
	if peer, err := form.HelloDialer(c.member.DialHello).Say(ctx, old.ClusterAddr, c.member.Hellos.Get()); err != nil || peer.Self.ID != node.ID || peer.Self.Addr != old.ClusterAddr {
		return nil // the earlier joiner was the same node, or is gone
	}
	return view.Refuse(view.CodeConflict, "node %s is already joining from %s: start this node with a different --node-id, or without one", node.ID, old.ClusterAddr)
}
