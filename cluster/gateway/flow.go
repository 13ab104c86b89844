package gateway

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

var _ session.Flow = (*publishGate)(nil)

// flowPatience is how long a CONNACK waits for the messages of the client's earlier connections, so that a client that
// reconnects in a loop cannot get ahead of them. After that only the QoS 0 publishes of the new connection wait.
const flowPatience = 250 * time.Millisecond

// endFlow notes that a connection is closed, and reports whether the client's messages are still in flight. They get
// one node lease, after which a target that has failed is down.
func (gw *Gateway) endFlow(ref command.SessionRef) (unfinished bool) {
	if unfinished = gw.flows.End(ref, gw.groups.LeaseLength()); unfinished {
		gw.flowChecks.Join(struct{}{})
	}
	return unfinished
}

// checkFlows is the request of Gateway.flowChecks. While a node is failing, it skips the flows that lack confirmations.
// That node's subscribers would otherwise delay wills and reconnected clients for everybody until it is down.
func (gw *Gateway) checkFlows(struct{}, []struct{}) (struct{}, error) {
	for {
		stalled, more := gw.flows.Stalled()
		if len(stalled) > 0 && gw.anyNodeOverdue() {
			for _, f := range stalled {
				f.Skip()
			}
		}
		if err := local.Sleep(gw.Ctx, closePatience); err != nil || !more {
			return struct{}{}, err
		}
	}
}

// anyNodeOverdue reports whether the control leader has stopped hearing from another node that is still up.
func (gw *Gateway) anyNodeOverdue() bool {
	for id, rec := range gw.groups.View().Nodes {
		if !rec.Up || id == gw.NodeID {
			continue
		}
		if l, err := gw.lapseChecks.Join(id).Wait(gw.Ctx); err != nil || l.overdue {
			return err == nil
		}
	}
	return false
}

// afterFlow calls fn when the flow of a closed connection has reached a milestone, or after limit. It does not block.
func (gw *Gateway) afterFlow(ref command.SessionRef, m publish.Milestone, limit time.Duration, fn func()) {
	if !gw.endFlow(ref) {
		fn()
		return
	}
	gw.Go(func() {
		gw.awaitFlow(gw.Ctx, ref, m, limit)
		fn()
	})
}

// awaitFlow reports whether the flow of a closed connection reaches a milestone within limit.
func (gw *Gateway) awaitFlow(ctx context.Context, ref command.SessionRef, m publish.Milestone, limit time.Duration) bool {
	if !gw.flows.Pending(ref, m) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return gw.flows.Await(ctx, ref, m)
}

// before stands for the earlier connections of a client.
func before(ref command.SessionRef) command.SessionRef {
	ref.Epoch--
	return ref
}

// deferWill makes a connection's will follow the messages that its predecessors are known to have in flight, even if
// it never publishes. It does not wait for a node that has not replied (U1).
func (g *publishGate) deferWill(ref command.SessionRef) {
	if !g.client.HasWill {
		return
	}
	gw := g.gw
	busy := slices.DeleteFunc(slices.Clone(g.prev), func(p *predecessor) bool { return !isClosed(p.done) || p.isPassable() })
	if len(busy) == 0 && !gw.flows.Pending(before(ref), publish.Passable) {
		return
	}
	release := gw.flows.DeferWill(ref)
	gw.Go(func() {
		defer release()
		gw.awaitPredecessors(ref, busy)
	})
}

// awaitPredecessors waits for the flows of a client's earlier connections: those on this node, and those in prev.
func (gw *Gateway) awaitPredecessors(ref command.SessionRef, prev []*predecessor) {
	gw.flows.Await(gw.Ctx, before(ref), publish.Passable)
	for _, p := range prev {
		<-p.passable
	}
}

// open starts the flow of a connection at its first publish. Its predecessors are fenced by then.
func (g *publishGate) open(ref command.SessionRef) {
	gw, prev := g.gw, slices.DeleteFunc(g.prev, (*predecessor).isPassable)
	if g.flow, g.prev = gw.flows.Open(ref, g.client), nil; !gw.endFlow(before(ref)) && len(prev) == 0 {
		return
	}
	early := &earlyPublishes{started: make(chan struct{})}
	g.early = early
	g.unconfirmed.Add(1)
	gw.Go(func() {
		defer g.unconfirmed.Add(-1)
		gw.awaitPredecessors(ref, prev)
		early.start()
		gw.flows.Await(gw.Ctx, before(ref), publish.Finished)
	})
}

// Publish implements session.Flow.
func (g *publishGate) Publish(ctx context.Context, tenant string, m *command.Message, done func(session.Outcome)) {
	switch {
	case !g.flow.Hold(): // the client's next connection may have published already
		g.gw.reportOutcome(tenant, m, done)(session.Outcome{Err: session.ErrStale, Reason: "taken_over"})
	case m.QoS > 0:
		g.gw.publish(ctx, g.flow, tenant, m, done)
	case g.early != nil && g.keep(tenant, cloneMessage(m), done):
		return
	default:
		g.early = nil
		g.gw.publish(ctx, g.flow, tenant, m, done)
	}
	g.flow.Release()
}

// ViaShard implements session.Flow.
func (g *publishGate) ViaShard(topic []byte) bool { return g.flow.ViaShard(topic) }

// DelaysWill implements session.Flow.
func (g *publishGate) DelaysWill(ref command.SessionRef) bool { return g.gw.flows.DelayWill(ref) }

// InDoubt implements session.Flow.
func (g *publishGate) InDoubt() bool { return g.unconfirmed.Load() > 0 }

// earlyPublishes holds the first QoS 0 messages of a connection until its predecessors are passable. If they stopped
// the reader instead, the client's next CONNECT could discard them.
type earlyPublishes struct {
	started chan struct{} // closed under mu, when the last message has started
	// The reader owns these two.
	bytes    int
	retained []string // the topics of the retained messages

	mu   sync.Mutex
	list []func()
}

// maxEarlyBytes bounds earlyPublishes. Further messages stop the reader.
const maxEarlyBytes = 64 << 10

// admits reports whether a message may pass the gate now. Above QoS 0 it follows only a retained message of its topic,
// because the client knows which of those publishes lack an acknowledgement, and resends them or gives them up (U1).
func (e *earlyPublishes) admits(m *command.Message) bool {
	switch {
	case e == nil:
		return true
	case m.QoS > 0:
		return !m.Retain || !slices.Contains(e.retained, string(m.Topic))
	}
	return m.Body.Size == 0 && e.bytes+m.Size() <= maxEarlyBytes
}

// keep adds a message to g.early, unless all of those have started.
func (g *publishGate) keep(tenant string, m *command.Message, done func(session.Outcome)) bool {
	e := g.early
	e.mu.Lock()
	defer e.mu.Unlock()
	if isClosed(e.started) {
		return false
	}
	if e.bytes += m.Size() + queuedOverhead; m.Retain {
		e.retained = append(e.retained, string(m.Topic))
	}
	e.list = append(e.list, func() {
		defer g.flow.Release()
		m.ViaShard = m.ViaShard || g.flow.ViaShard(m.Topic)
		g.gw.publish(g.gw.Ctx, g.flow, tenant, m, done)
	})
	return true
}

func (e *earlyPublishes) start() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for ; len(e.list) > 0; e.mu.Lock() {
		next := e.list[0]
		e.list = e.list[1:]
		e.mu.Unlock()
		next()
	}
	e.list = nil
	close(e.started)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
