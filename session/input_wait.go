package session

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// awaitUnread returns the result of wait, during which the rest of a packet stays in the socket. The keep-alive does
// not apply meanwhile. Unlike throttle it reads nothing ahead, because thousands of connections may wait at once.
func (c *Conn) awaitUnread(wait func(context.Context) error, pingEvery time.Duration) error {
	rd := &c.reader
	if c.params.ref.Epoch == 0 { // the client has not logged in
		ctx, cancel := context.WithDeadline(c.life.ctx, c.params.meta.AcceptedAt.Add(rd.cfg.ConnectTimeout))
		defer cancel()
		return wait(ctx)
	}
	defer rd.pauseListening()()
	c.inbound.endTurn()
	c.scheduler.setThrottled(true)
	defer c.scheduler.setThrottled(false)
	defer c.answerUnreadPings(pingEvery)()
	return wait(c.life.ctx)
}

// throttleInPacket is throttle for a packet that has arrived whole, and that the codec has not returned yet.
func (c *Conn) throttleInPacket(wait func() bool) bool {
	defer c.reader.pauseListening()()
	return c.throttle(wait)
}

// pauseListening keeps a wait inside the codec from counting toward the keep-alive and lostReadTimeout.
func (rd *reader) pauseListening() (resume func()) {
	listening, began := rd.keepAlive.Waiting(), rd.now()
	rd.endWait()
	return func() {
		now := rd.now()
		if listening {
			rd.beginWait(now)
		}
		if lost := rd.life.lost.Load(); lost != 0 {
			rd.life.lost.Add(now - max(began, lost))
			rd.limitWait()
		}
	}
}

// answerUnreadPings sends a PINGRESP at each interval of waiting until stop is called. The client's PINGREQ can only
// follow the packet that waits.
func (c *Conn) answerUnreadPings(interval time.Duration) (stop func()) {
	if interval == 0 {
		return func() {}
	}
	rd, now := &c.reader, c.reader.now()
	if rd.beginThrottle(now); rd.hiddenPingAt == 0 {
		rd.hiddenPingAt = now + int64(interval)
	}
	var timer *time.Timer // guarded by mu; nil after stop
	c.mu.Lock()
	defer c.mu.Unlock()
	timer = time.AfterFunc(time.Duration(rd.hiddenPingAt-now), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if timer == nil || c.life.isClosing() {
			return
		}
		rd.hiddenPingAt = rd.now() + int64(interval)
		if timer.Reset(interval); !c.writer.responsesFullLocked() {
			c.writer.appendLocked(&mqtt.Pingresp{})
			c.writer.flushLocked()
		}
	})
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		timer.Stop()
		timer, rd.readAheadAt = nil, rd.now()+int64(aheadAfter)
	}
}

// hiddenPingInterval returns how often a client whose pings cannot be read gets a PINGRESP, or 0 if it gets none.
func (cp *connParams) hiddenPingInterval() time.Duration {
	if cp.meta.device != nil {
		return 0
	}
	return min(time.Duration(cp.keepAliveS)*time.Second/3, 10*time.Second)
}

// shelve moves the large payload of a publish that waits for disk space to a file, if too many publishes wait. It
// holds no reservation, because the wait can last for days.
func (in *inbound) shelve(p *waitingPublish) {
	limit := in.cfg.Ledger.Input.Limit
	if limit == 0 || len(p.Payload) <= mqtt.StageFrom || in.waitingBytes.Load() <= max(waitingNode, limit/2) {
		return
	}
	if file := in.cfg.spoolFor(p.Payload, len(p.Payload)); file != nil {
		p.Content, p.ContentSize, p.Payload, p.shelved = file, len(p.Payload), nil, file
	}
}

// continueLarge is admitAndPublish for a large publish that has waited for disk space. It reserves its memory again.
func (c *Conn) continueLarge(w *waitingPublish) (waits, ok bool) {
	p, l := *w.Publish, newLargePacket(c, mqtt.Large{Type: mqtt.TypePublish, QoS: w.QoS, Size: w.size})
	if w.shelved != nil {
		l.Kept, l.file = p.ContentSize, w.shelved
	}
	if l.awaitLimits(l.pace()) != nil || l.reserve() != nil {
		c.handleBacklog(&p)
		return false, false
	}
	defer l.Close()
	defer c.inbound.forgetMessage()
	if l.load() { // a payload that the spool has discarded stays in Content, and is refused as such
		p.Payload, p.Content, p.ContentSize = l.buf, nil, 0
	}
	return c.admitAndPublish(&p, w.size, l)
}
