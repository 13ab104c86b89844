package quicport

import (
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// This test needs real sockets, because quic-go probes the path only if it can forbid fragmentation.
func TestDatagramsStaySmallOnAWidePath(t *testing.T) {
	r := newRig(t, func(r *rig) { r.cfg.Network, r.cfg.Addr = nil, "127.0.0.1:0" })
	loopback := net.IPv4(127, 0, 0, 1)
	relay, largest := must(net.ListenUDP("udp4", &net.UDPAddr{IP: loopback})), map[string]int{}
	var wg sync.WaitGroup
	stop := sync.OnceFunc(func() { _ = relay.Close(); wg.Wait() })
	defer stop()
	wg.Go(func() {
		var client net.Addr
		buf := make([]byte, 1<<16)
		for n, from, err := relay.ReadFrom(buf); err == nil; n, from, err = relay.ReadFrom(buf) {
			sender, to := "port", client
			if from.String() != r.base.Addr().String() {
				sender, to, client = "dialer", r.base.Addr(), from
			}
			largest[sender] = max(largest[sender], n)
			_, _ = relay.WriteTo(buf[:n], to) // QUIC repairs a loss
		}
	})
	conn := must(Dial(t.Context(), loopback, relay.LocalAddr().String(), r.ca.clientTLS()))
	c := sessiontest.NewClient(conn, mqtt.V5)
	c.Connect(t, &mqtt.Connect{CleanStart: true})
	for range 200 { // a probe would be due after five round trips
		c.MustSend(t, publish("truck", strings.Repeat("x", 3000), 1, 1))
		sessiontest.Expect[*mqtt.Puback](t, c)
	}
	c.Close()
	<-conn.Done()
	if stop(); largest["port"] != 1200 || largest["dialer"] != 1200 {
		t.Errorf("the largest datagrams are %v, want 1200 bytes from each side", largest)
	}
}
