package conformance

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/quicport"
	"github.com/flotilla-mqtt/flotilla/transport"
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
	if q == nil {
		return net.DialTimeout("tcp", n.Addrs().MQTT, patience)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return quicport.Dial(ctx, nil, n.Addrs().Cluster, q.clientTLS)
}
