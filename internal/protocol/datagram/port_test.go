package datagram

import (
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// A connected socket discards a reply from any other address than the one that it has dialed.
func TestWildcardPortRepliesFromTheDialedAddress(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has several loopback addresses by default")
	}
	for _, c := range []struct{ network, bind, dial string }{
		{"udp4", "0.0.0.0:0", "127.0.0.2"}, {"udp", ":0", "127.0.0.2"}, {"udp", ":0", "::1"},
		{"udp", "127.0.0.2:0", "127.0.0.2"}, {"udp", "[::1]:0", "::1"},
	} {
		t.Run(c.bind+" "+c.dial, func(t *testing.T) {
			probe, err := net.ListenPacket("udp", net.JoinHostPort(c.dial, "0"))
			if err != nil {
				t.Skipf("this machine lacks the address: %v", err)
			}
			must(t, probe.Close())
			socket, err := net.ListenPacket(c.network, c.bind)
			must(t, err)
			s := openSite(t, limits{}, func(cfg *transport.ClientConfig) {
				cfg.Network = oneSocket{socket: socket}
				cfg.Networks = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}
			})
			dialed := netip.AddrPortFrom(netip.MustParseAddr(c.dial), addrPort(socket.LocalAddr()).Port())
			client, err := net.Dial("udp", dialed.String())
			must(t, err)
			s.owned = append(s.owned, client)
			l := s.echo(client, "hello")
			if l.Local() != dialed || l.Remote() != addrPort(client.LocalAddr()) || l.Transport() != TransportPlain {
				t.Fatalf("the link is %s from %s to %s", l.Transport(), l.Remote(), l.Local())
			}
		})
	}
}

func TestDialOverRealSockets(t *testing.T) {
	for name, cfg := range map[string]DialConfig{"plain": {}, "psk": {PSKIdentity: "pump", PSK: keyOf("pump")}} {
		t.Run(name, func(t *testing.T) {
			s := openSite(t, limits{hellos: 4, idle: 4}, func(c *transport.ClientConfig) {
				c.Network, c.Addr, c.HandshakeTimeout = transport.TCP{}, "127.0.0.1:0", time.Minute
				if cfg.PSK != nil {
					withKeys(c)
				}
			})
			c, err := Dial(t.Context(), s.base.Addr().String(), cfg)
			must(t, err)
			s.owned = append(s.owned, c)
			if got := s.echo(c, "hello").Identity().PSKIdentity; got != cfg.PSKIdentity {
				t.Fatalf("the identity is %q", got)
			}
		})
	}
}

func TestDialIgnoresOtherSenders(t *testing.T) {
	bubble(t, nil, func(s *site) {
		socket := s.socket("device", ":0")
		c, err := s.dial(socket, DialConfig{})
		must(s.t, err)
		_, err = s.socket("stranger", ":0").WriteTo([]byte("forged"), socket.LocalAddr())
		must(s.t, err)
		s.echo(c, "hello")
	})
}

// oneSocket is a network whose only UDP socket the test has made.
type oneSocket struct {
	transport.TCP
	socket net.PacketConn
}

func (n oneSocket) ListenPacket(string) (net.PacketConn, error) { return n.socket, nil }

type readResult struct {
	size int
	from string
	err  error
}

// scripted is a socket that returns some results before it reads for real.
type scripted struct {
	net.PacketConn
	script []readResult
}

func (c *scripted) ReadFrom(buf []byte) (int, net.Addr, error) {
	if len(c.script) == 0 {
		return c.PacketConn.ReadFrom(buf)
	}
	next := c.script[0]
	if c.script = c.script[1:]; next.err != nil {
		return 0, nil, fmt.Errorf("read udp: %w", next.err)
	}
	return next.size, net.UDPAddrFromAddrPort(netip.MustParseAddrPort(next.from)), nil
}

func TestReaderSurvivesErrorsAndCountsDrops(t *testing.T) {
	script := []readResult{
		{size: 0, from: "10.0.0.1:1"}, {size: MaxDatagram + 1, from: "10.0.0.1:1"}, {size: 5, from: "192.0.2.1:1"},
		{size: 5, from: "10.0.0.1:0"}, {size: 5, from: "0.0.0.0:1"}, {size: 5, from: "224.0.0.1:1"},
	}
	for range failuresBeforePause {
		script = append(script, readResult{err: syscall.ECONNRESET}, readResult{err: syscall.ECONNREFUSED})
	}
	bubble(t, func(cfg *transport.ClientConfig) {
		socket, err := cfg.Network.(transport.PacketNetwork).ListenPacket(cfg.Addr)
		must(t, err)
		cfg.Network = oneSocket{socket: &scripted{socket, script}}
		cfg.Networks = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	}, func(s *site) {
		s.wantDropped(dropSocket, failuresBeforePause) // the reader pauses now
		c, err := s.dial(s.socket("device", ":0"), DialConfig{})
		must(s.t, err)
		l := s.echo(c, "hello")
		s.wantReceived("hello")
		if l.Send(make([]byte, MaxDatagram+1)) == nil {
			s.t.Fatal("an oversized datagram was reported as sent")
		}
		for reason, want := range map[string]int{
			dropSocket: 2 * failuresBeforePause, dropMalformed: 1, dropOversized: 1, transport.DropNetwork: 1,
			dropSource: 3, dropSend: 1,
		} {
			s.wantDropped(reason, want)
		}
	})
}
