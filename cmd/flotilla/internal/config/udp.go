package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// QUIC has the settings of a listener with protocol quic.
type QUIC struct {
	IdleTimeout Duration `key:"idle_timeout" nonzero:"true" help:"QUIC idle timeout that the listener offers. The lower of this and the client's value applies. If unset, 1h."`
}

// SN has the settings of a listener with protocol mqtt-sn.
type SN struct {
	Retry       Duration `key:"retry" nonzero:"true" help:"Time that the gateway waits for a client's acknowledgement before it retransmits. If unset, 10s."`
	Retries     int      `key:"retries" nonzero:"true" help:"Number of retransmissions after which the gateway considers a client lost. If unset, 4."`
	MaxDatagram Size     `key:"max_datagram" nonzero:"true" help:"Size of the largest datagram that the gateway sends. It drops messages that do not fit. If unset, 1200 bytes."`
	QoSMinusOne bool     `key:"qos_minus_one" help:"Accept publishes with QoS -1, which need no connection."`
	Forwarders  bool     `key:"forwarders" help:"Accept packets that an MQTT-SN forwarder has encapsulated."`
	GatewayID   int      `key:"gateway_id" nonzero:"true" help:"Gateway ID in the answer to SEARCHGW, from 1 to 255. If unset, 1."`

	LegacyTopicIDs bool `key:"legacy_topic_ids" help:"Send a wildcard match on a predefined topic with its predefined ID instead of a REGISTER, and number the registered topic IDs of new sessions from 1."`
}

// The bounds of sn.max_datagram.
const (
	leastDatagram = 128
	mostDatagram  = 65507
	mostDTLS      = 8 << 10
)

// UDP reports whether the listener speaks QUIC or MQTT-SN.
func (l *Listener) UDP() bool {
	return l.Protocol == transport.ProtocolQUIC || l.Protocol == transport.ProtocolSN
}

func (l *Listener) usesPSK() bool { return l.PSK != "" && l.PSK != "off" }

// plainSN reports whether the listener speaks MQTT-SN without DTLS.
func (l *Listener) plainSN() bool {
	return l.Protocol == transport.ProtocolSN && !l.TLS.On && !l.usesPSK()
}

// forProtocol removes the inherited TLS settings that a protocol cannot use.
func (t TLS) forProtocol(protocol string) TLS {
	switch protocol {
	case transport.ProtocolQUIC:
		t.MinVersion, t.CipherSuites = "1.3", nil
	case transport.ProtocolSN, transport.ProtocolKafka:
		t.ALPN = nil
	}
	return t
}

// checkProtocol checks the keys of listeners[i] that depend on its protocol.
func (c *Config) checkProtocol(i int, bad badFn) {
	l, key := &c.Listeners[i], fmt.Sprintf("listeners[%d]", i)
	l.checkKeysApply(key, bad)
	for _, n := range l.Networks {
		if _, err := transport.ParseProxies([]string{n}); err != nil {
			bad("%s.networks: %q is not an IP address or network, for example 10.8.0.0/16", key, n)
		}
	}
	for j := range i {
		if other := &c.Listeners[j]; l.UDP() && other.UDP() && l.Addr.On() && l.Addr == other.Addr &&
			!strings.HasSuffix(l.Addr.String(), ":0") {
			bad("%s.addr %s is also the UDP address of listeners[%d]: choose another port", key, l.Addr, j)
		}
	}
	switch l.Protocol {
	case transport.ProtocolQUIC:
		l.checkQUIC(key, bad)
	case transport.ProtocolSN:
		l.SN.check(key, l.plainSN(), bad)
		c.checkSNTransport(l, key, bad)
		c.checkSNLogin(l, key, bad)
	case transport.ProtocolKafka:
		l.checkKafka(key, bad)
		c.checkProxyIdentity(l, key, bad)
	default:
		c.checkProxyIdentity(l, key, bad)
	}
}

