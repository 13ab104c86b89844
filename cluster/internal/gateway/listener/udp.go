package listener

import (
	"errors"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/sn"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/datagram"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/quicport"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// protocolTCP is the protocol of a listener whose configuration names none.
const protocolTCP = "tcp"

// openUDP binds a QUIC or MQTT-SN listener. It refuses clients until AcceptAll.
func (ps *Ports) openUDP(cfg transport.ClientConfig, way *portNetwork) (port, error) {
	open := ps.openSN
	if cfg.Protocol == transport.ProtocolQUIC {
		open = func(base *transport.PacketPort) (port, error) { return ps.openQUIC(base, way) }
		if cfg.QUIC.ResetKey == nil {
			cfg.QUIC.ResetKey = ps.resetKeyOf(cfg.Name)
		}
	}
	base, err := transport.OpenPacketPort(cfg)
	if err != nil {
		return nil, err
	}
	base.SetShut(true)
	way.name, way.gate = base.Config().Name, &gate{base: base, way: way}
	p, err := open(base)
	if err != nil {
		return nil, errors.Join(err, base.Close())
	}
	return p, nil
}

// quicPort serves MQTT over QUIC.
type quicPort struct {
	*transport.PacketPort
	quic *quicport.Port
	ps   *Ports
	way  *portNetwork
}

func (ps *Ports) openQUIC(base *transport.PacketPort, way *portNetwork) (port, error) {
	quic, err := quicport.Open(base)
	if err != nil {
		return nil, err
	}
	return &quicPort{base, quic, ps, way}, nil
}

func (p *quicPort) serve() {
	for {
		conn, err := p.quic.Accept()
		if err != nil {
			p.ps.reportDown(p, err)
			return
		}
		p.ps.handOver(conn, p.way, nil)
	}
}

// Close implements port.
func (p *quicPort) Close() error { return errors.Join(p.quic.Close(), p.PacketPort.Close()) }

// snPort serves MQTT-SN, in plaintext or over DTLS.
type snPort struct {
	*transport.PacketPort
	server  *session.Server
	gateway *sn.Gateway
	reader  *datagram.Port
}

func (ps *Ports) openSN(base *transport.PacketPort) (port, error) {
	p := &snPort{PacketPort: base, server: ps.server}
	p.gateway = sn.New(sn.Config{Port: base, Server: ps.server, Login: p.login})
	var err error
	if p.reader, err = datagram.Open(base, p.gateway, p.key); err != nil {
		p.gateway.Close()
		return nil, err
	}
	return p, nil
}

// key returns the pre-shared key of an identity.
func (p *snPort) key(identity string) (datagram.Credential, bool) {
	key, owner := p.server.PSK(p.Config().Name, identity)
	if owner == nil {
		return datagram.Credential{}, false
	}
	return datagram.Credential{Key: key, Proven: owner, Serial: owner.Serial}, true
}

// login returns the user of a device, because an MQTT-SN CONNECT has no credentials.
func (p *snPort) login(link datagram.Link) *session.Proven {
	cfg, id := p.Config(), link.Identity()
	if cfg.PSK == transport.PSKOff {
		return session.ProvenName(cfg.User)
	}
	proven := &session.Proven{Name: cfg.User, KeyOwner: id.Proven.(*command.User)} // as key has returned it
	if cfg.PSK == transport.PSKUser {
		proven.Name = id.PSKIdentity
	}
	return proven
}

// serve has nothing to do: the reader of the socket passes each datagram to the gateway.
func (p *snPort) serve() {}

// Close implements port. The gateway closes first, so that it can still send.
func (p *snPort) Close() error {
	p.SetShut(true)
	p.gateway.Close()
	return errors.Join(p.reader.Close(), p.PacketPort.Close())
}
