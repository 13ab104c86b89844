package quicport

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// byCertificate logs a client in under the name in its certificate and the host name that it has dialed.
type byCertificate struct{}

func (byCertificate) Authenticate(_ context.Context, c *session.Credentials) (session.Principal, error) {
	return session.Principal{Username: c.CertifiedName + "@" + c.TLS.ServerName}, nil
}

func requireCertificates(r *rig) {
	files := r.cfg.TLSFiles
	files.ClientAuth, files.ClientCA, files.CRL = transport.ClientAuthRequire, r.ca.path("ca.pem"), r.ca.path("ca.crl")
	r.session.Authenticator = byCertificate{}
}

func TestAClientCertificateNamesTheUserUntilItIsRevoked(t *testing.T) {
	simulate(t, requireCertificates, func(t *testing.T, r *rig) {
		cfg := r.ca.clientTLS()
		cfg.ServerName, cfg.Certificates = "acme.broker", []tls.Certificate{r.ca.issue("pump-7")}
		cfg.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		d := must(r.handshake(cfg))
		d.Connect(t, &mqtt.Connect{ClientID: "pump"})
		info, _ := r.node.Server.Client(command.SessionKey{ClientID: "pump"})
		if info.Username != "pump-7@acme.broker" || info.Transport != Transport {
			t.Errorf("the client is %q over %q", info.Username, info.Transport)
		}

		r.ca.revoke(t, cfg.Certificates[0])
		check(t, r.base.ReloadTLS())
		if err := d.closedBy(); !strings.Contains(err.Error(), "revoked") {
			t.Errorf("the connection ended with %v", err)
		}
		for name, cfg := range map[string]*tls.Config{"a revoked certificate": cfg, "no certificate": r.ca.clientTLS()} {
			d, err := r.handshake(cfg)
			if err == nil { // in TLS 1.3 the client finishes first
				err = d.closedBy()
			}
			if failure, ok := errors.AsType[*quic.TransportError](err); !ok || !failure.ErrorCode.IsCryptoError() {
				t.Errorf("%s: %v", name, err)
			}
		}
		if got := r.rejected(transport.RefusedTLS); got != 2 || len(r.accepted()) != 1 {
			t.Errorf("%d handshakes were refused and %d accepted", got, len(r.accepted()))
		}
	})
}

func TestApplicationProtocols(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		for protocol, accepted := range map[string]bool{"mqtt": true, "mqttv5": true, "h3": false, "http/1.1": false} {
			cfg := r.ca.clientTLS()
			cfg.NextProtos = []string{protocol}
			if _, err := r.handshake(cfg); (err == nil) != accepted {
				t.Errorf("%s: %v", protocol, err)
			}
		}
	})
}

func TestSessionsResumeWithoutEarlyData(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		cfg := r.ca.clientTLS()
		cfg.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		must(r.handshake(cfg)).Connect(t, &mqtt.Connect{ClientID: "car"})
		endpoint, broker := r.endpoint()
		qc := must(endpoint.DialEarly(t.Context(), broker, cfg, nil))
		<-qc.HandshakeComplete()
		if state := qc.ConnectionState(); !state.TLS.DidResume || state.Used0RTT {
			t.Errorf("resumed: %v, 0-RTT: %v", state.TLS.DidResume, state.Used0RTT)
		}
	})
}

func TestAShutPortRefusesHandshakesAndKeepsItsClients(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d := r.connect(&mqtt.Connect{ClientID: "car"})
		r.base.SetShut(true)
		socket, broker := r.socket("device")
		if _, err := DialPacket(t.Context(), socket, broker, r.ca.clientTLS()); !errors.Is(err, ErrRefused) {
			t.Errorf("Dial returned %v", err)
		}
		if r.rejected("paused") == 0 {
			t.Error("the refusal was not counted")
		}
		ping(t, d.Client)
		r.base.SetShut(false)
		r.connect(&mqtt.Connect{ClientID: "van"})
	})
}

