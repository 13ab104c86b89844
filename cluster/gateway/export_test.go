package gateway

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/lookup"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Sharers is how many connections of this node count as members of shares.
func (gw *Gateway) Sharers() int { return int(gw.sharers.count.Load()) }

// Ordering is how many messages wait for a retained one, or are one that is on its way.
func (gw *Gateway) Ordering() int { return int(gw.order.busy.Load()) }

// PendingReplays is how many filters of a session are not at the end of their retained messages.
func (gw *Gateway) PendingReplays(client string) int {
	key := command.SessionKey{ClientID: client}
	return len(gw.groups.Replica(gw.groups.SessionShard(key)).State.Replays(key))
}

// AbandonRetained uploads the payload of a retained message, and makes the message fail before it is stored.
func (gw *Gateway) AbandonRetained(m *command.Message, cause string) error {
	o := &outgoing{msg: m, raw: m.Append(nil)}
	o.routing, _, _ = gw.lookup("", m.Topic)
	if err := gw.uploadRetained(gw.Ctx, o); err != nil {
		return err
	}
	r := newOrderRig()
	r.send(string(m.Topic), "retained", true, 0)
	r.send(string(m.Topic), "plain", false, 0)
	switch cause {
	case "full queue":
		r.held = maxOrderBytes
		r.add(o, 0, func(session.Outcome) {})
	case "earlier failure":
		r.add(o, 0, func(session.Outcome) {})
		r.log.answers["retained"](command.Result{}, 0, local.ErrNoLeader)
	case "failed lookup":
		node := noHolder{gw.keyed, make(chan struct{})}
		defer close(node.start)
		k := &keyedRoutes{Gateway: gw, met: gw.keyed.met, queue: lookup.NewQueue(lookup.NewClient(gw.Ctx, node, gw.keyed.met))}
		k.queue.Add("", m.Topic, lookup.Step{Fail: func(error) {}})
		k.delaysStore(o, func(command.Result, uint64, error) {})
	}
	return nil
}

// noHolder is a node whose lookups fail once start is closed.
type noHolder struct {
	lookup.Node
	start chan struct{}
}

func (n noHolder) Go(fn func()) { n.Node.Go(func() { <-n.start; fn() }) }

func (noHolder) Limit() time.Duration { return 0 }

func (noHolder) Ask(context.Context, string, byte, []byte) ([]byte, error) {
	return nil, local.ErrUnreachable
}
