package mqttc

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// startKeepAlive arms the timer that sends PINGREQ.
func (c *Client) startKeepAlive() {
	interval := time.Duration(keepAliveSeconds(c.opt.KeepAlive)) * time.Second
	if c.connack.HasServerKeepAlive {
		interval = time.Duration(c.connack.ServerKeepAlive) * time.Second
	}
	if interval == 0 {
		return
	}
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.lastSent = time.Now()
	c.timer = time.AfterFunc(interval, func() { c.tick(interval) })
}

// tick pings if nothing was written for an interval, and gives up if nothing has come for
// another one.
func (c *Client) tick(interval time.Duration) {
	c.s.mu.Lock()
	if c.err != nil {
		c.s.mu.Unlock()
		return
	}
	heard := c.heard.Swap(false)
	if c.awaiting && !heard {
		c.s.mu.Unlock()
		c.fail(ErrKeepAlive)
		return
	}
	// Else a late answer stands behind a message that takes its time, and the server wants to hear of this client all the same.
	if idle := time.Since(c.lastSent); !c.awaiting && idle < interval {
		c.timer.Reset(interval - idle)
		c.s.mu.Unlock()
		return
	}
	c.awaiting = true
	c.timer.Reset(interval)
	c.s.mu.Unlock()
	_ = c.Write(&mqtt.Pingreq{}) // fails only if the connection has ended
}

// incoming is what the reader of packets reads from: all that comes says that the server is there.
type incoming struct{ c *Client }

func (r incoming) Read(p []byte) (int, error) {
	n, err := r.c.conn.Read(p)
	if n > 0 {
		r.c.heard.Store(true)
	}
	return n, err
}
