package transport

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
)

// ClientConfig configures a [ClientPort] or a [PacketPort].
type ClientConfig struct {
	// Network is where the port listens. nil means TCP{}.
	Network Network
	// Addr is the address to listen on. A wildcard "[::]:1883" or ":1883" takes
	// IPv4, too; "0.0.0.0:1883" takes nothing else.
	Addr string
	// Name is the value of the label "listener" in metrics and logs, and of
	// Conn.Listener. Default "mqtt", with TLS "mqtts".
	Name string
	// Protocol is "" for MQTT over TCP and WebSocket. A ClientPort serves that and ProtocolKafka. ProtocolQUIC and
	// ProtocolSN need a PacketPort, and a Network that is a PacketNetwork.
	Protocol string
	// QUIC has the settings of ProtocolQUIC.
	QUIC QUICConfig
	// SN has the settings of ProtocolSN.
	SN SNConfig
	// PSK turns on DTLS with pre-shared keys. It goes with ProtocolSN.
	PSK PSKMode
	// User is the user of MQTT-SN clients whose transport proves none: "name" or "tenant:name".
	User string
	// Networks are the only source addresses that a PacketPort serves. Empty means all.
	Networks []netip.Prefix
	// ProxyIdentity takes the client's user name from the PROXY v2 header of a trusted proxy.
	ProxyIdentity bool
	// TLS puts the whole port inside TLS (1.2 or later). It is used as it is:
	// see TLSFiles. Without both the port is plain TCP.
	TLS *tls.Config
	// TLSFiles is TLS from files that may change. It excludes TLS.
	TLSFiles *TLSFiles
	// Proxy says which PROXY protocol the port speaks with the proxies that it
	// trusts: each of their connections must begin with a header, before TLS,
	// and Conn.RemoteAddr is what the header says. Others are clients, and a
	// header of theirs closes the connection.
	Proxy ProxyMode
	// TrustedProxies are the networks of the proxies: see ParseProxies. Proxy
	// needs at least one.
	TrustedProxies []netip.Prefix
	// WebSocketPath is the path of MQTT over WebSocket. Default DefaultWebSocketPath. If neither this nor
	// WebSocketExtraPaths is set, the port serves every path.
	WebSocketPath string
	// WebSocketExtraPaths are served too. "*" stands for every path.
	WebSocketExtraPaths []string
	// Origins are the browser pages that may connect: patterns as of path.Match
	// for the host, or for "scheme://host", with a port or for all ports; "*" is all,
	// "null" a page from a file. The same origin always may. None: all pages, but on a
	// loopback port only the same origin, because any page that its user opens could
	// reach it.
	Origins []string
	// SameHostOnly narrows "all pages" to those from the host name that the browser has connected to, on any port,
	// whenever it returns true. It may be nil.
	SameHostOnly func() bool
	// HandshakeTimeout bounds accept to Accept: PROXY header, TLS, first byte,
	// WebSocket upgrade. The read deadline then still stands at its end, for
	// CONNECT. Default 10 s.
	HandshakeTimeout time.Duration
	// Admission bounds the connections and their rate; the client ports of a
	// node share one. A connection is pending until Conn.Established or Close is
	// called. nil gives the port one of its own, with PendingMax places.
	Admission *Admission
	// PendingMax is used without Admission only. Default 1000.
	PendingMax int
	// PreConnectMax bounds the bytes that are read of a connection before
	// Conn.Established, all layers included. Default 64 KiB.
	PreConnectMax int
	// Logger: nil discards.
	Logger *zap.Logger
	// Registerer takes the metrics; nil keeps them private.
	Registerer prometheus.Registerer
}

// DefaultWebSocketPath is the path that a port serves unless ClientConfig.WebSocketPath replaces it.
const DefaultWebSocketPath = "/mqtt"

// The values of ClientConfig.Protocol.
const (
	// ProtocolKafka is the Kafka protocol, over TCP or TLS.
	ProtocolKafka = "kafka"
	// ProtocolQUIC is MQTT over QUIC.
	ProtocolQUIC = "quic"
	// ProtocolSN is MQTT-SN 1.2, in plaintext or over DTLS.
	ProtocolSN = "mqtt-sn"
)

// QUICConfig has the settings of a QUIC port.
type QUICConfig struct {
	// IdleTimeout is the QUIC idle timeout that the port offers. Default 1 h.
	IdleTimeout time.Duration
	// ResetKey is the key of stateless resets. It must outlive the process, and no other port may have it.
	// With nil the port makes one, and clients learn of a restart only by a timeout.
	ResetKey *[32]byte
}

// SNConfig has the settings of an MQTT-SN port.
type SNConfig struct {
	// Retry is how long the port waits for an acknowledgement before it retransmits. Default 10 s.
	Retry time.Duration
	// Retries is how often it retransmits before the connection counts as lost. Default 4.
	Retries int
	// MaxDatagram is the size of the largest datagram that the port sends. Default 1200.
	MaxDatagram int
	// QoSMinusOne accepts publishes with QoS -1, which need no connection.
	QoSMinusOne bool
	// Forwarders accepts packets that a forwarder has encapsulated.
	Forwarders bool
	// GatewayID is the ID in GWINFO. Default 1.
	GatewayID byte
	// LegacyTopicIDs sends wildcard matches with their predefined IDs, and numbers registered IDs from 1.
	LegacyTopicIDs bool
}

// PSKMode says what a pre-shared key proves.
type PSKMode byte

// The modes.
const (
	// PSKOff accepts no pre-shared keys. It is the default.
	PSKOff PSKMode = 0
	// PSKUser logs a client in as the user that its PSK identity names.
	PSKUser PSKMode = 1
	// PSKPort lets a key open the port. The client is logged in as ClientConfig.User.
	PSKPort PSKMode = 2
)

