package gateway

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A client that says DISCONNECT 0x00 and connects again at once can be faster than its Disconnect, through
// another gateway or, on a busy one, through the same. To the shard that is a takeover: the will that was
// withdrawn would be sent (I15), and a session that was to end with the DISCONNECT (Session Expiry 0) would
// go on, with its old subscriptions. So before a session is taken over that depends on it, the gateway of the
// old connection is asked how that one ended.

const (
	// goodbyeTimeout bounds how long a CONNECT waits for the answer: a gateway that hangs must not keep its clients from the others.
	goodbyeTimeout = time.Second
	// goodbyeGrace is how long a connection that lives may take to hear a goodbye that is on its way, or in its socket. On two
	// processors with a load of ten 99 of 100 were heard within 65 ms. A takeover waits for it in vain.
	goodbyeGrace = 100 * time.Millisecond
)

// goodbyes are the connections that have ended and whose Disconnect has not returned, one for each such command in the lanes; and, for
// goodbyeGrace, those that were asked about while they lived.
type goodbyes struct {
	mu sync.Mutex
	m  map[command.SessionRef]goodbye // guarded by mu
}

type goodbye struct {
	said bool
	done chan struct{} // closed when nobody needs to wait any more; nil as long as nobody does
}

func newGoodbyes() *goodbyes { return &goodbyes{m: map[command.SessionRef]goodbye{}} }

// begin notes that a connection has ended; end, that the shard knows, or will not hear of it from here.
func (g *goodbyes) begin(ref command.SessionRef) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.m[ref] = goodbye{said: true, done: g.m[ref].done}
}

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

// wait returns when the shard knows how a connection ended, or when one that lives has said nothing.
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
	if !b.said {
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
	if !g.m[ref].said {
		g.endLocked(ref)
	}
}

// answerGoodbye answers for a connection of this node.
func (gw *Gateway) answerGoodbye(ctx context.Context, d *wire.Dec) ([]byte, error) {
	ref := d.Ref()
	if err := d.Err(); err != nil {
		return nil, err
	}
	c, ok := gw.server.Client(ref.SessionKey)
	return nil, gw.goodbyes.wait(ctx, ref, ok && c.Epoch == ref.Epoch)
}

// hearGoodbye returns when the shard knows whether the client of a connection has said goodbye. A node that is down or does not answer
// has heard nothing: then the will is right.
func (gw *Gateway) hearGoodbye(ctx context.Context, key command.SessionKey, prev command.Owner) {
	if !placement.Up(gw.groups.View(), prev.Node) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, goodbyeTimeout)
	defer cancel()
	_, _ = gw.peers.Ask(ctx, prev.Node, wire.AskGoodbye, wire.Ref(nil, command.SessionRef{SessionKey: key, Epoch: prev.Epoch}))
}
