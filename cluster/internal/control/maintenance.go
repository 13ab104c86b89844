package control

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// ReserveMaintenance puts a node into maintenance for at most ttl, unless another node is. A repeated call renews it.
// The caller checks that the node is safe to stop. Errors: *view.Refusal, local.ErrNoLeader.
func (c *Control) ReserveMaintenance(ctx context.Context, id string, ttl time.Duration) (view.Maintenance, error) {
	reply, err := c.askControl(ctx, memberRequest{Do: memberMaintain, Node: id, TTL: ttl})
	return reply.Maintenance, err
}

// EndMaintenance ends the maintenance of a node. It is no error if that has already ended.
func (c *Control) EndMaintenance(ctx context.Context, id string) error {
	_, err := c.askControl(ctx, memberRequest{Do: memberMaintained, Node: id})
	return err
}

func (c *Control) beginMaintenance(ctx context.Context, l *leader, v *state.ControlView, rec *state.NodeInfo, ttl time.Duration) (memberReply, error) {
	if held := setting.MaintenanceOf(v); held.Node != "" && held.Node != rec.ID {
		return memberReply{}, view.Refuse(view.CodeQuorumAtRisk, "%s", held.Sentence())
	}
	m := setting.Maintenance{Node: rec.ID, Incarnation: rec.Incarnation, Expires: c.Now() + ttl.Milliseconds()}
	if report := c.Fitness().Reports[rec.ID]; report != nil {
		m.Start = report.Start
	} else if rec.Up {
		return memberReply{}, view.Refuse(view.CodeQuorumAtRisk, "the control leader has no recent report from node %s: try again", rec.ID)
	}
	if _, err := l.commit(ctx, m.Command()); err != nil {
		return memberReply{}, err
	}
	c.Log.Info("maintenance began", zap.String("peer", rec.ID), zap.Duration("ttl", ttl))
	return memberReply{Maintenance: *m.View()}, nil
}

// endMaintenance ends the maintenance of a node, if it has one. The caller holds the leader's turn.
func (c *Control) endMaintenance(ctx context.Context, l *leader, id, why string) error {
	if setting.MaintenanceOf(c.groups.View()).Node != id {
		return nil
	}
	_, err := l.commit(ctx, setting.Maintenance{}.Command())
	if err == nil {
		c.Log.Info("maintenance ended: "+why, zap.String("peer", id))
	}
	return err
}

// followMaintenance ends a maintenance that is over.
func (r *reconciler) followMaintenance(ctx context.Context, v *state.ControlView) error {
	m, why := setting.MaintenanceOf(v), ""
	switch rec := v.Nodes[m.Node]; {
	case m.Node == "":
		return nil
	case rec == nil || rec.State == command.NodeRemoved:
		why = "the node was removed"
	case r.c.Now() >= m.Expires:
		why = "it has expired"
	case r.c.restarted(v, m) && r.c.caughtUp(ctx, v, m.Node):
		why = "the node has restarted and caught up"
	default:
		return nil
	}
	done, err := r.l.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer done()
	if setting.MaintenanceOf(r.c.groups.View()) != m {
		return errOutdated
	}
	return r.c.endMaintenance(ctx, r.l, m.Node, why)
}

// restarted reports whether a later process of the node in maintenance has finished its start, and is not stopping.
func (c *Control) restarted(v *state.ControlView, m setting.Maintenance) bool {
	rec, report := v.Nodes[m.Node], c.Fitness().Reports[m.Node]
	return rec.Up && rec.Incarnation > m.Incarnation && report != nil && report.Start > m.Start &&
		(report.Available || rec.State != command.NodeReady) && !c.groups.Stopping(v, m.Node)
}

// caughtUp reports whether the leaders of a node's groups say that its replicas have caught up.
func (c *Control) caughtUp(ctx context.Context, v *state.ControlView, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the reconciler has other work
	defer cancel()
	for shard := range v.Shards + 1 {
		if shard != 0 && !slices.Contains(v.Placement[shard], id) {
			continue
		}
		info, err := c.groups.Info(ctx, shard)
		if err != nil || slices.ContainsFunc(info.Members, func(m group.Member) bool { return m.ID == id && !m.CaughtUp() }) {
			return false
		}
	}
	return true
}
