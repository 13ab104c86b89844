package sn

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// phase is the progress of a connection.
type phase byte

const (
	askingWill phase = iota // the gateway asks for the will; the server knows nothing yet
	connecting              // the server has the CONNECT
	connected               // the device is active, or awake
	leaving                 // the server has the DISCONNECT
	ended
)

// conn is a connection of a device, or one of its wakes. The goroutine that runs the device owns it.
type conn struct {
	*device
	phase  phase
	wake   bool
	remote netip.AddrPort
	heard  time.Duration // when the device last sent a packet
	probes int           // PINGREQ packets that the gateway has sent since then
	// deadline ends a will dialogue, or a wake that has stalled.
	deadline time.Duration

	ticket  *transport.Ticket // nil if the DTLS association has the ticket
	pipe    *pipe             // nil while the gateway asks for the will
	session *session.Device
	partial []byte // the beginning of a packet from the server

	handshake
	farewell
	in       inbound
	out      outbound
	requests requests
	quirks   quirks
	pinged   bool // the device waits for PINGRESP
}

// open ends the device's connection, if it has one, and begins another. It returns nil if the listener
// admits none now.
func (d *device) open(hello *mqttsn.Connect) *conn {
	if !d.g.accepting() {
		return nil
	}
	if d.conn != nil {
		d.conn.end(errReplaced)
	}
	c := &conn{device: d, remote: d.link.Remote(), heard: d.g.now(), deadline: d.g.now() + d.g.patience}
	c.hello, c.clientID = *hello, hello.ClientID
	if d.plain() || d.forwarded {
		var err error
		evict := func() { d.post(func() { c.end(errEvicted) }) }
		if c.ticket, err = d.g.port.Admit(net.UDPAddrFromAddrPort(c.remote), !d.plain(), evict); err != nil {
			return nil // Admit has counted it
		}
	}
	d.link.Hold()
	d.conn = c
	return c
}

// end removes the connection from its device. Unless the server has closed it or has been sent DISCONNECT, the
// server treats it as lost.
func (c *conn) end(why error) {
	if c.phase == ended {
		return
	}
	c.phase, c.device.conn = ended, nil
	c.link.Release()
	if c.pipe == nil {
		c.ticket.Release()
		return
	}
	c.pipe.abandon(why) // the pipe releases the ticket
}

func (d *device) drop(reason string) { d.g.port.Drop(reason) }

// handle handles a packet from the device.
func (c *conn) handle(p mqttsn.Packet) {
	c.heard, c.probes = c.g.now(), 0
	if c.phase == connected {
		c.session.Heard()
		if remote := c.link.Remote(); remote != c.remote {
			c.remote = remote
			c.pipe.moveTo(remote)
		}
	}
	switch p := p.(type) {
	case *mqttsn.Connect:
		c.onConnect(p)
	case *mqttsn.WillTopic:
		c.onWillTopic(p)
	case *mqttsn.WillMsg:
		c.onWillMsg(p)
	case *mqttsn.Pingreq:
		c.onPingreq(p)
	case *mqttsn.Disconnect:
		c.onDisconnect(p)
	default:
		if c.phase != connected {
			c.drop(dropUnexpected)
			return
		}
		c.handshakeOver()
		c.deadline = c.heard + c.g.patience
		c.handleConnected(p)
	}
}

func (c *conn) handleConnected(p mqttsn.Packet) {
	switch p := p.(type) {
	case *mqttsn.Publish:
		c.onPublish(p)
	case *mqttsn.Pubrel:
		c.onPubrel(p)
	case *mqttsn.Regack:
		c.onRegack(p)
	case *mqttsn.Puback:
		c.onPuback(p)
	case *mqttsn.Pubrec:
		c.onPubrec(p)
	case *mqttsn.Pubcomp:
		c.onPubcomp(p)
	case *mqttsn.Pingresp: // it answers a probe, as any packet does
	default:
		c.onRequest(p)
	}
}

// advance does whatever the last packet, the server or the clock has made possible.
func (c *conn) advance() {
	c.expire(c.g.now())
	if c.phase == ended || c.pipe == nil {
		return
	}
	closed := c.pull()
	c.serveRequests()
	c.deliver()
	switch {
	case c.phase == ended:
	case closed:
		c.serverClosed()
	default:
		c.endWakeIfDone()
		if !c.out.full() && c.pipe.hasOutput() {
			c.poke()
		}
	}
}

// expire acts on the deadlines that have passed.
func (c *conn) expire(now time.Duration) {
	c.in.forgetCompleted(now)
	switch {
	case c.out.due != 0:
		if now >= c.out.due {
			c.retry()
		}
	case c.needsProbes():
		if now >= c.probeAt() {
			c.probe()
		}
	case now < c.deadline:
	case c.phase == askingWill:
		c.g.port.Refuse(nil, transport.RefusedTimeout, nil)
		c.end(nil)
	case c.phase == connected && c.wake:
		c.lose(errWakeStalled)
	}
}

