package quicport

import (
	"crypto/tls"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestATunnelThatDropsLargeDatagramsCarriesAConnection(t *testing.T) {
	const largest = 1280 - 40 - 8 // the smallest MTU of IPv6, without the IP and UDP headers
	tunnel := func(p []byte) int {
		if len(p) > largest {
			return 0
		}
		return 1
	}
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.hub.FilterDatagrams("device", "broker", tunnel)
		r.hub.FilterDatagrams("broker", "device", tunnel)
		socket, broker := r.socket("device")
		conn, err := DialPacket(t.Context(), socket, broker, r.ca.clientTLS())
		check(t, err)
		defer func() {
			_ = conn.Close()
			<-conn.Done()
		}()
		c, payload := sessiontest.NewClient(conn, mqtt.V5), strings.Repeat("m", 20<<10)
		c.Connect(t, &mqtt.Connect{ClientID: "car"})
		c.Subscribe(t, 0, "map")
		c.MustSend(t, publish("map", payload, 0, 0))
		c.ExpectPublish(t, "map", payload)
	})
}

// ticketCounter is a session cache that only counts the tickets that it gets.
type ticketCounter struct{ atomic.Int32 }

func (*ticketCounter) Get(string) (*tls.ClientSessionState, bool) { return nil, false }
func (c *ticketCounter) Put(string, *tls.ClientSessionState)      { c.Add(1) }

func TestAClientWithACertificateGetsNoSessionTicket(t *testing.T) {
	simulate(t, requireCertificates, func(t *testing.T, r *rig) {
		cfg, tickets := r.ca.clientTLS(), new(ticketCounter)
		cfg.Certificates, cfg.ClientSessionCache = []tls.Certificate{r.ca.issue("pump-7")}, tickets
		d := must(r.handshake(cfg))
		d.Connect(t, &mqtt.Connect{ClientID: "pump"})
		time.Sleep(time.Second)
		ping(t, d.Client)
		if n := tickets.Load(); n != 0 {
			t.Errorf("the client got %d tickets", n)
		}
	})
}
