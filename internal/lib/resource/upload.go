package resource

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// While others wait for the pool, an upload may take uploadGrace, and a second more for each uploadRate bytes.
const (
	uploadGrace = 5 * time.Second
	uploadRate  = mib
	uploadCheck = 250 * time.Millisecond
)

// ErrSlowUpload ends an Upload whose reservation others wait for.
var ErrSlowUpload = errors.New("the request arrived at less than 1 MiB/s while others waited for the node's input memory")

// Upload reads a request that has a reservation in a Pool. It fails if its sender is slow while others wait for the pool.
type Upload struct {
	from      io.Reader
	pool      *Pool
	interrupt func()
	began     time.Time
	received  atomic.Int64
	slow      atomic.Bool

	mu sync.Mutex
	// Below mu.
	timer *time.Timer // nil after Stop
}

// Upload watches the reads from a sender until Stop. interrupt must make a blocked read of from fail, and must not block.
func (p *Pool) Upload(from io.Reader, interrupt func()) *Upload {
	u := &Upload{from: from, pool: p, interrupt: interrupt, began: time.Now()}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.timer = time.AfterFunc(uploadGrace, u.check)
	return u
}

func (u *Upload) check() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.timer == nil {
		return
	}
	allowed := uploadGrace + time.Duration(u.received.Load())*time.Second/uploadRate
	if u.slow.Load() || u.pool.Waiting() > 0 && time.Since(u.began) >= allowed {
		u.slow.Store(true)
		u.interrupt() // again at each check, because a read that was just beginning may have missed it
	}
	u.timer.Reset(uploadCheck)
}

// Read implements io.Reader.
func (u *Upload) Read(b []byte) (int, error) {
	n, err := u.from.Read(b)
	if u.received.Add(int64(n)); u.slow.Load() {
		return 0, ErrSlowUpload
	}
	return n, err
}

// Stop ends the watch, after which interrupt is not called. It returns ErrSlowUpload if it was called before.
func (u *Upload) Stop() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.timer.Stop()
	if u.timer = nil; u.slow.Load() {
		return ErrSlowUpload
	}
	return nil
}
