package server

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/transport"
)

func TestKafkaListenerReachesTheNode(t *testing.T) {
	c := config.Default()
	c.TLS, c.Auth.UsernameAsClientID = config.TLS{Cert: "c", Key: "k", ALPN: []string{"mqtt"}}, true
	c.WebSocket.ExtraPaths = []string{"*"}
	c.Listeners = []config.Listener{{
		Name: "k", Protocol: "kafka", Addr: "127.0.0.1:9092", Advertise: "lb:19092", Tenant: "acme", TLS: config.ListenerTLS{On: true},
		ProxyProtocol: "v2", TrustedProxies: []string{"127.0.0.1"}, ProxyIdentity: true,
	}}
	cfg, err := clusterConfig(&c)
	if err != nil {
		t.Fatal(err)
	}
	l := cfg.Listeners[0]
	if l.Protocol != transport.ProtocolKafka || l.Addr != "127.0.0.1:9092" || cfg.Advertise["k"] != "lb:19092" || !l.ProxyIdentity ||
		len(l.TrustedProxies) != 1 || l.TLSFiles.Cert != "c" || cfg.Session.ListenerTenants["k"] != "acme" {
		t.Errorf("a setting is missing: %+v", l)
	}
	if l.WebSocketPath != "" || l.WebSocketExtraPaths != nil || l.TLSFiles.ALPN != nil || cfg.Session.UsernameAsClientID["k"] {
		t.Errorf("a setting of MQTT was inherited: %+v", l)
	}
	if onUDP(l) {
		t.Error("Kafka connections are not counted as file descriptors")
	}
}
