package gateway

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// SubscribeOffline is Subscribe for a session whose connection has ended. If the client has connected since,
// the command has no effect and the error is session.ErrStale.
func (gw *Gateway) SubscribeOffline(ctx context.Context, ref command.SessionRef, sub command.Subscription) (session.Granted, error) {
	defer gw.sharers.drop(ref) // no Disconnect follows that would do it
	granted, err := gw.Subscribe(ctx, ref, []command.Subscription{sub})
	if err != nil {
		return session.Granted{}, err
	}
	return granted[0], granted[0].Err()
}

// CommitAck commits an Ack command and waits for the local replica, so that Fetch no longer returns the
// entries that it has removed. Errors: as for session.Sessions.
func (gw *Gateway) CommitAck(ctx context.Context, cmd *command.Ack) error {
	l := gw.sessionLane(cmd.Ref.SessionKey)
	res, index, err := gw.ProposeThrough(ctx, l, func(dst []byte) []byte { return command.AppendAck(dst, cmd) }, nil)
	if err != nil {
		return err
	}
	if res.Code != command.OK {
		return refusal(res.Code)
	}
	return gw.awaitReplica(ctx, l.Answerer(&res).Shard, index)
}
