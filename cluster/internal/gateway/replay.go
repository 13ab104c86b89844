package gateway

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/origin"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Replay implements session.Inbox.
func (gw *Gateway) Replay(ctx context.Context, ref command.SessionRef, page session.ReplayPage) error {
	cmd := command.Replay{Ref: ref, Filter: page.Filter, After: page.After, Next: page.Next, Last: page.Last, QoS0: page.QoS0}
	cmd.Since, cmd.Leave = page.Since, page.Leave
	l := gw.sessionLane(ref.SessionKey)
	var shard uint32
	var index uint64
	propose := func(messages ...[]byte) (command.ResultCode, error) {
		cmd.Messages = messages
		res, at, err := gw.ProposeThrough(ctx, l, func(dst []byte) []byte { return command.AppendReplay(dst, &cmd) }, nil)
		shard, index = l.Answerer(&res).Shard, at
		return res.Code, err
	}
	code, err := gw.proposePage(ctx, l, ref.Tenant, page.Msgs, propose)
	if err != nil {
		return err
	}
	// The connection fetches these messages from the local replica before it reads another page.
	if err := gw.awaitReplica(ctx, shard, index); err != nil {
		return err
	}
	switch code {
	case command.OK, command.Duplicate:
		return nil
	case command.Overtaken:
		return session.ErrOvertaken
	}
	return refusal(code)
}

// EndReplay implements session.Inbox.
func (gw *Gateway) EndReplay(ref command.SessionRef, filter string, done func(error)) {
	cmd := command.Replay{Ref: ref, Filter: filter, Last: true}
	outcome := func(res command.Result, _ uint64, err error) {
		if err == nil && res.Code != command.OK && res.Code != command.Duplicate {
			err = refusal(res.Code)
		}
		done(err)
	}
	if !gw.sessionLane(ref.SessionKey).PushLingering(func(dst []byte) []byte { return command.AppendReplay(dst, &cmd) }, outcome) {
		done(session.ErrUnavailable)
	}
}

// StoreHorizon implements session.Inbox.
func (gw *Gateway) StoreHorizon(ctx context.Context, ref command.SessionRef, horizon session.Horizon) error {
	cmd := command.Replay{Ref: ref, Marks: marksOf(horizon)}
	encode := func(dst []byte) []byte { return command.AppendReplay(dst, &cmd) }
	res, _, err := gw.ProposeThrough(ctx, gw.sessionLane(ref.SessionKey), encode, nil)
	if err != nil || res.Code == command.OK {
		return err
	}
	return refusal(res.Code)
}

// proposePage encodes a page of retained messages and proposes it. A large payload has a page to itself.
func (gw *Gateway) proposePage(ctx context.Context, l *lane.Lane, tenant string, msgs []command.Message,
	propose func(messages ...[]byte) (command.ResultCode, error),
) (command.ResultCode, error) {
	if len(msgs) != 1 || msgs[0].Body.Size == 0 {
		encoded := make([][]byte, len(msgs))
		for i := range msgs {
			encoded[i] = msgs[i].Append(nil)
		}
		return propose(encoded...)
	}
	from := gw.groups.TopicShard(tenant, msgs[0].Topic)
	code, err := gw.payloads.ToInboxThrough(ctx, from, l, &msgs[0], func(raw []byte) (command.ResultCode, error) { return propose(raw) })
	if errors.Is(err, origin.ErrPayloadGone) && gw.replaced(ctx, tenant, &msgs[0]) {
		// The message was replaced or deleted after the subscription began, so the session gets that live.
		return propose()
	}
	return code, err
}

// replaced reports whether a topic certainly no longer retains a message with a large payload. A replica that
// lacks the payload proves nothing, because it may lag.
func (gw *Gateway) replaced(ctx context.Context, tenant string, m *command.Message) bool {
	now, _, _, err := gw.retained.Page(ctx, &session.RetainedQuery{Tenant: tenant, Filter: string(m.Topic), Limit: 1}, false)
	return err == nil && (len(now) == 0 || now[0].Msg.Body != m.Body)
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

func horizonsOf(byFilter map[string][]command.Mark) map[string]session.Horizon {
	if len(byFilter) == 0 {
		return nil
	}
	out := make(map[string]session.Horizon, len(byFilter))
	for filter, marks := range byFilter {
		out[filter] = horizonOf(marks)
	}
	return out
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