// ParsePSKMode returns the mode that is written "off", "user" or "port". The empty string is off.
func ParsePSKMode(s string) (PSKMode, error) {
	switch s {
	case "", "off":
		return PSKOff, nil
	case "user":
		return PSKUser, nil
	case "port":
		return PSKPort, nil
	}
	return 0, fmt.Errorf("%w: unknown psk mode %q: use off, user or port", ErrConfig, s)
}

// Encrypted reports whether the port uses TLS, QUIC or DTLS.
func (c *ClientConfig) Encrypted() bool { return c.secure() || c.PSK != PSKOff }

// preparePackets checks the configuration of a PacketPort and fills in its defaults.
func (c *ClientConfig) preparePackets() error {
	switch {
	case c.Protocol != ProtocolQUIC && c.Protocol != ProtocolSN:
		return fmt.Errorf("%w: unknown UDP protocol %q: use quic or mqtt-sn", ErrConfig, c.Protocol)
	case c.Proxy != ProxyOff || c.ProxyIdentity:
		return fmt.Errorf("%w: the PROXY protocol is not available on UDP", ErrConfig)
	case c.Protocol == ProtocolQUIC && !c.secure():
		return fmt.Errorf("%w: QUIC needs a certificate", ErrConfig)
	case c.PSK > PSKPort:
		return fmt.Errorf("%w: unknown psk mode %d", ErrConfig, c.PSK)
	case c.PSK != PSKOff && c.Protocol != ProtocolSN:
		return fmt.Errorf("%w: pre-shared keys need protocol mqtt-sn", ErrConfig)
	}
	var alpn []string
	if c.Protocol == ProtocolQUIC {
		alpn = []string{alpnMQTT, alpnV5}
	}
	if c.TLSFiles != nil {
		f := *c.TLSFiles
		if f.udp = true; len(f.ALPN) == 0 {
			f.ALPN = alpn
		}
		c.TLSFiles = &f
	}
	c.Name = cmp.Or(c.Name, c.Protocol)
	if err := c.prepare(); err != nil {
		return err
	}
	if c.TLS != nil && len(c.TLS.NextProtos) == 0 {
		c.TLS.NextProtos = alpn
	}
	c.QUIC.IdleTimeout = orDefault(c.QUIC.IdleTimeout, time.Hour)
	c.SN.Retry, c.SN.Retries = orDefault(c.SN.Retry, 10*time.Second), orDefault(c.SN.Retries, 4)
	c.SN.MaxDatagram, c.SN.GatewayID = orDefault(c.SN.MaxDatagram, 1200), cmp.Or(c.SN.GatewayID, 1)
	return nil
}

func (c *ClientConfig) secure() bool { return c.TLS != nil || c.TLSFiles != nil }

func (c *ClientConfig) prepare() error {
	if c.Network == nil {
		c.Network = TCP{}
	}
	if c.Name == "" {
		c.Name = "mqtt"
		if c.secure() {
			c.Name = "mqtts"
		}
	}
	if err := c.prepareTLS(); err != nil {
		return err
	}
	if err := c.checkProxy(); err != nil {
		return err
	}
	if c.WebSocketPath == "" && len(c.WebSocketExtraPaths) == 0 {
		c.WebSocketExtraPaths = []string{"*"}
	}
	c.WebSocketPath = cmp.Or(c.WebSocketPath, DefaultWebSocketPath)
	if c.WebSocketPath[0] != '/' {
		return fmt.Errorf("%w: invalid WebSocket path %q", ErrConfig, c.WebSocketPath)
	}
	if err := checkOrigins(c.Origins); err != nil {
		return err
	}
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	if c.Admission == nil {
		c.Admission = NewAdmission(AdmissionConfig{PendingMax: c.PendingMax})
	}
	c.HandshakeTimeout = orDefault(c.HandshakeTimeout, 10*time.Second)
	c.PreConnectMax = orDefault(c.PreConnectMax, 64<<10)
	return nil
}

func (c *ClientConfig) prepareTLS() error {
	switch {
	case c.TLS != nil && c.TLSFiles != nil:
		return fmt.Errorf("%w: TLS and TLSFiles are both set", ErrConfig)
	case c.TLS != nil:
		if len(c.TLS.Certificates) == 0 && c.TLS.GetCertificate == nil && c.TLS.GetConfigForClient == nil {
			return fmt.Errorf("%w: TLS needs a certificate", ErrConfig)
		}
		c.TLS = c.TLS.Clone()
		c.TLS.MinVersion = max(c.TLS.MinVersion, tls.VersionTLS12)
	case c.TLSFiles != nil:
		f := *c.TLSFiles
		c.TLSFiles = &f
		return f.prepare()
	}
	return nil
}

func (c *ClientConfig) checkProxy() error {
	switch {
	case c.Proxy > ProxyAny:
		return fmt.Errorf("%w: unknown PROXY protocol mode %d", ErrConfig, c.Proxy)
	case c.Proxy == ProxyOff && len(c.TrustedProxies) > 0:
		return fmt.Errorf("%w: trusted proxies are set, but the PROXY protocol is off", ErrConfig)
	case c.Proxy != ProxyOff && len(c.TrustedProxies) == 0:
		return fmt.Errorf("%w: the PROXY protocol needs trusted proxies", ErrConfig)
	}
	for _, p := range c.TrustedProxies {
		if !validProxy(p) {
			return fmt.Errorf("%w: trusted proxy %s matches no address", ErrConfig, p)
		}
	}
	return nil
}
