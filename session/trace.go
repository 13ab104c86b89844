package session

import (
	"errors"
	"net"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// PacketTap sees the packets of all connections of a server while a live trace runs.
type PacketTap interface {
	// Observe may be called on any goroutine, and with the lock of the connection held. It must not block,
	// and must not keep anything that e refers to, except strings.
	Observe(e TapEvent)
}

// TapEvent is one packet, or the end of a connection. It is passed by value, so that a PUBLISH or an
// acknowledgement that no trace selects costs no allocation. It has no password and no authentication data.
type TapEvent struct {
	// Conn identifies the connection within this process.
	Conn uint64
	// Tenant is also empty if the connection was refused before its tenant was known.
	Tenant, ClientID    string
	Peer                net.Addr
	Listener, Transport string
	// At is the time of the packet. The zero value means the current time.
	At time.Time

	// Type is 0 for the end of the connection.
	Type mqtt.Type
	// Out means that the server has put the packet into the outbox.
	Out bool
	// Size is the size on the wire, in bytes.
	Size int
	// Publish is set for PUBLISH. Its topic alias is resolved.
	Publish mqtt.Publish
	// Ack is set for PUBACK, PUBREC, PUBREL and PUBCOMP.
	Ack mqtt.Puback
	// Packet is set for all other types. The user name of a CONNECT is the one that the login determined.
	Packet mqtt.Packet

	// Cause and Detail say why the connection ended. Cause is a label of connections_closed_total.
	Cause, Detail string
}

// SetTap makes the server pass every packet to t, also those of open connections. Nil stops that. Without a
// tap, a packet costs one atomic load.
func (s *Server) SetTap(t PacketTap) {
	if t == nil {
		s.packetTap.Store(nil)
		return
	}
	s.packetTap.Store(&t)
}

// maxHeldPackets bounds the AUTH packets that one login holds back. Later ones are not traced.
const maxHeldPackets = 16

// tracedLogin holds the packets of a handshake back until the login has determined the tenant, because only
// the traces of that tenant may see them. The handshake owns it. It remains on a refused connection, whose
// identity may lack the client ID.
type tracedLogin struct {
	clientID string
	at       time.Time // when the CONNECT was read
	size     int
	held     []TapEvent
	ended    bool
	refusal  error
}

// traceLogin notes a CONNECT that has just been read.
func (c *Conn) traceLogin(cn *mqtt.Connect) {
	if c.srv.packetTap.Load() != nil {
		c.tracedLogin = &tracedLogin{clientID: cn.ClientID, at: c.srv.cfg.Clock(), size: c.rd.Size()}
	}
}

// traceAdmitted reports the CONNECT and the packets that were held back. err is the outcome of admit.
func (c *Conn) traceAdmitted(cn *mqtt.Connect, err error) {
	login := c.tracedLogin
	if login == nil {
		return
	}
	login.ended, login.refusal = true, err
	shown := *cn
	shown.Password, shown.AuthData, shown.Username = nil, nil, c.ident.Username
	if err != nil && len(cn.Password) == 0 && cn.AuthMethod == "" {
		shown.Username = "" // a user name without a password may be a token
	}
	c.observe(&TapEvent{At: login.at, Type: mqtt.TypeConnect, Size: login.size, Packet: &shown})
	for i := range login.held {
		c.observe(&login.held[i])
	}
	if login.held = nil; err == nil {
		c.tracedLogin = nil
	}
}

// traceIn reports the packet that the reader has just read.
func (c *Conn) traceIn(p mqtt.Packet) {
	if c.srv.packetTap.Load() != nil {
		c.observePacket(p, false, c.rd.Size())
	}
}

// traceOut reports a packet of size bytes that was put into the outbox.
func (c *Conn) traceOut(p mqtt.Packet, size int) {
	if c.srv.packetTap.Load() != nil {
		c.observePacket(p, true, size)
	}
}

// tracePublish reports a PUBLISH that was put into the outbox. p has no topic if an alias replaces it.
func (c *Conn) tracePublish(p *mqtt.Publish, topic []byte) {
	if c.srv.packetTap.Load() != nil {
		c.observePublish(p, topic)
	}
}

// traceShared reports a QoS 0 message, unless it was encoded for this client alone and is reported already.
func (c *Conn) traceShared(f *fanout, retain, own bool) {
	if !own && c.srv.packetTap.Load() != nil {
		c.observePublish(f.packet(0, retain), f.m.Topic)
	}
}

// traceAck reports the acknowledgement that appendLabelledAckLocked adds.
func (c *Conn) traceAck(t mqtt.Type, pid uint16, code mqtt.ReasonCode, label string) {
	if c.srv.packetTap.Load() != nil {
		c.observeAck(t, pid, code, label)
	}
}

// traceClose reports the end of the connection. It runs on the reader, after the writer has exited.
func (c *Conn) traceClose() {
	if c.srv.packetTap.Load() == nil {
		return
	}
	c.mu.Lock()
	why, unsent := c.cause, c.greeted && !c.welcomed
	c.mu.Unlock()
	detail := why.msg
	if login := c.tracedLogin; login != nil && login.refusal != nil {
		detail = login.refusal.Error()
		if errors.As(login.refusal, new(undecidedError)) { // the error of a login service may quote its request
			detail = "the login could not be checked; the node's log has the error"
		}
	}
	if unsent {
		detail += " (the CONNACK was not sent)"
	}
	c.observe(&TapEvent{Cause: why.kind.String(), Detail: detail})
}

func (c *Conn) observePublish(p *mqtt.Publish, topic []byte) {
	e := TapEvent{Type: mqtt.TypePublish, Out: true, Size: mqtt.PublishSize(c.version, p), Publish: *p}
	e.Publish.Topic = topic
	if c.version != mqtt.V5 { // older versions have no properties on the wire
		e.Publish.Props, e.Publish.SubscriptionIDs, e.Publish.HasExpiry = nil, nil, false
	}
	c.observe(&e)
}

func (c *Conn) observeAck(t mqtt.Type, pid uint16, code mqtt.ReasonCode, label string) {
	e := TapEvent{Type: t, Out: true, Ack: mqtt.Puback{PacketID: pid}}
	if c.version == mqtt.V5 {
		e.Ack.Code = code
	}
	var buf [8]byte
	e.Size = len(mqtt.AppendAck(buf[:0], c.version, t, pid, e.Ack.Code))
	if e.Ack.Code.Failed() {
		e.Ack.ReasonString = c.reasonString(refusalText(code, label))
	}
	if s := e.Ack.ReasonString; s != "" { // the four types have the same layout, and all allow this code
		b, _ := mqtt.Append(nil, c.version, &mqtt.Puback{PacketID: pid, Code: mqtt.UnspecifiedError, ReasonString: s})
		e.Size = len(b)
	}
	c.observe(&e)
}

func (c *Conn) observePacket(p mqtt.Packet, out bool, size int) {
	e := TapEvent{Type: p.Type(), Out: out, Size: size}
	switch p := p.(type) {
	case *mqtt.Publish:
		if e.Publish = *p; !out && len(p.Topic) == 0 && c.aliasIn != nil {
			e.Publish.Topic, _ = c.aliasIn.Resolve(p.TopicAlias, nil) // onPublish refuses an unknown alias
		}
	case *mqtt.Puback:
		e.Ack = *p
	case *mqtt.Pubrec:
		e.Ack = mqtt.Puback(*p)
	case *mqtt.Pubrel:
		e.Ack = mqtt.Puback(*p)
	case *mqtt.Pubcomp:
		e.Ack = mqtt.Puback(*p)
	case *mqtt.Auth:
		shown := *p
		shown.AuthData, shown.UserProps = nil, slices.Clone(p.UserProps)
		e.Packet = &shown
	case *mqtt.Connack:
		shown := *p
		shown.AuthData = nil
		e.Packet = &shown
	case *mqtt.Connect: // the codec refuses a second CONNECT
		return
	default:
		e.Packet = p
	}
	if login := c.tracedLogin; login != nil && !login.ended {
		if (e.Type == mqtt.TypeAuth || e.Type == mqtt.TypeDisconnect) && len(login.held) < maxHeldPackets {
			login.held = append(login.held, TapEvent{At: c.srv.cfg.Clock(), Type: e.Type, Out: out, Size: size, Packet: e.Packet})
		}
		return
	}
	c.observe(&e)
}

// observe completes e with what identifies the connection, and passes it to the tap.
func (c *Conn) observe(e *TapEvent) {
	tap := c.srv.packetTap.Load()
	if tap == nil {
		return
	}
	e.Conn, e.Tenant, e.ClientID = c.id, c.ident.Tenant, c.ident.ClientID
	e.Peer, e.Listener, e.Transport = c.meta.Peer, c.meta.Listener, c.meta.Transport
	if e.ClientID == "" && c.tracedLogin != nil {
		e.ClientID = c.tracedLogin.clientID
	}
	(*tap).Observe(*e)
}