// checkKeysApply refuses each key that has no effect with the listener's protocol.
func (l *Listener) checkKeysApply(key string, bad badFn) {
	const tcp, quic, sn, kafka = "tcp", transport.ProtocolQUIC, transport.ProtocolSN, transport.ProtocolKafka
	protocol := cmp.Or(l.Protocol, tcp)
	only := func(name string, set bool, protocols ...string) {
		if set && !contains(protocols, protocol) {
			bad("%s.%s has no effect with protocol %s: remove it, or set protocol to %s",
				key, name, protocol, strings.Join(protocols, " or "))
		}
	}
	only("proxy_protocol", l.ProxyProtocol != "" && l.ProxyProtocol != "off", tcp, kafka)
	only("trusted_proxies", l.TrustedProxies != nil, tcp, kafka)
	only("proxy_identity", l.ProxyIdentity, tcp, kafka)
	only("websocket", l.WebSocket.Path != "" || l.WebSocket.Origins != nil || l.WebSocket.ExtraPaths != nil, tcp)
	only("tls.cipher_suites", l.TLS.CipherSuites != nil, tcp, sn, kafka)
	only("tls.alpn", l.TLS.ALPN != nil, tcp, quic)
	only("advertise", l.Advertise.On(), tcp, quic, kafka)
	only("username_as_client_id", l.UsernameAsClientID != "", tcp, quic, sn)
	only("networks", l.Networks != nil, quic, sn)
	only("quic", l.QUIC != QUIC{}, quic)
	only("sn", l.SN != SN{}, sn)
	only("psk", l.usesPSK(), sn)
	only("user", l.User != "", sn)
}

func (l *Listener) checkQUIC(key string, bad badFn) {
	if !l.TLS.On {
		bad("%s: QUIC always uses TLS: set tls to true, or give the listener a tls section", key)
	}
	if l.TLS.MinVersion == "1.2" {
		bad("%s.tls.min_version is 1.2, but QUIC always uses TLS 1.3: remove it", key)
	}
	if d := l.QUIC.IdleTimeout; d != 0 && d < Duration(5*time.Second) {
		bad("%s.quic.idle_timeout is %s: it must be at least 5s", key, d)
	}
}

func (s *SN) check(key string, plain bool, bad badFn) {
	if s.Retry != 0 && (s.Retry < Duration(10*time.Millisecond) || s.Retry > Duration(10*time.Minute)) {
		bad("%s.sn.retry is %s: it must be 10ms to 10m", key, s.Retry)
	}
	if s.Retries > 100 {
		bad("%s.sn.retries is %d: it must be 1 to 100", key, s.Retries)
	}
	if s.GatewayID > 255 {
		bad("%s.sn.gateway_id is %d: it must be 1 to 255", key, s.GatewayID)
	}
	most := Size(mostDTLS)
	if plain {
		most = mostDatagram
	}
	if s.MaxDatagram != 0 && (s.MaxDatagram < leastDatagram || s.MaxDatagram > most) {
		bad("%s.sn.max_datagram is %d bytes: it must be %d to %d", key, int64(s.MaxDatagram), leastDatagram, int64(most))
	}
}

func (c *Config) checkSNTransport(l *Listener, key string, bad badFn) {
	t := l.TLS.inherit(&c.TLS)
	switch {
	case l.plainSN() && l.Addr.On() && !l.Addr.Loopback() && l.Networks == nil:
		bad("%s.addr %s is a non-loopback address, and plain MQTT-SN verifies neither clients nor their source "+
			"addresses: list the devices' networks in %s.networks, or turn on DTLS with psk or tls", key, l.Addr, key)
	case l.TLS.On && l.usesPSK():
		bad("%s has both psk and tls: use one listener for pre-shared keys and another for certificates", key)
	case l.TLS.On && t.MinVersion == "1.3":
		bad("%s: MQTT-SN uses DTLS 1.2, but min_version is 1.3: set %s.tls.min_version to 1.2", key, key)
	case l.TLS.On && t.CipherSuites != nil && !slices.ContainsFunc(t.CipherSuites, fitsDTLS):
		bad("%s: DTLS supports none of the cipher_suites: set %s.tls.cipher_suites to suites with ECDHE and "+
			"AES-GCM or ChaCha20", key, key)
	}
}

