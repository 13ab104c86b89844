package quicport

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestDialTriesTheNextAddressOfASilentHost(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		dial := func(ctx context.Context, addr string) (*ClientConn, error) {
			socket, _ := r.socket("device")
			return DialPacket(ctx, socket, must(r.hub.Node("device").ResolveUDP(addr)), r.ca.clientTLS())
		}
		began := time.Now()
		conn, err := dialFirst(t.Context(), []string{"broker:1", "broker:14567", "broker:2"}, dial)
		if check(t, err); time.Since(began) > time.Second {
			t.Errorf("connected after %v", time.Since(began))
		}
		check(t, conn.Close())
		<-conn.Done()

		if _, err := dialFirst(t.Context(), []string{"broker:1", "broker:2"}, dial); !errors.Is(err, ErrNoAnswer) {
			t.Errorf("without a listener: %v", err)
		}
		r.base.SetShut(true)
		if _, err := dialFirst(t.Context(), []string{"broker:14567", "broker:1"}, dial); !errors.Is(err, ErrRefused) {
			t.Errorf("with a paused listener: %v", err)
		}
	})
}

// connectTimes returns a function that measures the time from dialing to CONNACK at a round trip of 100 ms, over
// QUIC and over TLS 1.3. The simulated network charges a round trip for the TCP handshake.
func connectTimes(tb testing.TB, r *rig) func() (overQUIC, overTLS time.Duration) {
	port := must(transport.OpenClientPort(transport.ClientConfig{
		Network: r.cfg.Network, Addr: "broker:8883", TLSFiles: r.cfg.TLSFiles,
	}))
	tb.Cleanup(func() { _ = port.Close() })
	go func() {
		for c, err := port.Accept(); err == nil; c, err = port.Accept() {
			r.node.Server.Serve(c, session.Meta{Listener: c.Listener(), Transport: c.Transport()})
		}
	}()
	measure := func(dial func() net.Conn) time.Duration {
		began := time.Now()
		c := sessiontest.NewClient(dial(), mqtt.V5)
		c.Connect(tb, &mqtt.Connect{CleanStart: true})
		took := time.Since(began)
		c.MustSend(tb, &mqtt.Disconnect{})
		c.ExpectClosed(tb)
		c.Close()
		return took
	}
	return func() (overQUIC, overTLS time.Duration) {
		socket, broker := r.socket("device")
		overQUIC = measure(func() net.Conn { return must(DialPacket(tb.Context(), socket, broker, r.ca.clientTLS())) })
		overTLS = measure(func() net.Conn {
			return tls.Client(must(r.hub.Node("device").Dial(tb.Context(), "broker:8883")), r.ca.clientTLS())
		})
		return overQUIC, overTLS
	}
}

func TestConnackTakesTwoRoundTripsInsteadOfThree(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		const roundTrip = 2 * oneWay
		overQUIC, overTLS := connectTimes(t, r)()
		if overQUIC.Round(roundTrip/5) != 2*roundTrip || overTLS.Round(roundTrip/5) != 3*roundTrip {
			t.Errorf("QUIC takes %v and TLS %v", overQUIC, overTLS)
		}
	})
}

// BenchmarkDialToConnack runs in real time, so it includes the cryptography. The target for quic/tls is 0.75.
func BenchmarkDialToConnack(b *testing.B) {
	measure := connectTimes(b, newRig(b, nil))
	var overQUIC, overTLS time.Duration
	for b.Loop() {
		q, t := measure()
		overQUIC, overTLS = overQUIC+q, overTLS+t
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(overQUIC.Seconds()*1000/float64(b.N), "quic-ms")
	b.ReportMetric(overTLS.Seconds()*1000/float64(b.N), "tls-ms")
	b.ReportMetric(overQUIC.Seconds()/overTLS.Seconds(), "quic/tls")
}
