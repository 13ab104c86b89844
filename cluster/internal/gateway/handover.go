package gateway

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// handOverAfter is how long the old node waits for the commit of a Disconnect before it hands it over.
const handOverAfter = 2 * goodbyeGrace

// pausePatience is how long a takeover lets a paused publish finish, because a client does not resend QoS 0. The
// messages that a will should follow get the same time. After that, only the fence of a retained will applies (U1).
const pausePatience = time.Second

// registerTakeover registers the RPC handlers of a takeover.
func (gw *Gateway) registerTakeover(q *wire.Questions) {
	q.Handle(wire.AskHandOver, gw.answerHandOver)
	q.Handle(wire.AskClose, gw.answerClose)
	q.Handle(wire.AskRelay, gw.answerRelay)
	q.Handle(wire.AskWills, gw.answerWills)
	q.Handle(wire.AskSessionNode, gw.answerSessionNode)
	q.Handle(wire.AskAuthorizing, gw.answerAuthorizing)
}

// collect puts the uncommitted acknowledgements and the Disconnect of the previous connection into l, ahead of
// the Connect. It waits for as long as that connection's node asks it to, and fails when ctx is done. If the
// node has failed, silent is true: what it had not committed is lost with it. If the connection's incarnation has
// ended, lost is true, also if the node replies.
func (gw *Gateway) collect(ctx context.Context, l *lane.Lane, c *command.Connect, prev command.Owner) (silent, lost bool, err error) {
	for began := time.Now(); !gw.isGone(prev); {
		resp, err := gw.askHandOver(ctx, c, prev, time.Since(began))
		switch {
		case err != nil && ctx.Err() == nil:
			return true, true, nil
		case len(resp) > 0:
			lost, err = pushHandedOver(l, resp)
			return false, lost, err
		case local.Sleep(ctx, lane.Retry) != nil:
			return false, false, fmt.Errorf("%w: the client's previous connection on %s is still busy", session.ErrUnavailable, prev.Node)
		}
	}
	return true, true, nil
}

func (gw *Gateway) askHandOver(ctx context.Context, c *command.Connect, prev command.Owner, waited time.Duration) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if !c.HasWill && c.Version < byte(mqtt.V5) && prev.Node != gw.NodeID {
		// This client risks only a redelivery, so it waits for a frozen node no longer than a SUBACK would.
		gw.Go(func() {
			if local.Sleep(ctx, handOverAfter+lapsePoll) == nil && gw.awaitLapse(ctx, prev, func(l lapse) bool { return l.overdue }) == nil {
				cancel()
			}
		})
	}
	body := wire.Ref(nil, command.SessionRef{SessionKey: c.Key, Epoch: prev.Epoch})
	body = wire.Bytes(wire.Uint(body, uint64(waited.Milliseconds())), gw.NodeID)
	body = wire.Uint(body, prev.Incarnation)
	return gw.reach(ctx, prev.Node, wire.AskHandOver, body)
}

func pushHandedOver(l *lane.Lane, resp []byte) (lost bool, err error) {
	d := wire.Dec{B: resp}
	for range d.Count() {
		cmd := d.Bytes()
		if len(cmd) == 0 {
			return false, wire.ErrMalformed
		}
		if !l.Push(func(dst []byte) []byte { return append(dst, cmd...) }, nil) {
			return false, session.ErrUnavailable
		}
	}
	lost = len(d.B) > 0 && d.Bool()
	return lost, d.Err()
}

// answerHandOver handles wire.AskHandOver. It needs no commit, so a client can leave a node that does not reach
// the leader of its shard.
func (gw *Gateway) answerHandOver(ctx context.Context, d *wire.Dec) ([]byte, error) {
	ref, waited, from, incarnation := d.Ref(), time.Duration(d.Uint())*time.Millisecond, d.String(), d.Uint()
	if err := d.Err(); err != nil {
		return nil, err
	}
	// A DISCONNECT or an acknowledgement may be unread behind a paused publish. Later pauses do not count, because
	// a connection that keeps publishing could otherwise prevent its takeover.
	cutoff := time.Now().Add(goodbyeGrace - waited)
	if waited < pausePatience && gw.goodbyes.pausedBefore(ref, cutoff) {
		return nil, nil
	}
	connecting := gw.goodbyes.interrupt(ref)
	c, ok := gw.server.Client(ref.SessionKey)
	ctx, cancel := context.WithTimeout(ctx, handOverAfter)
	defer cancel()
	_ = gw.goodbyes.wait(ctx, ref, connecting || ok && c.Epoch == ref.Epoch) // the reply has what is not committed
	if waited < pausePatience && gw.goodbyes.pausedBefore(ref, cutoff) || gw.server.Yield(ref, from == gw.NodeID) {
		return nil, nil
	}
	disconnect := gw.goodbyes.uncommitted(ref)
	if waited < pausePatience && gw.delaysWill(ref, disconnect) || gw.goodbyes.pausedBefore(ref, cutoff) {
		return nil, nil
	}
	routing := gw.groups.Routing()
	if routing == nil {
		return nil, session.ErrUnavailable // this process has just started
	}
	cmds := gw.cursors.encode(ref)
	for _, ack := range routing.SessionLane(ref.SessionKey).PendingAcks(ref) {
		cmds = append(cmds, command.AppendAck(nil, &ack))
	}
	if disconnect != nil {
		cmds = append(cmds, command.AppendDisconnect(nil, disconnect))
	}
	resp := wire.Uint(nil, uint64(len(cmds)))
	for _, cmd := range cmds {
		resp = wire.Bytes(resp, cmd)
	}
	if incarnation != 0 { // read last, because the lanes drop a Disconnect only after the incarnation has ended
		resp = wire.Bool(resp, incarnation != gw.Incarnation.Load())
	}
	return resp, nil
}
