package session

import (
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// bucket is how much a client may publish: what a second allows, refilled as
// time goes. It belongs to the reader.
type bucket struct {
	left float64
	at   int64 // when left was right, ns of Server.now
}

// take takes n and returns how long the client has to wait for what it has taken before: more than
// there is, is given and owed. If it waited for a large message itself, and gave up meanwhile, it would send
// that again, each time.
func (b *bucket) take(n, rate float64, now int64) time.Duration {
	b.left = min(rate, b.left+rate*float64(now-b.at)/float64(time.Second))
	b.at = now
	owed := max(0, -b.left)
	b.left -= n
	return time.Duration(owed / rate * float64(time.Second))
}

// throttle lets a client that publishes faster than it may wait: its reader
// stops, and TCP tells it. It loses nothing. false means that the connection is
// closing.
func (c *Conn) throttle(bytes int) bool {
	messageRate, byteRate := c.srv.cfg.ClientMessages, c.srv.cfg.ClientBytes
	if c.seat != nil {
		limits := c.seat.Limits()
		messageRate = lower(messageRate, limits[command.ClientMessages])
		byteRate = lower(byteRate, limits[command.ClientBytes])
	}
	return (messageRate == 0 && byteRate == 0 || c.paceClient(bytes, messageRate, byteRate)) && c.paceTenant(bytes)
}

// lower returns the lower of two rates, of which 0 is no limit.
func lower(node float64, tenant uint64) float64 {
	if tenant == 0 || node != 0 && node < float64(tenant) {
		return node
	}
	return float64(tenant)
}

func (c *Conn) paceTenant(bytes int) bool {
	if c.seat == nil {
		return true
	}
	c.published++
	c.publishedBytes += bytes
	wait := c.seat.Take(bytes)
	if wait == nil || c.lost.Load() != 0 {
		return true
	}
	c.srv.m.throttled.Inc()
	c.reportThrottled(0, "")
	c.countPublished()
	c.flushAcks()
	return c.answeringPings(func() bool { return wait(c.ctx) == nil })
}

func (c *Conn) paceClient(bytes int, messageRate, byteRate float64) bool {
	now := c.srv.now()
	wait, rate, units := time.Duration(0), messageRate, "messages"
	if messageRate > 0 {
		wait = c.rateMessages.take(1, messageRate, now)
	}
	if byteRate > 0 {
		if w := c.rateBytes.take(float64(bytes), byteRate, now); w > wait {
			wait, rate, units = w, byteRate, "bytes"
		}
	}
	if wait <= 0 || c.lost.Load() != 0 {
		return true
	}
	c.srv.m.throttled.Inc()
	c.reportThrottled(rate, units)
	c.flushAcks() // what it has acknowledged does not wait with it
	return c.answeringPings(func() bool { return c.sleep(wait) })
}

// A client that a rate limit slows down has its PINGREQ queued after its own publishes. Without a PINGRESP it
// would reconnect and lose those of QoS 0. So a throttled reader reads ahead and answers the pings early.

const (
	// aheadBytes bounds what a throttled reader reads ahead. Beyond it TCP applies backpressure.
	aheadBytes = 64 << 10
	// aheadEvery is how often it does so. The shortest keep alive is a second.
	aheadEvery = 500 * time.Millisecond
)

// pingsAhead is the state of reading ahead. The reader owns it.
type pingsAhead struct {
	due      int64 // when to read ahead next, in ns of Server.now
	answered int   // PINGREQ packets that are answered, and that the reader has not reached yet
}

// answeringPings returns the result of wait, and answers pings while it lasts.
func (c *Conn) answeringPings(wait func() bool) bool {
	c.countInput()
	if c.keepAlive == 0 {
		return wait()
	}
	if now := c.srv.now(); c.pings.due == 0 || now-c.pings.due > int64(aheadEvery) { // throttling begins
		c.pings.due = now + int64(aheadEvery)
	}
	done := make(chan bool, 1)
	go func() {
		ok := false
		defer func() { done <- ok }()
		defer c.guard("throttle")
		ok = wait()
	}()
	for {
		select {
		case ok := <-done:
			return ok
		case <-time.After(time.Duration(c.pings.due - c.srv.now())):
			c.readAhead()
			c.answerPingsAhead()
			c.pings.due = c.srv.now() + int64(aheadEvery)
		}
	}
}

// readAhead moves what the client has sent into c.early. A read error comes again when the reader gets there.
func (c *Conn) readAhead() {
	_ = c.nc.SetReadDeadline(time.Now().Add(probeTime))
	for len(c.early) < aheadBytes {
		c.early = slices.Grow(c.early, 1<<10)
		n, err := c.nc.Read(c.early[len(c.early):min(cap(c.early), aheadBytes)])
		if c.early = c.early[:len(c.early)+n]; err != nil {
			break
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cause.kind == 0 && c.ending.kind == 0 && c.lost.Load() == 0 { // else a deadline must end the next read
		_ = c.nc.SetReadDeadline(time.Time{})
	}
}

func (c *Conn) answerPingsAhead() {
	queued := c.rd.CountAhead(mqtt.TypePingreq, c.early)
	for c.pings.answered < queued && c.reply(&mqtt.Pingresp{}) {
		c.pings.answered++
	}
}

// onPingreq answers a PINGREQ, unless it was answered ahead of its turn.
func (c *Conn) onPingreq() bool {
	if c.pings.answered > 0 {
		c.pings.answered--
		return true
	}
	return c.answerPing() || c.reply(&mqtt.Pingresp{})
}
