package sn

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// sleeper is what the gateway remembers of a peer for a short time after it has asked to sleep. DISCONNECT has
// no client ID, so the gateway could not answer a retransmission otherwise.
type sleeper struct {
	clientID string
	asleep   bool // false if it is unknown whether the sleep was committed
}

// farewell is the state of a connection that ends at the device's request, or because its wake is complete.
type farewell struct {
	// goodbye is a DISCONNECT that waits for the end of the handshake.
	goodbye *mqttsn.Disconnect
	// answer is sent when the connection has ended, and slept, if it is not nil, has reported the commit.
	answer mqttsn.Packet
	slept  <-chan error
	sleepS uint16
	// postponed is a CONNECT or PINGREQ that is handled after the end.
	postponed mqttsn.Packet
	// drained says that the server has written all messages of this wake.
	drained bool
}

// beginWake opens the connection of a wake. With a goodbye, the wake delivers nothing, and only serves to commit
// that DISCONNECT.
func (d *device) beginWake(clientID string, goodbye *mqttsn.Disconnect) {
	c := d.open(&mqttsn.Connect{ClientID: clientID})
	if c == nil {
		return
	}
	c.wake, c.goodbye = true, goodbye
	c.start(session.DeviceOptions{Wake: true, Silent: goodbye != nil})
}

// refuseWake tells a device that has no sleeping session to connect again.
func (c *conn) refuseWake() {
	c.forgetSleeper()
	if !c.resume() && (c.goodbye == nil || c.goodbye.Duration == 0) {
		c.send(&mqttsn.Disconnect{})
	}
}

func (c *conn) onPingreq(p *mqttsn.Pingreq) {
	other := p.ClientID != "" && p.ClientID != c.clientID
	_, endsWake := c.answer.(*mqttsn.Pingresp)
	switch {
	case endsWake && !other:
		c.drop(dropDuplicate)
	case other: // another device has the address now
		c.beginWake(p.ClientID, nil)
	case p.ClientID != "" && c.postpone(p):
	case c.wake:
		c.drop(dropDuplicate)
		c.retryEarly()
	case c.phase != connected:
		c.drop(dropUnexpected)
	case c.pinged:
		c.drop(dropDuplicate)
	default:
		c.handshakeOver()
		c.pinged = c.forward(&mqtt.Pingreq{})
	}
}

// onServerPingresp handles the answer to a ping or, in a wake, the mark after the last message.
func (c *conn) onServerPingresp() {
	if c.wake {
		c.drained = true
	} else if c.pinged {
		c.pinged = false
		c.send(&mqttsn.Pingresp{})
	}
}

// endWakeIfDone returns the session to sleep once the device has acknowledged all messages of the wake.
func (c *conn) endWakeIfDone() {
	if c.phase == connected && c.drained && len(c.out.queue) == 0 && len(c.requests.queue) == 0 {
		c.leave(0, &mqttsn.Pingresp{})
	}
}

func (c *conn) onDisconnect(p *mqttsn.Disconnect) {
	switch c.phase {
	case askingWill:
		c.end(nil)
		if p.Duration == 0 {
			c.send(&mqttsn.Disconnect{})
		}
	case connecting:
		c.goodbye = p
	case connected:
		c.leave(p.Duration, &mqttsn.Disconnect{})
	default:
		c.drop(dropDuplicate)
	}
}

// leave sends DISCONNECT to the server. The session sleeps if sleepS is not 0, or if the answer ends a wake.
// Messages that were not sent, or that the device must still acknowledge, stay in the session's queue.
func (c *conn) leave(sleepS uint16, answer mqttsn.Packet) {
	if _, endsWake := answer.(*mqttsn.Pingresp); endsWake || sleepS > 0 {
		c.slept = c.session.Sleep(sleepS)
		if c.sleepS = sleepS; endsWake {
			c.sleepS = c.session.SleepSeconds()
		}
	}
	c.phase, c.answer = leaving, answer
	c.handshakeOver()
	c.out, c.requests = outbound{}, requests{}
	c.forward(&mqtt.Disconnect{})
	c.pipe.endInput()
}

// left answers the device after the server has closed a connection that was leaving.
func (c *conn) left() {
	if c.slept == nil {
		c.forgetSleeper()
		c.finish(true)
		return
	}
	slept := c.slept
	c.await(func(ctx context.Context) error {
		select {
		case err := <-slept:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}, func(err error) {
		c.remember(err == nil)
		if err == nil {
			c.link.Keep(time.Duration(c.sleepS)*time.Second*3/2 + c.g.patience)
		}
		c.finish(err == nil)
	})
}

func (c *conn) finish(confirm bool) {
	c.end(nil)
	if !c.resume() && confirm {
		c.send(c.answer)
	}
}

func (c *conn) remember(asleep bool) {
	c.g.sleepers.put(c.key(), sleeper{clientID: c.clientID, asleep: asleep}, c.g.now())
	c.g.echoes.forget(c.key())
	if asleep {
		c.associate(c.clientID)
	}
}

// postpone keeps a packet that begins a new connection until this one has ended, if the device has asked for
// that end. The new connection could otherwise take the session over first, and publish its will.
func (c *conn) postpone(p mqttsn.Packet) bool {
	if c.phase != leaving && c.goodbye == nil {
		return false
	}
	c.postponed = p
	return true
}

// resume handles the postponed packet of a connection that has ended, and reports whether there was one. The
// device then no longer waits for the answer to its DISCONNECT, and would misread it.
func (c *conn) resume() bool {
	if c.postponed == nil {
		return false
	}
	c.handleUnknown(c.postponed)
	return true
}
