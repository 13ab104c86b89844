package gateway

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Answer implements session.Inbox. It needs no check of the feature level, because the connection has got its answer
// topic with a job, and a shard refuses a verb that its level lacks.
func (gw *Gateway) Answer(ctx context.Context, a command.Answer, mayWait bool, done func(session.Outcome)) {
	l := gw.sessionLane(a.Ref.SessionKey)
	encode := func(dst []byte) []byte { return command.AppendAnswer(dst, &a) }
	applied := func(res command.Result, _ uint64, err error) { done(outcomeOf(res, err)) }
	if mayWait {
		gw.handshake(ctx, l, encode, applied)
	} else if !gw.Serves() || !l.Push(encode, applied) {
		done(session.Outcome{Err: local.ErrLeaseLost})
	}
}

// applyKick closes a connection or, for state.KickOverdue, confirms that it is alive. The confirmation follows the
// worker's answers in the lane, so a job whose answer is still on its way does not time out.
func (gw *Gateway) applyKick(ref command.SessionRef, why state.KickReason) {
	if why == state.KickOverdue {
		gw.server.ConfirmOverdue(ref)
	} else {
		gw.kick(ref, kickCode(why))
	}
}
