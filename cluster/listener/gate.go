package listener

import (
	"net"
	"sync"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// gate decides whether a UDP or Kafka port takes new clients.
type gate struct {
	base *transport.PacketPort // nil on TCP
	way  *portNetwork

	mu      sync.Mutex
	serving bool   // the node has begun to accept clients
	level   uint32 // the cluster's feature level
	waiting bool   // the port serves nobody because of the level, and has logged that
}

// update applies a change under the lock, and makes the port follow.
func (g *gate) update(change func()) {
	g.mu.Lock()
	change()
	level, waited := g.level, g.waiting
	protocol, needs := g.way.needs()
	waiting := g.serving && level < needs
	if g.waiting = waiting; g.base != nil {
		g.base.SetShut(!g.serving || waiting || g.way.shut())
	}
	g.mu.Unlock()
	switch name := zap.String("listener", g.way.name); {
	case waiting && !waited:
		g.way.lg.Warn("the "+protocol+" listener serves no clients until all nodes of the cluster are upgraded",
			zap.String("event", "config.warning"), name, zap.Uint32("feature_level", level),
			zap.Uint32("needs", needs))
	case waited && !waiting:
		g.way.lg.Info("the "+protocol+" listener now serves clients", zap.String("event", "listener.up"), name,
			zap.Stringer("addr", g.addr()))
	}
}

func (g *gate) addr() net.Addr {
	if g.base == nil {
		return g.way.socket.Load().Addr()
	}
	return g.base.Addr()
}

// needs returns the name of a protocol that waits for a feature level, and that level.
func (w *portNetwork) needs() (protocol string, level uint32) {
	switch w.protocol {
	case transport.ProtocolSN:
		return "MQTT-SN", local.FeatureMQTTSN
	case transport.ProtocolKafka:
		return "Kafka", local.FeatureKafka
	}
	return "", 0
}

// FollowLevel tells the ports the feature level of the cluster, which MQTT-SN and Kafka listeners wait for.
func (ps *Ports) FollowLevel(level uint32) {
	for _, w := range ps.networks {
		if g := w.gate; g != nil {
			g.update(func() { g.level = max(g.level, level) })
		}
	}
}

// begin lets a port with a gate take clients.
func (w *portNetwork) begin() {
	if g := w.gate; g != nil {
		g.update(func() { g.serving = true })
	}
}

// awaitsLevel reports whether the port serves nobody because the cluster's feature level is too low.
func (w *portNetwork) awaitsLevel() bool {
	if w.gate == nil {
		return false
	}
	w.gate.mu.Lock()
	defer w.gate.mu.Unlock()
	return w.gate.waiting
}
