package gateway

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A client may send DISCONNECT 0x00 and connect again at once. Its Connect command can then overtake its
// Disconnect, through another gateway or through the same busy one. The shard would see a takeover and send
// the withdrawn will (I15). A session that was to end (Session Expiry 0) would go on with its old
// subscriptions. Before such a takeover, the new gateway therefore asks the old one how the connection ended.

const (
	// goodbyeTimeout is how long the old node may be silent before a takeover treats it as failed. A gateway
	// that hangs must not keep its clients from moving to another one.
	goodbyeTimeout = time.Second
	// goodbyeGrace is how long a live connection gets to read a DISCONNECT that is on its way or in its
	// socket. On two processors with a load of ten, 99 % take less than 65 ms. A real takeover waits the
	// whole time.
	goodbyeGrace = 100 * time.Millisecond
)

// AwaitDisconnect implements session.Sessions. It gives up only after more than a node lease, so the node has
// then failed or lost the shard's quorum (U2). A takeover can still collect the command after that.
func (gw *Gateway) AwaitDisconnect(ctx context.Context, ref command.SessionRef) error {
	ctx, cancel := context.WithTimeout(ctx, gw.groups.OutcomeLimit())
	defer cancel()
	defer context.AfterFunc(gw.Ctx, cancel)()
	if err := gw.goodbyes.wait(ctx, ref, false); err != nil {
		return err
	}
	if !gw.lease.Held() { // the lanes drop their commands with the lease
		return local.ErrLeaseLost
	}
	return nil
}

// goodbyes has an entry for each ended connection whose Disconnect is still in a lane. A live connection has
// an entry for goodbyeGrace after a gateway has asked about it.
type goodbyes struct {
	mu sync.Mutex
	m  map[command.SessionRef]goodbye // guarded by mu
	// paused holds the time since which a connection waits in its publishGate. Guarded by mu.
	paused map[command.SessionRef]time.Time
	// connecting holds the CONNECTs that are committed and wait for their CONNACK. Guarded by mu.
	connecting map[command.SessionRef]context.CancelFunc
}

type goodbye struct {
	cmd  *command.Disconnect // nil while the connection is open
	done chan struct{}       // closed when the wait is over; nil while nobody waits
}

func newGoodbyes() *goodbyes {
	return &goodbyes{
		m: map[command.SessionRef]goodbye{}, paused: map[command.SessionRef]time.Time{},
		connecting: map[command.SessionRef]context.CancelFunc{},
	}
}

// pause notes that a connection reads nothing until resume is called.
func (g *goodbyes) pause(ref command.SessionRef) (resume func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.paused[ref] = time.Now()
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.paused, ref)
	}
}

// pausedBefore reports whether a connection is in a pause that began before the given time.
func (g *goodbyes) pausedBefore(ref command.SessionRef, t time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	since, ok := g.paused[ref]
	return ok && since.Before(t)
}

// connect notes a CONNECT that waits for its CONNACK, until done is called. interrupt cancels the context.
func (g *goodbyes) connect(ctx context.Context, ref command.SessionRef) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancel(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.connecting[ref] = cancel
	return ctx, func() {
		cancel()
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.connecting, ref)
	}
}

// interrupt fails a CONNECT that still waits for its CONNACK, so that a takeover does not publish its will. It
// reports whether there was one.
func (g *goodbyes) interrupt(ref command.SessionRef) bool {
	g.mu.Lock()
	cancel, ok := g.connecting[ref]
	g.mu.Unlock()
	if ok {
		cancel()
	}
	return ok
}

// uncommitted returns the Disconnect of a connection that has ended without the shard's knowledge, or nil.
func (g *goodbyes) uncommitted(ref command.SessionRef) *command.Disconnect {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.m[ref].cmd
}

// begin notes that a connection has ended.
func (g *goodbyes) begin(cmd *command.Disconnect) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.m[cmd.Ref] = goodbye{cmd: cmd, done: g.m[cmd.Ref].done}
}

// end notes that the shard has applied the Disconnect, or will never get it from this node.
func (g *goodbyes) end(ref command.SessionRef) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.endLocked(ref)
}

func (g *goodbyes) endLocked(ref command.SessionRef) {
	if done := g.m[ref].done; done != nil {
		close(done)
	}
	delete(g.m, ref)
}

// wait returns when the shard knows how a connection ended, or when a live connection has not ended within
// goodbyeGrace.
func (g *goodbyes) wait(ctx context.Context, ref command.SessionRef, lives bool) error {
	g.mu.Lock()
	b, ok := g.m[ref]
	if !ok && !lives {
		g.mu.Unlock()
		return nil
	}
	if b.done == nil {
		b.done = make(chan struct{})
		g.m[ref] = b
	}
	g.mu.Unlock()
	if b.cmd == nil {
		time.AfterFunc(goodbyeGrace, func() { g.silent(ref) })
	}
	select {
	case <-b.done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// silent ends the wait for a connection that still lives.
func (g *goodbyes) silent(ref command.SessionRef) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.m[ref].cmd == nil {
		g.endLocked(ref)
	}
}
