package publish

import (
	"sync/atomic"
	"time"
)

// timeout is a timer that releases its function when it is stopped. The runtime may keep a stopped timer until
// its time, and with it the file of a large payload.
type timeout struct {
	*time.Timer
	fn atomic.Pointer[func()]
}

func newTimeout(d time.Duration, fn func()) *timeout {
	t := &timeout{}
	t.fn.Store(&fn)
	t.Timer = time.AfterFunc(d, func() {
		if fn := t.fn.Load(); fn != nil {
			(*fn)()
		}
	})
	return t
}

// Stop stops the timer for good.
func (t *timeout) Stop() {
	t.Timer.Stop()
	t.fn.Store(nil)
}
