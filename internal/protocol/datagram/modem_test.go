package datagram

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pion/dtls/v3"

	"github.com/flotilla-mqtt/flotilla/transport"
)

func TestHandshakeObeysMaxDatagram(t *testing.T) {
	for setting, want := range map[int]int{0: 1200, 20: 128, 128: 128, 512: 512, 8192: 1200} {
		synctest.Test(t, func(t *testing.T) {
			p := newPKI(t)
			p.ca.Leaf = nil
			p.ca = p.issue(strings.Repeat("long", 400), year) // the CertificateRequest names it
			client := p.issue("pump", year)
			p.write(p.files.ClientCA, "CERTIFICATE", p.ca.Leaf.Raw)
			p.revoke()
			s := openSite(t, limits{hellos: 4, idle: 4}, func(cfg *transport.ClientConfig) {
				cfg.TLSFiles, cfg.SN.MaxDatagram = &p.files, setting
			})
			out, cfg := s.tap("node", "device"), p.client(client)
			cfg.TLS.InsecureSkipVerify = true // the node's certificate is from the first CA
			c, err := s.dial(s.socket("device", ":0"), cfg)
			must(t, err)
			s.echo(c, "connect")
			largest := 0
			for _, d := range out.all() {
				largest = max(largest, len(d))
			}
			if largest != want {
				t.Errorf("with the setting %d, the largest datagram has %d bytes, want %d", setting, largest, want)
			}
		})
	}
}

// splitter sends each record in a datagram of its own.
type splitter struct{ net.PacketConn }

func (s splitter) WriteTo(datagram []byte, to net.Addr) (int, error) {
	for r, rest, ok := nextRecord(datagram); ok; r, rest, ok = nextRecord(rest) {
		if _, err := s.PacketConn.WriteTo(r.raw, to); err != nil {
			return 0, err
		}
	}
	return len(datagram), nil
}

// loginSlowly connects a device that has the retransmission timer of RFC 7925.
func (s *site) loginSlowly(roundTrip time.Duration) net.Conn {
	s.t.Helper()
	s.hub.SetDelay("device", "node", roundTrip/2, 0)
	s.hub.SetDelay("node", "device", roundTrip/2, 0)
	c, err := dtls.ClientWithOptions(splitter{s.socket("device", ":0")}, s.base.Addr(),
		dtls.WithFlightInterval(9*time.Second), dtls.WithCipherSuites(ccm8), dtls.WithLoggerFactory(newSilence()),
		dtls.WithPSKIdentityHint([]byte("pump")), dtls.WithPSK(func([]byte) ([]byte, error) { return keyOf("pump"), nil }))
	must(s.t, err)
	s.owned = append(s.owned, c)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	must(s.t, c.HandshakeContext(ctx))
	return c
}

func TestSlowDeviceSurvivesLosses(t *testing.T) {
	const serverHello, clientKeyExchange = 2, 16
	message := func(kind, sequence uint8) func(record) bool {
		return func(r record) bool {
			return r.kind == typeHandshake && r.epoch == 0 && r.body[0] == kind && r.body[5] == sequence
		}
	}
	for name, c := range map[string]struct {
		from, to string
		matches  func(record) bool
	}{
		"HelloVerifyRequest": {"node", "device", message(messageHelloVerifyRequest, 0)},
		"second ClientHello": {"device", "node", message(messageClientHello, 1)},
		"ServerHello":        {"node", "device", message(serverHello, 1)},
		"ClientKeyExchange":  {"device", "node", message(clientKeyExchange, 2)},
		"device's Finished":  {"device", "node", func(r record) bool { return r.kind == typeHandshake && r.epoch == 1 }},
		"node's Finished":    {"node", "device", func(r record) bool { return r.kind == typeChangeCipherSpec }},
	} {
		for roundTrip, losses := range map[time.Duration]int32{1500 * time.Millisecond: 2, 11 * time.Second: 1} {
			t.Run(fmt.Sprint(name, " ", roundTrip), func(t *testing.T) {
				bubble(t, withKeys, func(s *site) {
					var sent atomic.Int32
					s.hub.FilterDatagrams(c.from, c.to, func(datagram []byte) int {
						if r, _, ok := nextRecord(datagram); ok && c.matches(r) && sent.Add(1) <= losses {
							return 0
						}
						return 1
					})
					if s.echo(s.loginSlowly(roundTrip), "connect"); sent.Load() <= losses {
						s.t.Fatalf("the message was sent only %d times", sent.Load())
					}
				})
			})
		}
	}
}

func TestIdenticalClientHelloIsAnsweredWithinBounds(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		in, out, socket := s.tap("device", "node"), s.tap("node", "device"), s.socket("device", ":0")
		for range 100 {
			s.inject(socket, clientHello(1))
			pass(290 * time.Millisecond)
		}
		answers := out.all()
		if len(answers) != helloBudget/recordCost || out.bytes() > in.bytes() {
			s.t.Fatalf("%d bytes got %d answers with %d bytes", in.bytes(), len(answers), out.bytes())
		}
		for _, d := range answers {
			if cookie := cookieOf(d); cookie == nil || !bytes.Equal(cookie, cookieOf(answers[0])) {
				s.t.Fatalf("the answer %x differs from the first one, %x", d, answers[0])
			}
		}
		if pass(time.Second); s.associations() != 0 {
			s.t.Fatal("the handshake has outlived its 30 s")
		}
	})
}

func TestIdenticalLastFlightGetsFinishedAgain(t *testing.T) {
	for name, login := range clients() {
		t.Run(name, func(t *testing.T) {
			bubble(t, withKeys, func(s *site) {
				in, socket := s.tap("device", "node"), s.socket("device", ":0")
				c := login(s, socket, "pump")
				flight, out := in.last(), s.tap("node", "device")
				if s.inject(socket, flight); len(out.all()) != 1 || out.last()[0] != typeChangeCipherSpec {
					s.t.Fatalf("the repeated flight got %x", out.all())
				}
				s.echo(c, "connect")
			})
		})
	}
}
