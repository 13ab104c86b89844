package sn

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/datagram"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// minPatience is the lower limit of Gateway.patience. Devices retransmit on timers of their own, whatever
// sn.retry says, and the specification suggests 3 to 5 attempts, 10 to 15 s apart.
const minPatience = time.Minute

// Config describes the gateway of one listener.
type Config struct {
	// Port supplies the listener's name and settings, admission, the logger and the metrics.
	Port   *transport.PacketPort
	Server *session.Server
	// Login returns the user of a peer. It must not block. If it is nil, the user is the one that the DTLS
	// handshake has proven, or else the listener's.
	Login func(datagram.Link) *session.Proven
}

// Gateway serves the MQTT-SN devices of one listener. Its methods are safe for concurrent use.
type Gateway struct {
	port  *transport.PacketPort
	srv   *session.Server
	login func(datagram.Link) *session.Proven
	user  *session.Proven // the listener's; may be nil
	cfg   transport.SNConfig
	// patience is how long a device may go on retransmitting one packet.
	patience time.Duration
	limits   mqtt.Limits // for decoding what the server writes
	seed     maphash.Seed
	start    time.Time

	retransmissions prometheus.Counter

	sleepers    recent[sleeper]  // peers that have just gone to sleep
	rejected    recent[struct{}] // peers that have just been sent DISCONNECT
	echoes      recent[struct{}] // sleeping peers that may still echo a DISCONNECT
	unconnected unconnected

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // counts the entries of devices, and the goroutines that wait for the server

	mu         sync.Mutex
	closed     bool
	devices    map[peerKey]*device
	forwarded  map[datagram.Key]map[*device]struct{} // the devices behind each forwarder
	associated map[peerKey]string                    // the client ID that sleeps on each DTLS association
}

var _ datagram.Handler = (*Gateway)(nil)

// New returns a gateway. It has no goroutine until it receives a datagram.
func New(cfg Config) *Gateway {
	port := cfg.Port.Config()
	g := &Gateway{
		port: cfg.Port, srv: cfg.Server, login: cfg.Login, user: session.ProvenName(port.User), cfg: port.SN,
		patience: max(port.SN.Retry*time.Duration(port.SN.Retries+1), minPatience),
		limits: mqtt.Limits{
			MaxTopicBytes: mqttsn.MaxPacket, MaxTopicLevels: mqttsn.MaxPacket, Buffers: mqtt.NewBufferPool(),
		},
		seed: maphash.MakeSeed(), start: time.Now(), retransmissions: newRetransmissions(port.Registerer),
		devices: make(map[peerKey]*device), forwarded: make(map[datagram.Key]map[*device]struct{}),
		associated: make(map[peerKey]string),
	}
	g.sleepers.lifetime, g.echoes.lifetime, g.rejected.lifetime = g.patience, g.patience, rejectEvery
	g.ctx, g.cancel = context.WithCancel(context.Background())
	return g
}

// now is the gateway's monotonic clock. It is never 0, which stands for no deadline.
func (g *Gateway) now() time.Duration { return time.Since(g.start) + 1 }

// Receive implements datagram.Handler.
func (g *Gateway) Receive(link datagram.Link, data []byte) {
	p, err := mqttsn.Decode(bytes.Clone(data))
	if err != nil {
		g.port.Drop(decodeReason(err))
		return
	}
	from := peer{link: link}
	if e, ok := p.(*mqttsn.Encapsulated); ok {
		if !g.cfg.Forwarders {
			g.port.Drop(dropForwarder)
			return
		}
		from.forwarded, from.node, p = true, string(e.NodeID), e.Packet
	}
	trimTerminators(p)
	switch p := p.(type) {
	case *mqttsn.SearchGW:
		if g.accepting() {
			from.send(&mqttsn.GWInfo{GatewayID: g.cfg.GatewayID})
		}
		return
	case *mqttsn.Publish:
		if p.QoS == mqttsn.QoSMinusOne {
			g.publishUnconnected(from, p)
			return
		}
	case *mqttsn.Advertise, *mqttsn.GWInfo, *mqttsn.Connack, *mqttsn.WillTopicReq, *mqttsn.WillMsgReq, *mqttsn.Suback,
		*mqttsn.Unsuback, *mqttsn.WillTopicResp, *mqttsn.WillMsgResp:
		g.port.Drop(dropUnexpected) // these answer nothing that the gateway sends
		return
	}
	if d := g.enqueue(from, p); d != nil {
		d.runOnce()
	}
}

// enqueue queues a packet for its device. It returns the device if the caller must run it.
func (g *Gateway) enqueue(from peer, p mqttsn.Packet) *device {
	key := from.key()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return nil
	}
	d := g.devices[key]
	if d == nil {
		d = &device{g: g, peer: from}
		g.devices[key] = d
		g.wg.Add(1)
		if key.forwarded {
			if g.forwarded[key.link] == nil {
				g.forwarded[key.link] = make(map[*device]struct{})
			}
			g.forwarded[key.link][d] = struct{}{}
		}
	}
	if d.enqueue(p) {
		return d
	}
	return nil
}

func (g *Gateway) removeLocked(d *device) {
	key := d.key()
	delete(g.devices, key)
	if key.forwarded {
		if delete(g.forwarded[key.link], d); len(g.forwarded[key.link]) == 0 {
			delete(g.forwarded, key.link)
		}
	}
	g.wg.Done()
}

// Closed implements datagram.Handler. The connections over the link are lost.
func (g *Gateway) Closed(link datagram.Link) {
	key := link.Key()
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.associated, peerKey{link: key})
	if d := g.devices[peerKey{link: key}]; d != nil {
		d.stop(errLinkClosed)
		d.post(d.forgetSleeper) // a sleep may be completing
	}
	for d := range g.forwarded[key] {
		d.stop(errLinkClosed)
	}
}

// Close ends the remaining connections as lost, and waits for the gateway's goroutines. To end them as a
// shutdown, stop the session server first. Close the socket afterwards, so that devices get their DISCONNECT.
func (g *Gateway) Close() {
	g.mu.Lock()
	g.closed = true
	for _, d := range g.devices {
		d.stop(errListenerClosed)
	}
	g.mu.Unlock()
	g.cancel()
	g.wg.Wait()
}

// accepting reports whether the gateway serves peers that have no connection. If not, it counts a drop.
func (g *Gateway) accepting() bool {
	if g.port.Shut() {
		g.port.Drop(dropPaused)
		return false
	}
	return true
}

// meta describes a peer to the session server.
func (g *Gateway) meta(link datagram.Link) session.Meta {
	id := link.Identity()
	user, _ := id.Proven.(*session.Proven)
	switch {
	case g.login != nil:
		user = g.login(link)
	case user == nil:
		user = g.user
	}
	return session.Meta{
		Listener: g.port.Config().Name, Transport: link.Transport(), Peer: net.UDPAddrFromAddrPort(link.Remote()),
		CommonName: id.CommonName, CertifiedName: id.CertifiedName, Proven: user,
	}
}

func decodeReason(err error) string {
	switch {
	case errors.Is(err, mqttsn.ErrLength):
		return dropLength
	case errors.Is(err, mqttsn.ErrType):
		return dropType
	}
	return dropMalformed
}
