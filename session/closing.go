package session

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Closings is an optional interface of Sessions, for a backend that takes part in closing a connection.
type Closings interface {
	// Replaced is called instead of Disconnect for a connection that a takeover has closed. It must not block.
	Replaced(ref command.SessionRef)
	// AwaitDisconnect blocks until the connection's Disconnect is committed. After an error, the outcome is unknown.
	AwaitDisconnect(ctx context.Context, ref command.SessionRef) error
}

// settleClose runs before the socket closes. A client takes the close after its DISCONNECT as the confirmation of
// that packet and of its acknowledgements, so no later takeover may override them (I8, I15). If the commit is not
// confirmed, the connection is reset instead.
func (c *Conn) settleClose() {
	backend, ok := c.srv.be.Sessions.(Closings)
	ref := c.params.ref
	if d := c.params.meta.device; d != nil {
		ref = d.ref // an empty wake has no other
	}
	if !ok || ref.Epoch == 0 {
		return
	}
	switch kind := c.life.closeCause().kind; {
	case kind == closeClient:
		err := backend.AwaitDisconnect(c.srv.lifetime, ref)
		if nc, ok := c.deps.nc.(interface{ Reset() }); ok && err != nil {
			nc.Reset()
		}
	case kind == closeTakeover && !c.life.yielded.Load():
		backend.Replaced(ref)
	}
}
