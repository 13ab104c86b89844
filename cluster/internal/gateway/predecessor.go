package gateway

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// closePatience is how long a CONNACK waits for another node to close the replaced connection. After that
	// only the publishes of the new connection wait.
	closePatience = 100 * time.Millisecond
	// relayAfter is how long a request waits for a node before it is also sent through the control leader.
	relayAfter = 150 * time.Millisecond
	// lapsePoll is the interval at which the control leader is asked about a node that does not reply.
	lapsePoll = 40 * time.Millisecond
)

// predecessor is a connection that a takeover has replaced. It is fenced once it cannot publish
// any more: its node has closed it, is down, or has let its routing lease lapse since the takeover (I9).
type predecessor struct {
	gw    *Gateway
	key   command.SessionKey
	owner command.Owner
	tried chan struct{} // closed when the CONNACK need wait no longer
	done  chan struct{} // closed when err is set, and the connection's messages delay no successor
	err   error
}

// replace starts to fence the connections that the result of a Connect names.
func (g *publishGate) replace(key command.SessionKey, res *command.Result) {
	gw := g.gw
	for _, o := range append([]command.Owner{res.Prev}, res.Earlier...) {
		// The session server closes a connection of this node before the CONNACK.
		if o.Epoch != 0 && o.Node != gw.NodeID && !gw.isGone(o) {
			g.unconfirmed.Add(1)
			g.prev = append(g.prev, gw.startFence(key, o, func() { g.unconfirmed.Add(-1) }))
		}
	}
}

func (gw *Gateway) startFence(key command.SessionKey, owner command.Owner, confirmed func()) *predecessor {
	p := &predecessor{gw: gw, key: key, owner: owner, tried: make(chan struct{}), done: make(chan struct{})}
	gw.Go(func() {
		tried := sync.OnceFunc(func() { close(p.tried) })
		done := sync.OnceFunc(func() {
			close(p.done)
			tried()
		})
		defer done()
		began := time.Now()
		ctx, cancel := context.WithTimeout(gw.Ctx, closePatience)
		defer cancel()
		unfinished, err := gw.peers.Ask(ctx, owner.Node, wire.AskClose, p.request())
		if err != nil {
			tried()
			unfinished, p.err = p.fence(gw.Ctx)
		}
		limit := time.AfterFunc(flowPatience-time.Since(began), done)
		defer limit.Stop()
		for len(unfinished) > 0 {
			if d := (wire.Dec{B: unfinished}); d.Bool() {
				done()
			}
			if local.Sleep(gw.Ctx, time.Since(began)/8) != nil {
				return
			}
			unfinished, err = gw.reach(gw.Ctx, owner.Node, wire.AskClose, p.request())
		}
		if err == nil {
			confirmed()
		}
	})
	return p
}

// isGone reports whether the process of a connection has lost its node lease. A process of which this node has
// not heard yet is not gone.
func (gw *Gateway) isGone(o command.Owner) bool {
	rec := gw.groups.View().Nodes[o.Node]
	return rec != nil && (rec.Incarnation > o.Incarnation || rec.Incarnation == o.Incarnation && !rec.Up)
}

func (p *predecessor) request() []byte {
	return wire.Ref(nil, command.SessionRef{SessionKey: p.key, Epoch: p.owner.Epoch})
}

// awaitFenced returns nil once the connection is fenced.
func (p *predecessor) awaitFenced(ctx context.Context) error {
	select {
	case <-p.done:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if p.err != nil { // the failure may be long past
		_, err := p.fence(ctx)
		return err
	}
	return nil
}

// fence waits until the connection's node has closed it, or cannot route. It returns the node's reply, if any.
func (p *predecessor) fence(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, p.gw.groups.OutcomeLimit())
	defer cancel()
	resp, err := p.gw.firstReply(ctx, lapsePoll, func(ctx context.Context) ([]byte, error) {
		for {
			resp, err := p.gw.reach(ctx, p.owner.Node, wire.AskClose, p.request())
			if err == nil || local.Sleep(ctx, relayAfter) != nil {
				return resp, err
			}
		}
	}, func(ctx context.Context) ([]byte, error) {
		return nil, p.gw.awaitLapse(ctx, p.owner, func(l lapse) bool { return l.expired })
	})
	if err != nil {
		return nil, fmt.Errorf("close the client's previous connection on %s: %w", p.owner.Node, err)
	}
	return resp, nil
}