func fitsDTLS(suite string) bool {
	return strings.HasPrefix(suite, "TLS_ECDHE_") && !strings.Contains(suite, "_CBC_")
}

// checkSNLogin refuses an MQTT-SN listener on which nobody could log in. Its CONNECT has no credentials.
func (c *Config) checkSNLogin(l *Listener, key string, bad badFn) {
	verified, builtin := len(c.Auth.Chain) > 0, c.hasBackend(BackendBuiltin)
	anonymous := l.AllowAnonymous.Or(c.Auth.AllowAnonymous)
	certified := l.TLS.On && l.TLS.inherit(&c.TLS).ClientCA != "" && c.hasBackend(BackendCertificate)
	switch {
	case l.usesPSK() && !builtin:
		bad("%s.psk needs {type: builtin} in auth.chain, because pre-shared keys belong to the cluster's users", key)
	case l.User != "" && l.PSK == "user":
		bad("%s.user has no effect with psk: user, where the key's owner is the user: remove it, or set psk to port", key)
	case l.User != "" && !builtin && (verified || strings.Contains(l.User, ":")):
		bad("%s.user needs {type: builtin} in auth.chain, because it names one of the cluster's users", key)
	case l.User == "" && l.PSK != "user" && !certified && verified && !anonymous && !c.hasBackend(BackendHTTP):
		bad("%s: no client could log in, because MQTT-SN has no user name or password: set user, set psk to user, "+
			"or use client certificates with a certificate backend", key)
	case l.User == "" && l.PSK != "user" && !certified && l.UsernameAsClientID.Or(c.Auth.UsernameAsClientID):
		bad("%s: no client could log in, because MQTT-SN has no user name: set %s.username_as_client_id to false", key, key)
	}
}

func (c *Config) checkProxyIdentity(l *Listener, key string, bad badFn) {
	switch {
	case !l.ProxyIdentity:
	case l.ProxyProtocol != "v2" && l.ProxyProtocol != "any":
		bad("%s.proxy_identity needs proxy_protocol v2 or any, because only a v2 header can name a user", key)
	case !c.hasBackend(BackendBuiltin):
		bad("%s.proxy_identity needs {type: builtin} in auth.chain, because the proxy names the cluster's users", key)
	case slices.ContainsFunc(l.TrustedProxies, isEverybody):
		bad("%s.proxy_identity trusts every address, so anybody could log in as any user: list only your "+
			"proxies in trusted_proxies", key)
	}
}

func (c *Config) hasBackend(kind string) bool {
	return slices.ContainsFunc(c.Auth.Chain, func(b Backend) bool { return b.Type == kind })
}

// isEverybody reports whether a network holds all addresses of its family.
func isEverybody(network string) bool {
	p, err := netip.ParsePrefix(network)
	return err == nil && p.Bits() == 0
}

// warnOfUDP names MQTT-SN listeners that admit more clients than they seem to.
func (c *Config) warnOfUDP(warn badFn) {
	for i := range c.Listeners {
		l := &c.Listeners[i]
		if l.plainSN() && !l.Addr.Loopback() && slices.ContainsFunc(l.Networks, isEverybody) {
			warn("listener %s serves plain MQTT-SN to every address, so anybody can log in, and can direct messages "+
				"at a forged address: narrow listeners[%d].networks, or use DTLS", l.Name, i)
		}
		if l.Protocol != transport.ProtocolSN || !l.TLS.On {
			continue
		}
		t := l.TLS.inherit(&c.TLS)
		if t.ClientAuth != "require" && l.User != "" && l.Networks == nil && !l.Addr.Loopback() {
			warn("listener %s logs every client in as %s without a certificate or key: set listeners[%d].tls.client_auth "+
				"to require, or set listeners[%d].networks", l.Name, l.User, i, i)
		}
	}
}
