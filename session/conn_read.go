package session

import (
	"errors"
	"io"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
	"github.com/flotilla-mqtt/flotilla/transport/socket"
)

// flushEvery is the number of packets after which the reader passes acknowledgements to the cluster, even if
// the client never pauses.
const flushEvery = 128

// lostReadTimeout limits how long the reader keeps processing input after a write has failed. Without it, a
// client that keeps sending faster than the reader consumes would keep the connection open.
const lostReadTimeout = 30 * time.Second

// readLoop handles packets until the connection closes or the client becomes idle.
func (c *Conn) readLoop() (quiet bool) {
	defer c.guard("reader")
	n := 0
	for {
		if n++; !c.rd.Ready() || n >= flushEvery {
			n = 0
			c.beforeWait()
		}
		p, err := c.next()
		if c.closing.Load() || c.leaving.Load() {
			if err == nil && c.yielded.Load() {
				c.handleBacklog(p)
			}
			return false
		}
		if errors.Is(err, socket.ErrQuiet) {
			return true
		}
		if err != nil {
			c.readFailed(err)
			return false
		}
		c.countPacket(p)
		if !c.handle(p) {
			return false
		}
	}
}

// countPacket counts the packet that was read last.
func (c *Conn) countPacket(p mqtt.Packet) {
	c.inBytes += c.rd.Size()
	c.srv.m.received[p.Type()&15].Inc()
	c.traceIn(p)
}

// gather returns first and the buffered packets of the same type that directly follow it, until they have
// enough filters to fill one command. It does not wait for more input.
func gather[P mqtt.Packet](c *Conn, first P, filters func(P) int) []P {
	packets := []P{first}
	for n := filters(first); n < partFilters && c.rd.NextIs(first.Type()); {
		p, err := c.rd.Next()
		if err != nil {
			break // the next call returns it again, after the packets before it are answered
		}
		c.countPacket(p)
		packets = append(packets, p.(P))
		n += filters(p.(P))
	}
	return packets
}

// activityBytes is the number of bytes of a partial packet that count as activity for the keep-alive.
const activityBytes = 1 << 10

// activityReader is the codec's input. It resets the keep-alive timer as bytes arrive. On a slow link, a
// large packet can take longer than the keep-alive, and the client cannot send PINGREQ in the middle of it.
// Without this, the client would be disconnected on every attempt.
type activityReader struct{ c *Conn }

func (r activityReader) Read(p []byte) (int, error) {
	c := r.c
	if len(c.early) > 0 {
		n := copy(p, c.early)
		if c.early = c.early[n:]; len(c.early) == 0 {
			c.early = nil
		}
		return n, nil
	}
	n, err := c.nc.Read(p)
	if c.heard += n; c.heard >= activityBytes {
		c.heard = 0
		if c.waitingSince.Load() != 0 { // not in the handshake
			c.waitingSince.Store(c.srv.now() + 1)
		}
	}
	return n, err
}

// next returns the next packet, and records the start of the wait for the keep-alive wheel.
func (c *Conn) next() (mqtt.Packet, error) {
	if c.rd.Ready() {
		return c.rd.Next()
	}
	since := c.srv.now()
	c.waitingSince.CompareAndSwap(0, since+1) // a parked reader resumes its earlier wait
	p, err := c.rd.Next()
	if !errors.Is(err, socket.ErrQuiet) {
		c.waitingSince.Store(0)
	}
	if lost := c.lost.Load(); lost != 0 {
		c.waited += c.srv.now() - max(since, lost)
	}
	return p, err
}

