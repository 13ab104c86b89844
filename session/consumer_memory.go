package session

import (
	"context"
	"errors"
	"os"
	"time"
)

// consumerChunk is how many bytes a Consumer must take within one write timeout.
const consumerChunk = 64 << 10

// Hold sets the delivery memory that the consumer uses, whatever the limit.
func (k *Consumer) Hold(bytes int) {
	if m := &k.conn.srv.memory; m.limited() {
		m.Buffers.Add(bytes - k.held)
		k.held = bytes
	}
}

// Reserve holds memory for a response, and returns its size: at most want, and little while memory is scarce.
func (k *Consumer) Reserve(want int) int {
	if m := &k.conn.srv.memory; m.limited() && m.scarce() {
		want = min(want, smallPage)
	}
	k.Hold(want)
	return want
}

// Grow is Hold for what does not fit into a reservation. While the memory is full, it waits in line with the MQTT
// clients until ctx is done, and then returns false.
func (k *Consumer) Grow(ctx context.Context, bytes int) bool {
	m := &k.conn.srv.memory
	if !m.limited() || bytes <= max(k.held, smallPage) {
		k.Hold(max(k.held, bytes))
		return true
	}
	k.Hold(0) // waiters that hold memory could keep the pool full
	if !m.Buffers.TryAcquire(bytes) && (ctx.Err() != nil || m.Buffers.Acquire(ctx, bytes) != nil) {
		return false
	}
	k.held = bytes
	return true
}

// Write writes to the socket. It closes the session of a client that does not read, and does so sooner if that
// client holds memory for which others wait.
func (k *Consumer) Write(p []byte) (written int, err error) {
	c := k.conn
	for written < len(p) && err == nil {
		var n int
		n, err = k.writeChunk(p[written:min(len(p), written+consumerChunk)])
		written += n
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.writtenLocked(written, c.srv.now())
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.life.closeLocked(cause{kind: closeSlow, msg: "write timed out: the client is not reading", err: err})
	}
	return written, err
}

func (k *Consumer) writeChunk(p []byte) (int, error) {
	_ = k.socket.SetWriteDeadline(time.Now().Add(k.conn.srv.cfg.WriteTimeout))
	if k.held <= smallPage {
		return k.socket.Write(p)
	}
	done := make(chan struct{})
	defer close(done)
	watch := time.AfterFunc(fullWriteTimeout, func() {
		for !k.conn.srv.memory.Buffers.Full() {
			select {
			case <-done:
				return
			case <-time.After(memoryCheckEvery):
			}
		}
		_ = k.socket.SetWriteDeadline(time.Now())
	})
	defer watch.Stop()
	return k.socket.Write(p)
}
