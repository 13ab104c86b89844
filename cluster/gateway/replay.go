package gateway

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Replay implements session.Inbox.
func (gw *Gateway) Replay(ctx context.Context, ref command.SessionRef, page session.ReplayPage) error {
	cmd := command.Replay{Ref: ref, Filter: page.Filter, After: page.After, Next: page.Next, Last: page.Last}
	if gw.groups.View().FeatureLevel >= local.FeatureReplaySince {
		cmd.Since, cmd.Leave = page.Since, page.Leave
	}
	shard := gw.groups.SessionShard(cmd.Ref.SessionKey)
	for i := range page.Msgs {
		raw, err := gw.forTarget(ctx, &outgoing{msg: &page.Msgs[i], raw: page.Msgs[i].Append(nil)}, target{shard: shard})
		if err != nil {
			return err
		}
		cmd.Messages = append(cmd.Messages, raw)
	}
	res, index, err := gw.Propose(ctx, shard, func(dst []byte) []byte { return command.AppendReplay(dst, &cmd) }, nil)
	if err != nil {
		for _, raw := range cmd.Messages {
			gw.payloads.DropUnused(shard, raw)
		}
		return err
	}
	// The connection fetches these messages from the local replica before it reads another page.
	if r := gw.groups.ServingReplica(shard); r != nil {
		if err := r.Group.WaitApplied(ctx, index); err != nil {
			return fmt.Errorf("%w: %w", session.ErrUnavailable, err)
		}
	}
	switch res.Code {
	case command.OK, command.Duplicate:
		return nil
	case command.Overtaken:
		return session.ErrOvertaken
	}
	return refusal(res.Code)
}

// pendingReplays are the replays that a session has not finished, with their
// subscriptions.
func pendingReplays(subs []command.Subscription, pending []command.PendingReplay) []session.Replay {
	if len(pending) == 0 {
		return nil
	}
	after := make(map[string]string, len(pending))
	for _, p := range pending {
		after[p.Filter] = p.After
	}
	out := make([]session.Replay, 0, len(pending))
	for i := range subs {
		if at, ok := after[subs[i].Filter]; ok {
			out = append(out, session.Replay{Sub: subs[i], After: at})
		}
	}
	return out
}

// marksOf turns a horizon into the marks of a command, in the order of shards.
func marksOf(h session.Horizon) []command.Mark {
	var marks []command.Mark
	for _, shard := range slices.Sorted(maps.Keys(h)) {
		marks = append(marks, command.Mark{Shard: shard, ID: h[shard]})
	}
	return marks
}

func horizonOf(marks []command.Mark) session.Horizon {
	if len(marks) == 0 {
		return nil
	}
	h := make(session.Horizon, len(marks))
	for _, m := range marks {
		h[m.Shard] = m.ID
	}
	return h
}
