package listener

import (
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/kafka"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// UseKafka sets the server of the Kafka listeners. It calls open only if there is such a listener, and must precede
// AcceptAll.
func (ps *Ports) UseKafka(open func() *kafka.Server) {
	for i, w := range ps.networks {
		if w.protocol == transport.ProtocolKafka && ps.ports[i] != nil && ps.kafka == nil {
			ps.kafka = open()
		}
	}
}

// handOverKafka gives a connection to the Kafka server.
func (ps *Ports) handOverKafka(conn *transport.Conn, way *portNetwork, proven *session.Proven) {
	if way.shut() || ps.kafka == nil {
		_ = conn.Close()
		return
	}
	meta := metaOf(conn, proven)
	ps.Go(func() { ps.kafka.Serve(ps.Ctx, conn, meta, ps.Cfg.Advertise[way.name]) })
}
