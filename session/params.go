package session

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// connParams describes a connection. The handshake sets it, and it is immutable once the session is attached.
type connParams struct {
	version     mqtt.Version
	durable     bool // the session outlives the connection
	cleanStart  bool
	bridge      bool // a bridge before MQTT 5: it cannot ask for No Local and Retain As Published, and gets both
	problemInfo bool // the client accepts reason strings
	separate    bool // see Limits.CopyPerSubscription
	keepAliveS  uint16
	expiryS     uint32
	maxPacket   uint32 // the client's Maximum Packet Size, or 0
	id          uint64 // unique within the process
	meta        Meta
	ident       Identity
	lim         *Limits // at the time of the accept
	ref         command.SessionRef
	incarnation uint64      // of the node, when it attached the session
	connectedAt int64       // in unix ms
	attachedAt  int64       // in ns of node.now
	gate        PublishGate // nil until the connection owns its session
}

// keepAliveTimeout is how long the client may be silent, or 0 for no limit.
func (cp *connParams) keepAliveTimeout() time.Duration {
	return time.Duration(cp.keepAliveS) * time.Second * 3 / 2
}

// setKeepAlive caps the keep-alive of MQTT 5 clients. Older versions, MQTT-SN and Kafka cannot be told of a cap.
func (cp *connParams) setKeepAlive(cn *mqtt.Connect, ack *mqtt.Connack) {
	s, told := cn.KeepAlive, cn.Version == mqtt.V5 && cp.meta.device == nil && !isConsumer(cp.meta.Transport)
	if limit := uint16(cp.lim.MaxKeepAlive / time.Second); limit > 0 && told && (s == 0 || s > limit) {
		s = limit
		ack.HasServerKeepAlive, ack.ServerKeepAlive = true, s
	}
	cp.keepAliveS = s
}

// expiry returns the session expiry interval to ask for, in seconds.
func (cp *connParams) expiry(cn *mqtt.Connect) uint32 {
	limit := uint32(cp.lim.MaxSessionExpiry / time.Second)
	if cn.Version == mqtt.V5 {
		if !cn.HasSessionExpiry {
			return 0
		}
		return min(cn.SessionExpiry, limit)
	}
	if cn.CleanStart {
		return 0
	}
	return limit
}

// accepts reports whether a packet size is within the client's Maximum Packet Size. v5:MQTT-3.1.2-24
func (cp *connParams) accepts(size int) bool { return cp.maxPacket == 0 || size <= int(cp.maxPacket) }

// fits reports whether the client accepts a packet of this size.
func (cp *connParams) fits(p mqtt.Packet) bool { // v5:MQTT-3.1.2-24
	if cp.maxPacket == 0 {
		return true
	}
	b, err := mqtt.Append(nil, cp.version, p)
	return err == nil && len(b) <= int(cp.maxPacket)
}

// reasonString returns s if the client wants reasons and it fits.
func (cp *connParams) reasonString(s string) string {
	if !cp.problemInfo || cp.version != mqtt.V5 || !cp.accepts(len(s)+64) {
		return ""
	}
	return s
}

func (cp *connParams) credentials(cfg *Config) *Credentials {
	m := &cp.meta
	return &Credentials{
		ClientID: cp.ident.ClientID, Version: cp.version, Peer: m.Peer, Listener: m.Listener, Transport: m.Transport,
		CommonName: m.CommonName, CertifiedName: m.CertifiedName, Proven: m.Proven,
		Clues: Clues{ListenerTenant: cfg.ListenerTenants[m.Listener]},
	}
}
