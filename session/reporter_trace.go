package session

import (
	"errors"
	"net"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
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

// connectReceived notes a CONNECT that has just been read.
func (rp *reporter) connectReceived(cn *mqtt.Connect, size int) {
	rp.m.received[mqtt.TypeConnect].Inc()
	rp.inBytes += size
	if rp.packetTap.Load() != nil {
		rp.tracedLogin = &tracedLogin{clientID: cn.ClientID, at: rp.cfg.Clock(), size: size}
	}
}

// loginEnded reports the CONNECT and the packets that were held back. err is the outcome of admit.
func (rp *reporter) loginEnded(cn *mqtt.Connect, err error) {
	login := rp.tracedLogin
	if login == nil {
		return
	}
	login.ended, login.refusal = true, err
	shown := *cn
	shown.Password, shown.AuthData, shown.Username = nil, nil, rp.params.ident.Username
	if err != nil && len(cn.Password) == 0 && cn.AuthMethod == "" {
		shown.Username = "" // a user name without a password may be a token
	}
	rp.observe(&TapEvent{At: login.at, Type: mqtt.TypeConnect, Size: login.size, Packet: &shown})
	for i := range login.held {
		rp.observe(&login.held[i])
	}
	if login.held = nil; err == nil {
		rp.tracedLogin = nil
	}
}

// traceClose reports the end of the connection. It runs on the reader, after the writer has exited.
func (rp *reporter) traceClose(why *cause, unsent bool) {
	if rp.packetTap.Load() == nil {
		return
	}
	detail := why.msg
	if login := rp.tracedLogin; login != nil && login.refusal != nil {
		detail = login.refusal.Error()
		if errors.As(login.refusal, new(undecidedError)) { // the error of a login service may quote its request
			detail = "the login could not be checked; the node's log has the error"
		}
	}
	if unsent {
		detail += " (the CONNACK was not sent)"
	}
	rp.observe(&TapEvent{Cause: why.kind.String(), Detail: detail})
}

// publishWritten traces a PUBLISH as it is encoded. p has no topic if an alias replaces it.
func (rp *reporter) publishWritten(p *mqtt.Publish, topic []byte) {
	if rp.packetTap.Load() != nil {
		rp.observePublish(p, topic)
	}
}

func (rp *reporter) observePublish(p *mqtt.Publish, topic []byte) {
	e := TapEvent{Type: mqtt.TypePublish, Out: true, Size: mqtt.PublishSize(rp.params.version, p), Publish: *p}
	e.Publish.Topic = topic
	if rp.params.version != mqtt.V5 { // older versions have no properties on the wire
		e.Publish.Props, e.Publish.SubscriptionIDs, e.Publish.HasExpiry = nil, nil, false
	}
	rp.observe(&e)
}

func (rp *reporter) observePacket(p mqtt.Packet, out bool, size int, aliases *qos.AliasIn) {
	e := TapEvent{Type: p.Type(), Out: out, Size: size}
	switch p := p.(type) {
	case *mqtt.Publish:
		if e.Publish = *p; !out && len(p.Topic) == 0 && aliases != nil {
			e.Publish.Topic, _ = aliases.Resolve(p.TopicAlias, nil) // onPublish refuses an unknown alias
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
	if login := rp.tracedLogin; login != nil && !login.ended {
		if (e.Type == mqtt.TypeAuth || e.Type == mqtt.TypeDisconnect) && len(login.held) < maxHeldPackets {
			login.held = append(login.held, TapEvent{At: rp.cfg.Clock(), Type: e.Type, Out: out, Size: size, Packet: e.Packet})
		}
		return
	}
	rp.observe(&e)
}

// observe completes e with what identifies the connection, and passes it to the tap.
func (rp *reporter) observe(e *TapEvent) {
	tap := rp.packetTap.Load()
	if tap == nil {
		return
	}
	e.Conn, e.Tenant, e.ClientID = rp.params.id, rp.params.ident.Tenant, rp.params.ident.ClientID
	e.Peer, e.Listener, e.Transport = rp.params.meta.Peer, rp.params.meta.Listener, rp.params.meta.Transport
	if e.ClientID == "" && rp.tracedLogin != nil {
		e.ClientID = rp.tracedLogin.clientID
	}
	(*tap).Observe(*e)
}
