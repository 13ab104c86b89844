package sessiontest

import (
	"context"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// publishGate is the session.PublishGate of one connection.
type publishGate struct {
	n        *Node
	ref      command.SessionRef
	hasWill  bool
	inFlight atomic.Int32
	// relayed has the topics of the retained QoS 0 messages that had queued subscribers. Only the reader uses it.
	relayed map[string]bool
}

func (n *Node) newGate(ref command.SessionRef, req *session.ConnectRequest) *publishGate {
	return &publishGate{n: n, ref: ref, hasWill: req.Will != nil || req.Device, relayed: map[string]bool{}}
}

// Pass implements session.PublishGate. It never waits, because the messages of earlier connections took effect at once.
func (*publishGate) Pass(context.Context, command.SessionRef, *command.Message) error { return nil }

// LacksSpace implements session.PublishGate.
func (g *publishGate) LacksSpace(_ context.Context, _ string, m *command.Message) bool {
	return string(m.Topic) == g.n.cl.currentFaults().FullTopic
}

// ViaShard implements session.PublishGate.
func (g *publishGate) ViaShard(topic []byte) bool { return g.relayed[string(topic)] }

// Publish implements session.PublishGate. It fails once the connection has lost its session.
func (g *publishGate) Publish(ctx context.Context, tenant string, m *command.Message, done func(session.Outcome)) {
	g.n.cl.mu.Lock()
	replaced := g.n.cl.current(g.ref) == nil
	g.n.cl.mu.Unlock()
	if m.QoS == 0 && m.Retain && g.n.FanOut(tenant, m) > 0 {
		g.relayed[string(m.Topic)] = true
	}
	switch {
	case replaced && done != nil:
		done(session.Outcome{Err: session.ErrStale})
	case replaced:
	case done == nil:
		g.n.Publish(ctx, tenant, m, nil)
	default:
		g.inFlight.Add(1)
		g.n.Publish(ctx, tenant, m, func(out session.Outcome) {
			g.inFlight.Add(-1)
			done(out)
		})
	}
}

// DelaysWill implements session.PublishGate.
func (g *publishGate) DelaysWill(command.SessionRef) bool { return g.hasWill && g.inFlight.Load() > 0 }

// InDoubt implements session.PublishGate.
func (g *publishGate) InDoubt() bool { return g.n.cl.currentFaults().InDoubt }
