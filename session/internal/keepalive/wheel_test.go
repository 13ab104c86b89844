package keepalive

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type client struct {
	Entry
	timeout time.Duration
	expired atomic.Bool
}

func (c *client) KeepAliveExpired() { c.expired.Store(true) }

// The timeouts span several turns of the wheel, and entries share slots.
func TestWheelExpiresOnlySilentEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		now := func() int64 { return int64(time.Since(start)) }
		var wg sync.WaitGroup
		w := NewWheel(now, &wg)
		clients := make([]*client, 400)
		for i := range clients {
			c := &client{timeout: time.Duration(i+1) * 1500 * time.Millisecond}
			c.BeginWait(0)
			w.Add(&c.Entry, c.timeout, c)
			w.Add(&c.Entry, 1, c) // ignored
			clients[i] = c
		}
		removed, busy, active := clients[99], clients[3], clients[4]
		w.Remove(&removed.Entry)
		w.Remove(&removed.Entry)
		busy.EndWait()
		busy.Touch(0) // begins no wait
		for range 800 {
			time.Sleep(time.Second)
			active.Touch(now())
			clients[5].BeginWait(now()) // continues the first wait
			for _, c := range clients {
				late, silent := now()-int64(c.timeout), c != removed && c != busy && c != active
				if got := c.expired.Load(); got && (late < 0 || !silent) || !got && silent && late > tick {
					t.Fatalf("after %v: timeout %v, expired %v", time.Since(start), c.timeout, got)
				}
			}
		}
		w.Remove(&busy.Entry)
		w.Remove(&active.Entry)
		wg.Wait() // the goroutine of an empty wheel exits
	})
}
