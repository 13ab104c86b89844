package quicport

import (
	"bytes"
	"os"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
)

const (
	// inputLimit is the size at which input makes the streams wait. QUIC flow control then stops the client.
	inputLimit = 32 << 10
	// keptBuffer is the largest buffer that goes back to the pool.
	keptBuffer = 4 * inputLimit
)

// input holds the bytes that the streams have delivered and the owner has not read. It has no buffer while it
// is empty.
type input struct {
	pool *sync.Pool

	mu      sync.Mutex
	changed sync.Cond
	buf     *bytes.Buffer // nil if it is empty
	err     error         // what read returns after buf; no more bytes are added once it is set
	// finished: the control stream's last byte is known. gone: the connection has ended. Little can follow either,
	// and quic-go discards it unless it is read at once, so inputLimit does not apply.
	finished, gone bool

	deadline time.Time
	timer    *time.Timer
	parking  bool
	resume   func() // of a parked reader
}

func (in *input) init(pool *sync.Pool) { in.pool, in.changed.L = pool, &in.mu }

// add appends bytes of a stream, and waits while input is full.
func (in *input) add(p []byte, control bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for in.fullLocked(control) {
		in.changed.Wait()
	}
	if in.err != nil || len(p) == 0 {
		return
	}
	if in.buf == nil {
		if in.buf, _ = in.pool.Get().(*bytes.Buffer); in.buf == nil {
			in.buf = new(bytes.Buffer)
		}
	}
	in.buf.Write(p)
	in.wakeLocked()
}

func (in *input) fullLocked(control bool) bool {
	unlimited := in.err != nil || in.gone || control && in.finished
	return !unlimited && in.buf != nil && in.buf.Len() >= inputLimit
}

func (in *input) read(p []byte) (int, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for {
		switch {
		case !in.deadline.IsZero() && !time.Now().Before(in.deadline):
			return 0, os.ErrDeadlineExceeded
		case in.buf != nil:
			n := copy(p, in.buf.Next(len(p)))
			if in.buf.Len() == 0 {
				in.releaseLocked()
			}
			in.changed.Broadcast()
			return n, nil
		case in.err != nil:
			return 0, in.err
		case in.parking && in.deadline.IsZero():
			return 0, socket.ErrQuiet
		}
		in.changed.Wait()
	}
}

func (in *input) releaseLocked() {
	if in.buf != nil && in.buf.Cap() <= keptBuffer {
		in.buf.Reset()
		in.pool.Put(in.buf)
	}
	in.buf = nil
}

// wakeLocked makes the reader and the streams look again.
func (in *input) wakeLocked() {
	in.changed.Broadcast()
	if in.resume != nil && (in.buf != nil || in.err != nil || !in.deadline.IsZero()) {
		go in.resume()
		in.resume = nil
	}
}

// update changes the state under the lock, and wakes those who wait for a change.
func (in *input) update(change func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	change()
	in.wakeLocked()
}

// end makes read return err after the bytes that have arrived.
func (in *input) end(err error) {
	in.update(func() {
		if in.err == nil {
			in.err = err
		}
	})
}

// close makes read return err at once.
func (in *input) close(err error) {
	in.update(func() {
		in.err, in.deadline = err, time.Time{}
		in.releaseLocked()
		in.stopTimerLocked()
	})
}

func (in *input) controlFinished()   { in.update(func() { in.finished = true }) }
func (in *input) disconnected()      { in.update(func() { in.gone = true }) }
func (in *input) allowParking()      { in.update(func() { in.parking = true }) }
func (in *input) park(resume func()) { in.update(func() { in.resume = resume }) }

func (in *input) setDeadline(t time.Time) {
	in.update(func() {
		in.deadline = t
		in.stopTimerLocked()
		if left := time.Until(t); left > 0 {
			in.timer = time.AfterFunc(left, func() { in.update(func() {}) })
		}
	})
}

func (in *input) stopTimerLocked() {
	if in.timer != nil {
		in.timer.Stop()
		in.timer = nil
	}
}
