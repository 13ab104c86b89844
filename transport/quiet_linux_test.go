//go:build amd64 || arm64

package transport

import (
	"crypto/tls"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
)

// TLS and WebSocket go on behind socket.ErrQuiet, and it never hides bytes that they have buffered.
// They take nothing from TryWrite, whose bytes would land in the middle of their own.
func TestEachTransportCanBeParked(t *testing.T) {
	for _, name := range []string{"tcp", "tls", "ws", "wss"} {
		t.Run(name, func(t *testing.T) {
			var ca *authority
			p := openClients(t, func(c *ClientConfig) {
				if name == "tls" || name == "wss" {
					ca = newAuthority(t)
					c.TLS = serverConfig(t, ca)
				}
			})
			p.poller.Period = 5 * time.Millisecond
			var client net.Conn
			switch name {
			case "tcp":
				client = dialRaw(t, nil, p.Addr())
			case "tls":
				client = tls.Client(dialRaw(t, nil, p.Addr()), &tls.Config{RootCAs: ca.pool, ServerName: "mqtt.example"})
			default:
				ws, _, err := dialWS(t, p, ca, nil)
				if err != nil {
					t.Fatal(err)
				}
				client = websocket.NetConn(t.Context(), ws, websocket.MessageBinary)
			}
			mustWrite(t, client, "\x10")
			c := mustServe(t, p)
			mustRead(t, c, "\x10")
			_ = c.SetReadDeadline(time.Time{})
			if n := c.TryWrite([]byte("x")); (n == 1) != (name == "tcp") {
				t.Fatalf("it has taken %d bytes without waiting", n)
			}
			c.AllowParking()
			for got, b := "", []byte{0}; got != "abcabc"; {
				n, err := c.Read(b)
				if got += string(b[:n]); err == nil {
					continue
				}
				if !errors.Is(err, socket.ErrQuiet) || got != "" && got != "abc" {
					t.Fatalf("after %q: %v", got, err)
				}
				resumed := make(chan struct{})
				c.Park(func() { close(resumed) })
				mustWrite(t, client, "abc")
				<-resumed
			}
		})
	}
}

// In a storm, clients whose first bytes are late do not evict each other.
func TestLateClientsOfAStormGetIn(t *testing.T) {
	t.Run("pending places", func(t *testing.T) { lateClients(t, AdmissionConfig{PendingMax: 1}) })
	t.Run("connections", func(t *testing.T) { lateClients(t, AdmissionConfig{MaxConnections: 1}) })
}

func lateClients(t *testing.T, limit AdmissionConfig) {
	reg := prometheus.NewRegistry()
	p := openClients(t, func(c *ClientConfig) { c.Admission, c.Registerer = NewAdmission(limit), reg })
	go serveAll(p)
	dialRaw(t, nil, p.Addr())
	dialRaw(t, nil, p.Addr())
	waitFor(t, "the port to turn one of them away", func() bool {
		return rejected(t, reg, reasonEvicted)+rejected(t, reg, reasonTooMany) > 0
	})
	began := time.Now()
	var late []net.Conn
	for range 5 {
		late = append(late, dialRaw(t, nil, p.Addr()))
	}
	<-time.After(4 * evictSilent)
	for _, c := range late {
		if time.Since(began) > crowdHold/2 {
			t.Skip("the machine has stood still")
		}
		mustWrite(t, c, "\x10head")
		mustRead(t, c, "\x10head")
		_ = c.Close()
		waitFor(t, "its place to be free", func() bool { return !p.in.adm.full() })
	}
}