// Replaced implements session.Sessions. The connection has lost its session, so the Disconnect only makes the shard
// stop naming it to its successors, and nobody waits for it. If the lane is closed, the end of the incarnation has the
// same effect.
func (gw *Gateway) Replaced(ref command.SessionRef) {
	gw.afterFlow(ref, publish.Finished, gw.groups.OutcomeLimit(), func() {
		cmd := command.Disconnect{Ref: ref, Reason: command.DisconnectLost}
		encode := func(dst []byte) []byte { return command.AppendDisconnect(dst, &cmd) }
		_ = gw.sessionLane(ref.SessionKey).AddSettlement(gw.OriginLanes(), 0, encode, nil)
	})
}

// answerClose handles wire.AskClose. The reply is empty unless the connection still has messages in flight.
func (gw *Gateway) answerClose(ctx context.Context, d *wire.Dec) ([]byte, error) {
	ref := d.Ref()
	if err := d.Err(); err != nil {
		return nil, err
	}
	if gw.kick(ref, mqtt.SessionTakenOver); gw.endFlow(ref) && !gw.awaitFlow(ctx, ref, publish.Finished, closePatience/4) {
		return wire.Bool(nil, !gw.flows.Pending(ref, publish.Passable)), nil
	}
	return nil, nil
}

// lapse is the reply to wire.AskLapse.
type lapse struct{ expired, overdue bool }

// awaitLapse returns nil when the control leader's reply about a node is enough, or when the process is gone.
func (gw *Gateway) awaitLapse(ctx context.Context, o command.Owner, enough func(lapse) bool) error {
	for !gw.isGone(o) {
		if l, err := gw.lapseChecks.Join(o.Node).Wait(ctx); err == nil && enough(l) {
			break
		}
		if err := local.Sleep(ctx, lapsePoll); err != nil {
			return err
		}
	}
	return nil
}

// checkLapse is the request of Gateway.lapseChecks.
func (gw *Gateway) checkLapse(node string, _ []struct{}) (lapse, error) {
	ctx, cancel := context.WithTimeout(gw.Ctx, ask.Brief)
	defer cancel()
	resp, err := gw.groups.AskLeader(ctx, 0, wire.AskLapse, wire.Bytes(nil, node))
	if err != nil {
		return lapse{}, err
	}
	d := wire.Dec{B: resp}
	l := lapse{expired: d.Bool(), overdue: d.Bool()}
	return l, d.Err()
}

// reach sends an idempotent request to a node, directly and through the control leader. A node that keeps its
// leases has a link to that leader, so one broken link does not make it look failed.
func (gw *Gateway) reach(ctx context.Context, node string, q byte, body []byte) ([]byte, error) {
	direct := func(ctx context.Context) ([]byte, error) { return gw.peers.Ask(ctx, node, q, body) }
	if node == gw.NodeID {
		return direct(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, goodbyeTimeout)
	defer cancel()
	return gw.firstReply(ctx, relayAfter, direct, func(ctx context.Context) ([]byte, error) {
		return gw.groups.AskLeader(ctx, 0, wire.AskRelay, append(wire.Uint(wire.Bytes(nil, node), uint64(q)), body...))
	})
}

// answerRelay handles wire.AskRelay.
func (gw *Gateway) answerRelay(ctx context.Context, d *wire.Dec) ([]byte, error) {
	node, q := d.String(), d.Uint()
	if d.Bad || q != uint64(wire.AskHandOver) && q != uint64(wire.AskClose) {
		return nil, wire.ErrMalformed
	}
	ctx, cancel := context.WithTimeout(ctx, goodbyeTimeout)
	defer cancel()
	return gw.peers.Ask(ctx, node, byte(q), d.B)
}

// firstReply returns the first successful result of two requests, and cancels the other. The second one starts
// after delay, or when the first has failed.
func (gw *Gateway) firstReply(ctx context.Context, delay time.Duration, first, second func(context.Context) ([]byte, error)) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var resp []byte
	var err error
	done := make(chan struct{})
	gw.Go(func() {
		defer close(done)
		if resp, err = first(ctx); err == nil {
			cancel()
		}
	})
	select {
	case <-done:
	case <-time.After(delay):
	}
	if ctx.Err() == nil {
		if other, failed := second(ctx); failed == nil {
			return other, nil
		}
	}
	<-done
	return resp, err
}
