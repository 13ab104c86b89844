package listener_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// TestFurtherListeners: clients come in through ports of their own names, one
// of them behind a proxy whose word on the client's address counts.
func TestFurtherListeners(t *testing.T) {
	t.Parallel()
	plain, proxied := clustertest.FreePort(t), clustertest.FreePort(t)
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Listeners = []transport.ClientConfig{
		{Name: "lan", Addr: plain},
		{Name: "lb", Addr: proxied, Proxy: transport.ProxyV1, TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}},
	}
	n, _ := clustertest.StartCounted(t, cfg)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	c, err := mqttc.Dial(ctx, mqttc.Options{URL: "mqtt://" + plain, ClientID: "a", Clean: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Abort()
	if _, err := mqttc.Dial(ctx, mqttc.Options{URL: "mqtt://" + proxied, ClientID: "b", Clean: true}); err == nil {
		t.Error("a proxy may come without a header")
	}
	conn, err := net.Dial("tcp", proxied)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	connect := []byte("PROXY TCP4 192.0.2.7 192.0.2.1 4711 1883\r\n\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01p")
	if _, err := conn.Write(connect); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitFor(t, 10*time.Second, "the client behind the proxy", func() string {
		st, ok, err := n.ClientOf(t.Context(), "p")
		switch {
		case err != nil:
			return err.Error()
		case !ok:
			return "it is not there"
		case st.Peer != "192.0.2.7:4711":
			t.Fatalf("peer %s", st.Peer)
		}
		return ""
	})
	ports, err := n.ListenerList(t.Context())
	clients := map[string]int{}
	for _, l := range ports {
		clients[l.Name] = l.Connections
	}
	if err != nil || clients["lan"] != 1 || clients["lb"] != 1 {
		t.Errorf("clients by listener: %v, %v", clients, err)
	}
}

// TestListenerThatCannotOpen names itself.
func TestListenerThatCannotOpen(t *testing.T) {
	taken := clustertest.FreePort(t)
	l, err := net.Listen("tcp", taken)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Listeners = []transport.ClientConfig{{Name: "lan", Addr: taken}}
	_, err = cluster.Start(t.Context(), cfg)
	if !errors.Is(err, cluster.ErrConfig) || !strings.Contains(err.Error(), "listener lan") {
		t.Errorf("got %v", err)
	}
}
