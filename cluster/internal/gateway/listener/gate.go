package listener

import (
	"sync"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// gate decides whether a UDP port takes new clients.
type gate struct {
	base *transport.PacketPort
	way  *portNetwork

	mu      sync.Mutex
	serving bool // the node has begun to accept clients
}

// update applies a change under the lock, and makes the port follow.
func (g *gate) update(change func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change()
	g.base.SetShut(!g.serving || g.way.shut())
}

// begin lets a port with a gate take clients.
func (w *portNetwork) begin() {
	if g := w.gate; g != nil {
		g.update(func() { g.serving = true })
	}
}
