package gateway

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// PauseInbox implements session.Inbox. It narrows the session's window to one entry, so that the others
// can expire or be dropped. A member of a share keeps its window, from which the share takes the member's capacity.
func (gw *Gateway) PauseInbox(ctx context.Context, ref command.SessionRef, sentTo uint64) bool {
	if gw.sharers.find(ref.SessionKey) != nil {
		return false
	}
	cmd := command.Ack{Ref: ref, SentTo: sentTo, Window: 1}
	// Any outcome is safe, and the lane keeps this command ahead of the one that resumes.
	_, _, _ = gw.ProposeThrough(ctx, gw.sessionLane(ref.SessionKey), func(dst []byte) []byte { return command.AppendAck(dst, &cmd) }, nil)
	return true
}

// ResumeInbox implements session.Inbox. It waits for the local replica, from which Fetch reads.
func (gw *Gateway) ResumeInbox(ctx context.Context, ref command.SessionRef, window uint16) error {
	l, cmd := gw.sessionLane(ref.SessionKey), command.Ack{Ref: ref, Window: window}
	res, index, err := gw.ProposeThrough(ctx, l, func(dst []byte) []byte { return command.AppendAck(dst, &cmd) }, nil)
	if err != nil {
		return err
	}
	if res.Code != command.OK {
		return refusal(res.Code)
	}
	return gw.awaitReplica(ctx, l.Answerer(&res).Shard, index)
}