func TestAClientThatOpensNoStreamTimesOut(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		if err := r.dial().closedBy(); !strings.Contains(err.Error(), errTooSlow.Error()) {
			t.Errorf("the connection ended with %v", err)
		}
		if r.rejected(transport.RefusedTimeout) != 1 || r.pending() != 0 {
			t.Errorf("%d timeouts, %d pending", r.rejected(transport.RefusedTimeout), r.pending())
		}
	})
}

func TestSilentClientsYieldTheirPendingPlaces(t *testing.T) {
	simulate(t, func(r *rig) { r.cfg.PendingMax = 2 }, func(t *testing.T, r *rig) {
		withoutStream, withoutConnect := r.dial(), r.dial()
		check(t, withoutConnect.SendRaw([]byte{0x10}))
		time.Sleep(2 * time.Second)
		for _, d := range []*device{r.dial(), r.dial()} {
			d.Connect(t, &mqtt.Connect{CleanStart: true})
		}
		for _, d := range []*device{withoutStream, withoutConnect} {
			if err := d.closedBy(); !strings.Contains(err.Error(), errEvicted.Error()) {
				t.Errorf("the connection ended with %v", err)
			}
		}
	})
}

// forgeHandshakes sends valid first flights from a host that never gets the answers, as with a forged source
// address. It returns the bytes in both directions, and a function that waits until the senders have given up.
func forgeHandshakes(r *rig, count int) (in, out *atomic.Int64, wait func()) {
	in, out = new(atomic.Int64), new(atomic.Int64)
	r.hub.FilterDatagrams("victim", "broker", func(p []byte) int { in.Add(int64(len(p))); return 1 })
	r.hub.FilterDatagrams("broker", "victim", func(p []byte) int { out.Add(int64(len(p))); return 0 })
	var senders sync.WaitGroup
	for range count {
		socket, broker := r.socket("victim")
		senders.Go(func() {
			ctx, cancel := context.WithTimeout(r.tb.Context(), oneWay) // before any retransmission
			defer cancel()
			if _, err := DialPacket(ctx, socket, broker, r.ca.clientTLS()); err == nil {
				r.tb.Error("a handshake completed without answers")
			}
		})
		time.Sleep(time.Millisecond)
	}
	return in, out, senders.Wait
}

func TestForgedHandshakesAreBoundedAndCounted(t *testing.T) {
	const places, forged = 10, 60
	simulate(t, func(r *rig) { r.cfg.PendingMax = places }, func(t *testing.T, r *rig) {
		in, out, wait := forgeHandshakes(r, forged)
		wait()
		time.Sleep(oneWay)
		if r.pending() != places/2 || r.dropped(dropRetry) < forged-places/2 {
			t.Errorf("%d are pending, and %d got a Retry", r.pending(), r.dropped(dropRetry))
		}
		r.connect(&mqtt.Connect{ClientID: "car"})
		time.Sleep(15 * time.Second)
		if r.pending() != 0 || r.rejected(transport.RefusedTimeout) != places/2 {
			t.Errorf("%d are pending, and %d have timed out", r.pending(), r.rejected(transport.RefusedTimeout))
		}
		if out.Load() >= in.Load() {
			t.Errorf("%d bytes were answered with %d", in.Load(), out.Load())
		}
	})
}

func TestOneForgedHandshakeGetsAtMostThreeTimesItsBytes(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		in, out, wait := forgeHandshakes(r, 1)
		wait()
		time.Sleep(15 * time.Second)
		// quic-go checks the limit of RFC 9000 before each datagram, so the last one may cross it.
		if out.Load() == 0 || out.Load() > 3*in.Load()+1280 {
			t.Errorf("%d bytes were answered with %d", in.Load(), out.Load())
		}
	})
}