// beforeWait flushes the counters and acknowledgements collected so far, because the next read may block.
func (c *Conn) beforeWait() {
	c.countInput()
	c.countPublished()
	c.flushAcks()
	if lost := c.lost.Load(); lost != 0 && !c.closing.Load() {
		// Time spent waiting counts toward CloseTimeout, even if the client still sends: it can no longer
		// receive anything. Time spent processing counts only toward lostReadTimeout.
		left := min(c.srv.cfg.CloseTimeout-time.Duration(c.waited), lostReadTimeout-time.Duration(c.srv.now()-lost))
		_ = c.nc.SetReadDeadline(time.Now().Add(left))
	}
	if !c.progress && !c.accepted {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.accepted = false
	if !c.progress {
		c.countInflightLocked()
		return
	}
	c.progress = false
	c.spanned = false
	if c.writing {
		// A client that acknowledges is reading, even if its receive buffer hides that from TCP for minutes.
		c.armWriteLocked()
	}
	c.sendQueueLocked()
	c.wantPumpLocked()
	c.flushLocked()
}

// readFailed closes the connection after an I/O or decoding error.
func (c *Conn) readFailed(err error) {
	if isProtocolError(err) {
		c.end(causeOfInput(err))
		return
	}
	if !errors.Is(err, io.EOF) {
		c.close(cause{kind: closeNetwork, msg: "read: " + err.Error()})
		return
	}
	why := cause{kind: closeNetwork, msg: "connection closed by the client without DISCONNECT"}
	c.mu.Lock()
	defer c.mu.Unlock()
	// EOF may be a half-close, after which the client still waits for its acknowledgements.
	if why.halfClosed = !c.dead && (c.acks.Len() > 0 || c.out.pending()); why.halfClosed {
		c.endLocked(why)
	} else {
		c.closeLocked(why)
	}
}

// handle dispatches one packet. It returns false if the reader must stop.
func (c *Conn) handle(p mqtt.Packet) bool {
	switch p := p.(type) {
	case *mqtt.Publish:
		return c.onPublish(p)
	case *mqtt.Puback:
		c.spanAcked(p.PacketID, p.Code)
		return c.onPuback(p.PacketID, p.Code)
	case *mqtt.Pubrec:
		c.spanAcked(p.PacketID, p.Code)
		return c.onPubrec(p.PacketID, p.Code) && c.waitAnswers()
	case *mqtt.Pubrel:
		return c.onPubrel(p.PacketID)
	case *mqtt.Pubcomp:
		return c.onPubcomp(p.PacketID)
	case *mqtt.Pingreq:
		return c.meta.device.waking() || c.onPingreq() // a PINGRESP would end the wake
	case *mqtt.Subscribe:
		return c.aside(func() bool { return c.onSubscribe(p) })
	case *mqtt.Unsubscribe:
		return c.aside(func() bool { return c.onUnsubscribe(p) })
	case *mqtt.Disconnect:
		return c.onDisconnect(p)
	case *mqtt.Auth:
		return c.onAuth(p)
	case *mqtt.Connect: // v311:MQTT-3.1.0-2, v5:MQTT-3.1.0-2
		return c.protocolError("second CONNECT")
	}
	return c.protocolError(p.Type().String() + " must not be sent by a client")
}

func (c *Conn) protocolError(msg string) bool {
	c.end(cause{kind: closeProtocol, code: mqtt.ProtocolError, msg: msg})
	return false
}

// onDisconnect closes the connection at the client's request.
func (c *Conn) onDisconnect(d *mqtt.Disconnect) bool {
	c.inputEnded = true
	if c.beginSleep() {
		return false
	}
	why := cause{kind: closeClient, msg: recording.Disconnect(d), clientCode: d.Code, withWill: d.Code != mqtt.NormalDisconnection}
	if d.HasSessionExpiry && c.version == mqtt.V5 {
		if c.expiryS == 0 && d.SessionExpiry != 0 {
			return c.protocolError("DISCONNECT sets a session expiry interval, but it was 0 in CONNECT") // v5:MQTT-3.1.2-23, 3.14.2.2.2
		}
		why.hasExpiry = true
		why.expiryS = min(d.SessionExpiry, uint32(c.lim.MaxSessionExpiry.Seconds()))
	}
	c.close(why)
	return false
}
