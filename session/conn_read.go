package session

import (
	"errors"
	"io"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// flushEvery is the number of packets after which the reader passes acknowledgements to the cluster, even if
// the client never pauses.
const flushEvery = 128

// readLoop handles packets until the connection closes or the client becomes idle.
func (c *Conn) readLoop() (quiet bool) {
	defer c.deps.guard("reader")
	defer c.inbound.endTurn()
	n := 0
	for {
		if c.inbound.waiting != nil && !c.pollSpace() {
			return false
		}
		if n++; !c.reader.codec.Ready() || n >= flushEvery {
			n = 0
			c.inbound.forgetMessage()
			c.beforeWait()
		}
		polling := c.inbound.waiting != nil
		p, err := c.reader.next(polling)
		if c.life.isEnding() {
			if err == nil {
				c.handleBacklog(p)
				c.endPacket()
			}
			return false
		}
		if polling && isTimeout(err) && c.life.lost.Load() == 0 {
			continue
		}
		if errors.Is(err, socket.ErrQuiet) {
			return true
		}
		if err != nil {
			c.readFailed(err)
			return false
		}
		c.countPacket(p)
		ok := c.handle(p)
		if c.endPacket(); !ok {
			return false
		}
	}
}

// countPacket counts the packet that was read last.
func (c *Conn) countPacket(p mqtt.Packet) {
	c.report.packetReceived(p, c.reader.codec.Size(), c.inbound.aliases)
}

// gather returns first and the buffered packets of the same type that directly follow it, until they have
// enough filters to fill one command. It does not wait for more input.
func gather[P mqtt.Packet](c *Conn, first P, filters func(P) int) []P {
	packets := []P{first}
	for n := filters(first); n < partFilters && c.reader.codec.NextIs(first.Type()); {
		p, err := c.reader.codec.Next()
		if err != nil {
			break // the next call returns it again, after the packets before it are answered
		}
		c.countPacket(p)
		packets = append(packets, p.(P))
		n += filters(p.(P))
		c.inbound.chargeFilters(n)
	}
	return packets
}

// beforeWait flushes the counters and acknowledgements collected so far, because the next read may block.
func (c *Conn) beforeWait() {
	if !c.reader.hasInput() {
		c.inbound.endTurn()
	}
	c.flushInput()
	c.reader.limitWait()
	if c.sender.progress == ackedNothing && !c.inbound.accepted {
		return
	}
	if c.resumeAfterInput() {
		c.srv.be.Inbox.Ack(c.params.ref, Ack{Progress: true}, nil)
	}
}

// resumeAfterInput continues the deliveries that have waited for acknowledgements. It reports whether the client has
// acknowledged a connection-scoped message for which a job may be waiting. The shard times the job, and sees no such message.
func (c *Conn) resumeAfterInput() (progress bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inbound.reportAcceptedLocked()
	c.sender.hurryAnswerLocked()
	if sc := &c.scheduler; c.sender.progress == ackedEarlier {
		_, inFlight := c.sender.win.Oldest()
		progress = inFlight && c.sender.worker || !inFlight && sc.inbox.exists && (sc.inbox.due || sc.pumping)
	}
	if c.sender.takeProgressLocked() {
		c.scheduler.resumeLocked()
		c.scheduler.flushLocked()
	}
	return progress
}

// readFailed closes the connection after an I/O or decoding error.
func (c *Conn) readFailed(err error) {
	if isProtocolError(err) {
		c.inbound.end(causeOfInput(err))
		return
	}
	if !errors.Is(err, io.EOF) {
		c.life.close(cause{kind: closeNetwork, msg: "read: " + err.Error()})
		return
	}
	why := cause{kind: closeNetwork, msg: "connection closed by the client without DISCONNECT"}
	c.mu.Lock()
	defer c.mu.Unlock()
	// EOF may be a half-close, after which the client still waits for its acknowledgements.
	if why.halfClosed = !c.life.broken && (c.inbound.acks.Len() > 0 || c.writer.out.Waiting() > 0); why.halfClosed {
		c.inbound.endLocked(why)
	} else {
		c.life.closeLocked(why)
	}
}

// handle dispatches one packet. It returns false if the reader must stop.
func (c *Conn) handle(p mqtt.Packet) bool {
	switch p := p.(type) {
	case *mqtt.Publish:
		return c.onPublish(p)
	case *mqtt.Puback:
		return c.checkAck(c.sender.onPuback(p.PacketID, p.Code))
	case *mqtt.Pubrec:
		return c.checkAck(c.sender.onPubrec(p.PacketID, p.Code)) && c.inbound.waitAnswers()
	case *mqtt.Pubrel:
		return c.inbound.onPubrel(p.PacketID)
	case *mqtt.Pubcomp:
		return c.checkAck(c.sender.onPubcomp(p.PacketID))
	case *mqtt.Pingreq:
		return c.params.meta.device.waking() || c.onPingreq() // a PINGRESP would end the wake
	case *mqtt.Subscribe:
		return c.changeSubscriptions(len(p.Filters), func() bool { return c.onSubscribe(p) })
	case *mqtt.Unsubscribe:
		return c.changeSubscriptions(len(p.Filters), func() bool { return c.onUnsubscribe(p) })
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
	c.inbound.end(cause{kind: closeProtocol, code: mqtt.ProtocolError, msg: msg})
	return false
}

// onDisconnect closes the connection at the client's request.
func (c *Conn) onDisconnect(d *mqtt.Disconnect) bool {
	c.reader.endInput()
	if c.beginSleep() {
		return false
	}
	why := cause{kind: closeClient, msg: recording.Disconnect(d), clientCode: d.Code, withWill: d.Code != mqtt.NormalDisconnection}
	if d.HasSessionExpiry && c.params.version == mqtt.V5 {
		if c.params.expiryS == 0 && d.SessionExpiry != 0 {
			return c.protocolError("DISCONNECT sets a session expiry interval, but it was 0 in CONNECT") // v5:MQTT-3.1.2-23, 3.14.2.2.2
		}
		why.hasExpiry = true
		why.expiryS = min(d.SessionExpiry, uint32(c.params.lim.MaxSessionExpiry.Seconds()))
	}
	c.life.close(why)
	return false
}

// checkAck closes the connection if an acknowledgement violates the protocol. A late or repeated one is ignored.
func (c *Conn) checkAck(err error) bool {
	if err == nil || errors.Is(err, qos.ErrPacketID) {
		return true
	}
	c.inbound.end(causeOfInput(err))
	return false
}

// onPublish blocks only for backpressure: while the client has too many publishes or too much work in flight, a
// rate limit applies, a lane is full, or too many publishes wait for disk space. The answer to an open job is an
// acknowledgement, to which only the last of these applies.
func (c *Conn) onPublish(p *mqtt.Publish) bool {
	if p.QoS > 2 {
		return c.protocolError("PUBLISH with QoS 3")
	}
	c.report.publishReceived(p.QoS)
	if !c.inbound.resolveAlias(p) {
		return false
	}
	if a, awaited := c.awaitedAnswer(p); awaited {
		return c.onAnswer(p, a)
	}
	size := c.reader.codec.Size()
	if !c.inbound.followsWaiting(p) {
		large, _ := c.reader.codec.Stage().(*largePacket)
		if waits, ok := c.admitAndPublish(p, size, large); !waits {
			return ok
		}
	}
	return c.setAside(waitingPublish{Publish: p, size: size})
}

// admitAndPublish handles a publish, unless that is valid and waits for disk space. large is its reservation, or
// nil. ok is false if the reader must stop.
func (c *Conn) admitAndPublish(p *mqtt.Publish, size int, large *largePacket) (waits, ok bool) {
	if !c.awaitCapacity(p, size, large != nil) {
		c.handleBacklog(p)
		return false, false
	}
	in := &c.inbound
	switch valid, ok := in.check(p, size); {
	case !valid:
		return false, ok
	case !in.lacksSpace(&in.msg) || in.isRetransmission(p):
		return false, in.publish(p, size, large)
	case in.params.meta.device != nil: // it waits by itself, because it retransmits a publish that gets no reply
		return false, in.refuse(p, &refusal{code: mqtt.QuotaExceeded, label: refusedDiskLow})
	}
	return true, true
}

// awaitCapacity waits for the window, the work budget, the rate limits unless the publish has been paced, and
// admission. It returns false if the connection is closing.
func (c *Conn) awaitCapacity(p *mqtt.Publish, size int, paced bool) bool {
	in := &c.inbound
	if p.QoS > 0 && !in.waitWindow() {
		return false
	}
	if p.QoS > 0 && in.refusalWaits() && !c.throttle(func() bool { return in.waitBelow(1) }) {
		return false
	}
	if in.mustWaitForBudget() && !c.throttle(in.waitBudget) {
		return false
	}
	if paced {
		return c.admitPublish(p, size)
	}
	if wait := in.paceClient(size); wait != nil && !c.throttle(wait) {
		return false
	}
	if wait := in.paceTenant(size); wait != nil && !c.throttle(wait) {
		return false
	}
	return c.admitPublish(p, size)
}

// throttle waits for a rate limit, the work budget or admission, so that TCP slows the client down. It returns
// false if the connection is closing.
func (c *Conn) throttle(wait func() bool) bool { return c.throttleWatching(wait, nil, aheadAfter) }

// throttleWatching is throttle, and reports the input that arrives meanwhile.
func (c *Conn) throttleWatching(wait func() bool, onInput func(lookahead), pause time.Duration) bool {
	c.inbound.endTurn()
	c.beforeWait()
	c.scheduler.setThrottled(true)
	defer c.scheduler.setThrottled(false)
	return c.reader.readingAhead(wait, c.inbound.reply, onInput, pause)
}

// flushInput passes on the counters and acknowledgements that the reader has collected.
func (c *Conn) flushInput() {
	c.report.flushInput(&c.mu)
	c.inbound.countPublished()
	c.sender.flushAcks()
}

// onPingreq answers a PINGREQ. The responses to several buffered packets share a write.
func (c *Conn) onPingreq() bool {
	return c.reader.takeAnsweredPing() || !c.reader.codec.Ready() && c.writer.tryPingresp() || c.inbound.reply(&mqtt.Pingresp{})
}

func isProtocolError(err error) bool {
	var e *mqtt.Error
	return errors.As(err, &e)
}
