package flow

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

const (
	// WindowSize is the most messages that a share gives to one member.
	WindowSize = 512
	// WindowBytes is the memory at which a source has to ask for less.
	WindowBytes = 256 << 20
	// looseBytes is the memory at which QoS 0 is dropped, since no Receive Maximum holds it back.
	looseBytes = 64 << 20
)

// ErrRenew ends a window whose source wants a new connection, although nothing has failed.
var ErrRenew = errors.New("the source is reconnecting")

// Window holds the messages of one connection from their arrival to their acknowledgement.
type Window struct {
	counters *Counters
	log      *zap.Logger
	ended    chan struct{}

	mu       sync.Mutex
	held     []*message.Message
	bytes    int
	released int           // messages that have left
	changed  chan struct{} // closed at the next change; nil while nobody waits
	err      error
}

// NewWindow returns an empty window.
func NewWindow(counters *Counters) *Window {
	return &Window{counters: counters, log: zap.NewNop(), ended: make(chan struct{})}
}

// Put adds a message without waiting. It returns what the window holds then.
func (w *Window) Put(m *message.Message) (messages, size int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case m.Receipt == nil && (w.bytes >= looseBytes || w.err != nil):
		w.counters.Dropped.Add(1)
	case w.err == nil:
		w.held, w.bytes = append(w.held, m), w.bytes+m.Size()
		w.wakeLocked()
	}
	return len(w.held), w.bytes
}

// End says that the connection is over. The first reason counts. The source sends again what is held.
func (w *Window) End(reason error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.err = reason
		close(w.ended)
		w.wakeLocked()
	}
}

// SessionLost counts a connection whose source has forgotten the messages that waited for the connector.
func (w *Window) SessionLost() { w.counters.SessionsLost.Add(1) }

// Missed counts and logs messages that the source deleted before the connector had read them.
func (w *Window) Missed(count int64, where ...zap.Field) {
	w.counters.Missed.Add(count)
	w.log.With(where...).Warn("the source deleted messages that the connector had not read: check its retention",
		zap.String("event", "connector.missed"), zap.Int64("count", count))
}

// WaitRoom is for a source that asks for messages. It returns how many fit.
func (w *Window) WaitRoom(ctx context.Context) (room int, err error) {
	err = w.until(ctx, func() bool {
		room = 2*WindowSize - len(w.held) // a full batch gathers while another one is stored
		return room > 0 && w.bytes < looseBytes
	})
	return room, err
}

// WaitSettled returns when all that the window holds now is acknowledged.
func (w *Window) WaitSettled(ctx context.Context) error {
	w.mu.Lock()
	goal := w.released + len(w.held)
	w.mu.Unlock()
	return w.until(ctx, func() bool { return w.released >= goal })
}

// next waits for messages and returns the oldest ones. They stay in the window until release.
func (w *Window) next(ctx context.Context, most config.Batch) (batch []*message.Message, err error) {
	if most.Wait > 0 && w.until(ctx, func() bool { return len(w.held) > 0 }) == nil {
		gather, cancel := context.WithTimeout(ctx, time.Duration(most.Wait))
		_ = w.until(gather, func() bool { return len(w.held) >= most.Messages || w.bytes >= int(most.Bytes) })
		cancel()
	}
	err = w.until(ctx, func() bool {
		size := 0
		for _, m := range w.held[:min(len(w.held), most.Messages)] {
			if size += m.Size(); len(batch) > 0 && size > int(most.Bytes) {
				break
			}
			batch = append(batch, m)
		}
		return len(batch) > 0
	})
	return batch, err
}

// peek returns the held messages from one index up to another, without waiting.
func (w *Window) peek(from, to int) []*message.Message {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.held[min(from, len(w.held)):min(to, len(w.held))])
}

// oldest returns nil if the window is empty.
func (w *Window) oldest() *message.Message {
	if held := w.peek(0, 1); len(held) > 0 {
		return held[0]
	}
	return nil
}

// exceeds returns a channel that is closed if the window holds more than n messages, or else at its next
// change.
func (w *Window) exceeds(n int) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changed == nil {
		w.changed = make(chan struct{})
	}
	changed := w.changed
	if len(w.held) > n {
		w.wakeLocked()
	}
	return changed
}

// release forgets the n oldest messages, and reports whether the window was full.
func (w *Window) release(n int) (full bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	full = len(w.held) >= WindowSize
	for _, m := range w.held[:n] {
		w.bytes -= m.Size()
	}
	clear(w.held[:n])
	w.held, w.released = w.held[n:], w.released+n
	w.wakeLocked()
	return full
}

// abandon frees the window of a closed connection, and counts the messages that will not come again.
func (w *Window) abandon() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range w.held {
		if m.Receipt == nil {
			w.counters.Dropped.Add(1)
		}
	}
	w.held, w.bytes = nil, 0
}

// look returns how many messages are held, and the age of the first one.
func (w *Window) look() (held int, age time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.held) == 0 {
		return 0, 0
	}
	return len(w.held), max(0, time.Since(w.held[0].Time))
}

// pause waits for a time, unless the window or ctx ends.
func (w *Window) pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-w.ended:
		return w.err // it does not change any more
	case <-ctx.Done():
		return ctx.Err()
	}
}

// until waits for a condition, which it tests under the lock. The end of the window or of ctx comes first.
func (w *Window) until(ctx context.Context, holds func() bool) error {
	for {
		w.mu.Lock()
		if err := cmp.Or(w.err, ctx.Err()); err != nil || holds() {
			w.mu.Unlock()
			return err
		}
		if w.changed == nil {
			w.changed = make(chan struct{})
		}
		changed := w.changed
		w.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (w *Window) wakeLocked() {
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}