// nextDeadline returns when expire has something to do, or 0.
func (c *conn) nextDeadline() time.Duration {
	at := c.out.due
	switch {
	case at != 0:
	case c.needsProbes():
		at = c.probeAt()
	case c.phase == askingWill || c.phase == connected && c.wake:
		at = c.deadline
	}
	if len(c.in.completed) > 0 && (at == 0 || c.in.completed[0].until < at) {
		at = c.in.completed[0].until
	}
	return at
}

// lose gives up the device without telling it. An interrupted wake returns to sleep.
func (c *conn) lose(why error) {
	if c.wake {
		c.remember(true)
	}
	c.end(why)
}

// forward passes a packet to the server. It returns false if the packet is not valid MQTT or is too large.
func (c *conn) forward(p mqtt.Packet) bool {
	data, err := mqtt.Append(nil, mqtt.V5, p)
	if err != nil || c.maxPacket != 0 && uint64(len(data)) > uint64(c.maxPacket) {
		return false
	}
	c.pipe.put(data)
	return true
}

// pull handles what the server has written, unless too many deliveries wait. It returns true once: when the
// server has closed the connection, and its last packet is handled.
func (c *conn) pull() (closed bool) {
	data, closed := c.pipe.take(!c.out.full())
	if c.partial != nil {
		data = append(c.partial, data...)
	}
	whole := wholePackets(data)
	if c.partial = data[whole:]; whole == len(data) {
		c.partial = nil
	}
	if whole == 0 {
		return closed
	}
	rd := mqtt.NewReader(bytes.NewReader(data[:whole]), c.g.limits)
	rd.SetVersion(mqtt.V5)
	for read := 0; read < whole && c.phase != ended; read += rd.Size() {
		p, err := rd.Next()
		if err != nil {
			c.lose(err)
			break
		}
		c.fromServer(p)
	}
	return closed
}

// wholePackets returns the length of the complete MQTT packets at the beginning of data.
func wholePackets(data []byte) int {
	end := 0
	for end < len(data) {
		remaining, width := binary.Uvarint(data[end+1:])
		if width <= 0 || remaining > uint64(len(data)-end-1-width) {
			break
		}
		end += 1 + width + int(remaining)
	}
	return end
}

// fromServer handles a packet that the server has written. A DISCONNECT needs no case, because the server closes
// the pipe after it.
func (c *conn) fromServer(p mqtt.Packet) {
	switch p := p.(type) {
	case *mqtt.Connack:
		c.onServerConnack(p)
	case *mqtt.Publish:
		m := delivery{topic: string(p.Topic), data: bytes.Clone(p.Payload), id: p.PacketID, qos: p.QoS, retain: p.Retain, dup: p.Dup}
		if len(p.SubscriptionIDs) > 0 { // a device's wildcard subscriptions have none
			m.subscription = p.SubscriptionIDs[0]
		}
		c.queueDelivery(m)
	case *mqtt.Pubrel:
		c.queueDelivery(delivery{id: p.PacketID, release: true})
	case *mqtt.Puback:
		c.onStored(p.PacketID, p.Code)
	case *mqtt.Pubrec:
		c.onStored(p.PacketID, p.Code)
	case *mqtt.Pubcomp:
		c.onReleased(p.PacketID)
	case *mqtt.Suback:
		c.onServerSuback(p.Codes[0])
	case *mqtt.Unsuback:
		c.onServerUnsuback(p.Codes[0])
	case *mqtt.Pingresp:
		c.onServerPingresp()
	}
}

// serverClosed handles the end of the pipe.
func (c *conn) serverClosed() {
	switch {
	case c.phase == connecting:
		c.turnedAway()
	case c.phase == leaving:
		c.left()
	case c.wake:
		c.lose(nil)
	default:
		c.notifyClosed()
		c.end(nil)
	}
}

// notifyClosed tells an active device that it must connect again. A device whose keep alive has expired is not
// told: it may have asked to sleep in vain, and would take the DISCONNECT for the confirmation.
func (c *conn) notifyClosed() {
	now := c.g.now()
	if limit := time.Duration(c.hello.Duration) * time.Second * 3 / 2; limit > 0 && now-c.heard >= limit {
		return
	}
	c.g.rejected.add(c.key(), struct{}{}, now) // some devices answer with a DISCONNECT of their own
	c.send(&mqttsn.Disconnect{})
}

// await runs call, which waits for a commit, on a goroutine of its own. The device then runs next, unless the
// connection has reached another phase.
func (c *conn) await(call func(context.Context) error, next func(error)) {
	began := c.phase
	c.g.wg.Go(func() {
		err := call(c.g.ctx)
		c.post(func() {
			if c.phase == began {
				next(err)
			}
		})
	})
}
