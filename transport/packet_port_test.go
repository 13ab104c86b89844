package transport

import (
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

func packetPort(t *testing.T, adm *Admission, edit func(*ClientConfig)) (*PacketPort, *prometheus.Registry) {
	t.Helper()
	reg := prometheus.NewRegistry()
	cfg := ClientConfig{
		Protocol: ProtocolSN, Network: transporttest.NewHub().Node("n1"), Addr: ":1884", Admission: adm, Registerer: reg,
	}
	if edit != nil {
		edit(&cfg)
	}
	p, err := OpenPacketPort(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p, reg
}

// udpPeer is an admitted UDP peer.
type udpPeer struct {
	*Ticket
	evictions int
}

// admit requires that Admit returns want.
func admit(t *testing.T, p *PacketPort, verified bool, want error) *udpPeer {
	t.Helper()
	peer := &udpPeer{}
	var err error
	peer.Ticket, err = p.Admit(&net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1}, verified, func() { peer.evictions++ })
	if !errors.Is(err, want) {
		t.Fatalf("Admit: %v, want %v", err, want)
	}
	return peer
}

func TestUnverifiedPeersTakeHalfThePlacesAndEvictOnlyEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		adm := NewAdmission(AdmissionConfig{PendingMax: 4})
		p, reg := packetPort(t, adm, nil)
		verified := admit(t, p, true, nil)
		time.Sleep(time.Millisecond)
		first := admit(t, p, false, nil)
		time.Sleep(time.Millisecond)
		second := admit(t, p, false, nil)
		admit(t, p, false, ErrBusy)
		if !p.Crowded() || rejected(t, reg, reasonPending) != 1 {
			t.Error("the port is not crowded, or has not counted the refusal")
		}
		time.Sleep(evictSlow)
		third := admit(t, p, false, nil)
		if verified.evictions != 0 || first.evictions != 1 || second.evictions != 0 {
			t.Errorf("evictions: %d, %d, %d", verified.evictions, first.evictions, second.evictions)
		}
		second.Verified()
		fourth := admit(t, p, false, nil)
		second.Accepted("sn")
		fifth := admit(t, p, true, nil) // takes the place of the first peer, which has waited longest
		admit(t, p, true, ErrBusy)
		if verified.evictions != 1 || second.evictions != 0 {
			t.Errorf("evictions: %d, %d", verified.evictions, second.evictions)
		}
		for _, peer := range []*udpPeer{verified, first, second, third, fourth, fifth} {
			peer.Release()
			peer.Release()
		}
		pending := metric(t, reg, "flotilla_listener_pending", "listener", ProtocolSN)
		if adm.total != 0 || adm.unsure != 0 || adm.pendingLen() != 0 || pending != 0 {
			t.Errorf("left: %d in all, %d unverified, %d pending, gauge %v", adm.total, adm.unsure, adm.pendingLen(), pending)
		}
	})
}

func TestUDPPeersShareTheLimitsOfTCP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		adm := NewAdmission(AdmissionConfig{MaxConnections: 3, ConnectRate: 1})
		adm.SetMaxSockets(1)
		p, reg := packetPort(t, adm, nil)
		if !adm.enter() || adm.enter() {
			t.Fatal("the bound of sockets does not hold")
		}
		for range 2 {
			admit(t, p, true, nil).Established()
			admit(t, p, true, ErrBusy)
			time.Sleep(time.Second)
		}
		admit(t, p, true, ErrBusy)
		if rejected(t, reg, reasonRate) != 2 || rejected(t, reg, reasonTooMany) != 1 {
			t.Errorf("%v above the rate, %v above the limit", rejected(t, reg, reasonRate), rejected(t, reg, reasonTooMany))
		}
		adm.exit()
		admit(t, p, true, nil).Established()
		if adm.enter() {
			t.Error("a TCP client gets in although UDP peers have all connections")
		}
	})
}

func TestPacketPortRefusesWhileShutAndOutsideItsNetworks(t *testing.T) {
	p, reg := packetPort(t, nil, nil)
	p.SetShut(true)
	admit(t, p, true, ErrShut)
	p.SetShut(false)
	admit(t, p, true, nil)
	far, farReg := packetPort(t, nil, func(c *ClientConfig) { c.Networks = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")} })
	admit(t, far, true, ErrNetwork)
	if !far.Allows(netip.MustParseAddr("::ffff:10.1.2.3")) {
		t.Error("an IPv4 peer of a dual-stack socket is refused")
	}
	if rejected(t, reg, reasonPaused) != 1 || metric(t, farReg, "flotilla_datagrams_dropped_total", "reason", DropNetwork) != 1 {
		t.Error("a refusal was not counted")
	}
}

func TestPacketPortTLS(t *testing.T) {
	ca, files := newAuthority(t), newPair(t)
	files.put(ca.named("old"))
	p, _ := packetPort(t, nil, func(c *ClientConfig) {
		c.Protocol, c.TLSFiles = ProtocolQUIC, &TLSFiles{Cert: files.cert, Key: files.key}
	})
	old := p.TLS()
	if !slices.Equal(old.NextProtos, []string{"mqtt", "mqttv5"}) {
		t.Errorf("ALPN %q", old.NextProtos)
	}
	files.put(ca.named("new"))
	if err := p.ReloadTLS(); err != nil || p.TLS().Certificates[0].Leaf.Equal(old.Certificates[0].Leaf) {
		t.Errorf("the certificate was not reloaded: %v", err)
	}
}

func TestPacketPortRefusesConfigurations(t *testing.T) {
	secure := &tls.Config{Certificates: make([]tls.Certificate, 1)}
	for name, cfg := range map[string]ClientConfig{
		"no protocol":      {},
		"QUIC without TLS": {Protocol: ProtocolQUIC},
		"QUIC with keys":   {Protocol: ProtocolQUIC, TLS: secure, PSK: PSKUser},
		"PROXY":            {Protocol: ProtocolSN, Proxy: ProxyV2},
		"TCP only":         {Protocol: ProtocolSN, Network: struct{ Network }{TCP{}}},
	} {
		cfg.Addr = "127.0.0.1:0"
		if _, err := OpenPacketPort(cfg); !errors.Is(err, ErrConfig) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
