package conformance

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/quicport"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

// transportVariable selects the transport of the raw client: tcp (the default) or quic.
const transportVariable = "FLOTILLA_TRANSPORT"

// quicSite gives each broker a QUIC listener, and dials it. A nil *quicSite stands for TCP.
type quicSite struct {
	serverTLS, clientTLS *tls.Config
}

func newQUICSite() (*quicSite, error) {
	switch name := os.Getenv(transportVariable); name {
	case "", "tcp":
		return nil, nil
	case "quic":
		q := &quicSite{}
		var err error
		q.serverTLS, q.clientTLS, err = harness.SelfSigned()
		return q, err
	default:
		return nil, fmt.Errorf("%s is %q: use tcp or quic", transportVariable, name)
	}
}

// listen adds the listener. It takes the number of the node's cluster port, which no other test has.
func (q *quicSite) listen(cfg *cluster.Config) {
	if q != nil {
		cfg.Listeners = append(cfg.Listeners, transport.ClientConfig{
			Name: "quic", Protocol: transport.ProtocolQUIC, Addr: cfg.ClusterAddr, TLS: q.serverTLS,
		})
	}
}

func (q *quicSite) dial(n *cluster.Node) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if q == nil {
		return n.Cfg.Network.Dial(ctx, n.Addrs().MQTT)
	}
	simulated, ok := n.Cfg.Network.(*transporttest.Node)
	if !ok {
		return quicport.Dial(ctx, nil, n.Addrs().Cluster, q.clientTLS)
	}
	remote, err := simulated.ResolveUDP(n.Addrs().Cluster)
	if err != nil {
		return nil, err
	}
	socket, err := simulated.ListenPacket(":0")
	if err != nil {
		return nil, err
	}
	return quicport.DialPacket(ctx, socket, remote, q.clientTLS)
}
