package control

import (
	"context"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// raiseOldLevel is the first step of a new leader. If the cluster is below local.OldestLevel, it commits a higher level
// without waiting for the members that are down. It returns false if the leadership ends first.
func (c *Control) raiseOldLevel(g *raftfsm.Group) bool {
	for {
		v := c.groups.View()
		if !v.Formed() || v.FeatureLevel >= local.OldestLevel {
			return true
		}
		if err := c.commitAlone(g, c.appendRaise(nil)); err == nil {
			c.Log.Info("raised the feature level of data from an older version",
				zap.Uint32("from", v.FeatureLevel), zap.Uint32("feature_level", c.groups.View().FeatureLevel))
		} else if !g.IsLeader() || local.Sleep(c.Ctx, lane.Retry) != nil {
			return false
		}
	}
}

// appendRaise adds the command that raises the cluster to the level that this node requires of its peers. So every
// replica that receives the command from this leader can apply it.
func (c *Control) appendRaise(cmds []byte) []byte {
	return command.AppendRaiseLevel(cmds, &command.RaiseLevel{Level: c.member.RequiredLevel()})
}

// commitAlone commits an entry before the leader has a merger.
func (c *Control) commitAlone(g *raftfsm.Group, cmds []byte) error {
	done := make(chan error, 1)
	entry := command.BuildEntry(nil, &command.Header{Time: c.Now(), Leader: c.NodeID}, command.AppendBatch(nil, &command.BatchHeader{}, cmds))
	g.Propose(entry, func(_ any, _ uint64, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-c.Ctx.Done():
		return context.Cause(c.Ctx)
	}
}
