package session

import (
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// wakeReplayEntries is how far a wake goes past the end of the inbox if retained messages are pending, because
// those enter the inbox during the wake. The bound keeps a steady stream from holding the client awake.
const wakeReplayEntries = 256

// The labels of sn_wakes_total.
const (
	wakeEmpty        = "empty"
	wakeDelivered    = "delivered"
	wakeInterrupted  = "interrupted"
	wakeDisconnected = "disconnected"
	wakeRefused      = "refused"
)

var errNoSleepDuration = errors.New("an active client cannot sleep for 0 s")

// wake is the progress of a wake.
type wake struct {
	sleepS uint32 // the session's sleep duration
	// The wake delivers the inbox up to end at least, and fetches nothing once it has passed limit.
	end, limit uint64
	empty      bool // the shard found nothing to deliver, and the session has stayed asleep
	answered   bool // the PINGRESP is in the outbox, or serveEmptyWake writes it
}

func newWake(sn *command.SNResult, replays bool) wake {
	w := wake{sleepS: sn.SleepS, end: sn.InboxEnd, limit: sn.InboxEnd, empty: sn.Asleep, answered: sn.Asleep}
	if replays {
		w.limit += wakeReplayEntries
	}
	return w
}

// sleepRequest is a call of Sleep that has no result yet.
type sleepRequest struct {
	seconds uint32
	done    chan error // has room for the result
}

// Sleep makes the client's next DISCONNECT put the session to sleep. The DISCONNECT marks the place in the
// stream, so that the sleep follows the acknowledgements before it. On a wake, 0 keeps the sleep duration.
//
// The channel receives one value when the connection has ended. It is nil only if the sleep and those
// acknowledgements are committed (I40).
func (d *Device) Sleep(seconds uint16) <-chan error {
	done := make(chan error, 1)
	c := d.conn.Load()
	if c == nil {
		done <- ErrUnavailable
		return done
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case d.ended || d.sleep != nil:
		done <- ErrUnavailable
	case seconds > 0:
		d.sleep = &sleepRequest{seconds: uint32(seconds), done: done}
	case d.opt.Wake:
		d.sleep = &sleepRequest{seconds: d.wake.sleepS, done: done}
	default:
		done <- errNoSleepDuration
	}
	return done
}

// SleepSeconds returns the sleep duration of a session that has woken, and 0 for an active client.
func (d *Device) SleepSeconds() uint16 {
	c := d.conn.Load()
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return uint16(d.wake.sleepS)
}

// waking reports whether the connection is a wake. d may be nil.
func (d *Device) waking() bool { return d != nil && d.opt.Wake }

// beginSleep ends the connection and returns true if a DISCONNECT stands for sleep. Publishes that await their
// commit are acknowledged first.
func (c *Conn) beginSleep() bool {
	d := c.params.meta.device
	if d == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if d.sleep == nil {
		return false
	}
	why := causeOf(closeSleep, fmt.Sprint("the client asked to sleep for ", time.Duration(d.sleep.seconds)*time.Second))
	if c.life.yielded.Load() {
		c.life.closeLocked(why)
	} else {
		c.inbound.endLocked(why)
	}
	return true
}

// serveEmptyWake serves a wake for which the shard had nothing to deliver. The connection does not own the
// session, so it remains a handshake: it waits only for the DISCONNECT, for Config.ConnectTimeout at most.
func (c *Conn) serveEmptyWake(ack *mqtt.Connack) {
	c.established()
	_ = c.deps.nc.SetReadDeadline(time.Now().Add(c.srv.cfg.ConnectTimeout))
	ack.SessionPresent = true
	c.mu.Lock()
	if !c.life.isClosing() {
		c.life.advanceLocked(connackHeld)
		c.life.advanceLocked(connackQueued)
		c.writer.appendLocked(ack)
		if !c.params.meta.device.opt.Silent {
			c.writer.appendLocked(&mqtt.Pingresp{})
		}
		c.writer.flushLocked()
	}
	c.mu.Unlock()
	for !c.life.isClosing() {
		p, err := c.reader.codec.Next()
		if err != nil {
			c.readFailed(err)
			return
		}
		c.countPacket(p)
		if disconnect, ok := p.(*mqtt.Disconnect); ok {
			c.onDisconnect(disconnect)
		}
	}
}

// leave tells the cluster how the connection of a device ended, and gives Sleep its result.
func (d *Device) leave(c *Conn, why cause, info DisconnectInfo) {
	c.mu.Lock()
	sleep, w := d.sleep, d.wake
	d.ended = true
	c.mu.Unlock()
	if d.conn.Load() == nil {
		if d.opt.Wake {
			c.report.wakeRefused()
		}
		return
	}
	finish := func(err error) {
		if d.opt.Wake {
			c.report.wakeEnded(why, &w, info.SleepS, err)
		}
		if sleep != nil {
			sleep.done <- err
		}
	}
	if why.kind != closeSleep {
		d.disconnect(c, why, info, w.empty)
		finish(ErrUnavailable)
		return
	}
	info.SleepS = sleep.seconds
	switch devices := c.srv.be.Devices; {
	case w.empty && info.SleepS == w.sleepS:
		finish(nil) // the wake itself has committed the next sleep period
	case planted("sleep-before-commit"):
		devices.Sleep(d.ref, info, func(error) {})
		finish(nil)
	default:
		devices.Sleep(d.ref, info, finish)
	}
}

// disconnect ends a connection that does not end in a requested sleep. The shard returns an awake session to
// sleep unless the client itself has disconnected.
func (d *Device) disconnect(c *Conn, why cause, info DisconnectInfo, empty bool) {
	info.EndSleep = d.opt.Wake && why.kind == closeClient
	if !d.opt.Wake && c.params.cleanStart {
		info.HasExpiry, info.ExpiryS = true, 0
	}
	if (why.kind != closeTakeover || c.life.yielded.Load()) && (!empty || info.EndSleep) {
		c.srv.be.Sessions.Disconnect(d.ref, info)
	}
}

// replaysQoS0 reports whether retained messages with QoS 0 go through the inbox too. An MQTT-SN client may go to
// sleep before they are sent, and expects them at its next wake.
func (d *deps) replaysQoS0() bool { return d.params.meta.device != nil }