func TestForgedHandshakesDoNotUseUpTheConnectRate(t *testing.T) {
	limit := func(r *rig) { r.cfg.Admission = transport.NewAdmission(transport.AdmissionConfig{ConnectRate: 2}) }
	simulate(t, limit, func(t *testing.T, r *rig) {
		for range 5 {
			_, _, wait := forgeHandshakes(r, 5)
			wait()
			time.Sleep(time.Second)
		}
		_, _, wait := forgeHandshakes(r, 5)
		defer wait()
		r.connect(&mqtt.Connect{ClientID: "car"})
	})
}

// garbage returns datagrams that belong to no connection, by the reason for which they are dropped.
func garbage() map[string][][]byte {
	long := func(first byte, version byte, idSize byte, size int) []byte {
		return slices.Concat([]byte{first, 0, 0, 0, version, idSize}, bytes.Repeat([]byte{7}, size-longIDAt))
	}
	return map[string][][]byte{
		dropMalformed: {
			{}, {0x40}, encode(&mqtt.Connect{ClientID: "plain-mqtt-over-udp"}), make([]byte, 9000),
			long(0xC0, 1, 8, minInitial-1), long(0xC0, 1, 7, minInitial), long(0xC0, 1, 21, minInitial),
			long(0x80, 1, 8, minInitial), long(0xC0, 0, 8, minInitial), long(0xC0, 9, 8, 100),
		},
		dropUnknown: {
			bytes.Repeat([]byte{0x41}, 8), bytes.Repeat([]byte{0x41}, 500), long(0xE0, 1, idLength, minInitial),
		},
		dropEarlyData: {long(0xD0, 1, 8, minInitial)},
	}
}

// sendGarbage checks that all garbage is counted, and that none is answered.
func sendGarbage(t *testing.T, r *rig, socket net.PacketConn, broker net.Addr) {
	defer func() { _ = socket.Close() }()
	for _, datagrams := range garbage() {
		for _, b := range datagrams {
			must(socket.WriteTo(b, broker))
		}
	}
	// The port answers an unknown version. As it reads in order, that is the first answer if garbage gets none.
	must(socket.WriteTo(slices.Concat([]byte{0xC0, 9, 9, 9, 9}, make([]byte, minInitial)), broker))
	check(t, socket.SetReadDeadline(time.Now().Add(time.Minute)))
	answer := make([]byte, 2000)
	n, _, err := socket.ReadFrom(answer)
	if check(t, err); n > 50 || !bytes.Equal(answer[1:5], []byte{0, 0, 0, 0}) {
		t.Errorf("the answer is no Version Negotiation: % X", answer[:n])
	}
	for reason, datagrams := range garbage() {
		if got := r.dropped(reason); got != len(datagrams) {
			t.Errorf("%d datagrams were dropped as %s, want %d", got, reason, len(datagrams))
		}
	}
	if r.pending() != 0 {
		t.Errorf("%d handshakes are pending", r.pending())
	}
}

func TestGarbageIsCountedAndNotAnswered(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		socket, broker := r.socket("device")
		sendGarbage(t, r, socket, broker)
	})
}

func TestARealSocketDropsGarbageAndServesClients(t *testing.T) {
	r := newRig(t, func(r *rig) { r.cfg.Network, r.cfg.Addr = nil, "127.0.0.1:0" })
	sendGarbage(t, r, must(net.ListenPacket("udp", "127.0.0.1:0")), r.base.Addr())
	cfg := r.ca.clientTLS()
	cfg.ServerName, cfg.NextProtos = "", nil
	conn, err := Dial(t.Context(), nil, r.base.Addr().String(), cfg)
	check(t, err)
	c := sessiontest.NewClient(conn, mqtt.V311)
	c.Connect(t, &mqtt.Connect{ClientID: "car"})
	c.Close()
	<-conn.Done()

	_, err = Dial(t.Context(), nil, r.base.Addr().String(), nil)
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); !ok {
		t.Errorf("a client without the CA got %v", err)
	}
}
