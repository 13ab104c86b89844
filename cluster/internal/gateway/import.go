package gateway

import (
	"context"
	"errors"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/payload"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// AdmitFilters refuses subscriptions that would give a tenant too many patterns of wildcards, or a filter too many shared
// subscriptions.
func (gw *Gateway) AdmitFilters(ctx context.Context, tenant string, subs []command.Subscription) error {
	if err := errors.Join(gw.limits.AdmitShares(tenant, subs), gw.limits.AdmitPatterns(tenant, subs)); err != nil {
		return err
	}
	return gw.keyed.admitPatterns(ctx, tenant, subs)
}

// CommitImport commits an Import, and returns the shard in whose log the result's Index lies. msgs has the content
// for each of cmd.Messages. A large payload must be the only message.
func (gw *Gateway) CommitImport(ctx context.Context, cmd *command.Import, msgs []command.Message) (command.Result, uint32, error) {
	routing := gw.groups.Routing()
	l := routing.SessionLane(cmd.Key)
	if cmd.Retained {
		l = routing.Lane(routing.TopicShard(cmd.Key.Tenant, []byte(cmd.Key.ClientID)))
	} else if cmd.Into != 0 {
		l = routing.Lane(routing.SlotShard(router.KeySlot(cmd.Key.Tenant, cmd.Key.ClientID)))
	}
	for i := range msgs {
		m, err := gw.payloads.Divide(&msgs[i])
		if err == nil {
			cmd.Messages[i].Message, err = gw.upload(ctx, routing, m, m.Append(nil), publish.Target{Shard: l.Shard})
		}
		if err != nil {
			return command.Result{}, 0, err
		}
	}
	res, index, err := gw.ProposeThrough(ctx, l, func(dst []byte) []byte { return command.AppendImport(dst, cmd) }, nil)
	if err != nil && len(msgs) == 1 {
		payload.DropUnused(l, cmd.Messages[0].Message)
	}
	res.Index = index
	return res, l.Answerer(&res).Shard, err
}
