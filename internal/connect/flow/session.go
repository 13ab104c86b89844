package flow

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/decode"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

const (
	firstPause = 100 * time.Millisecond
	// longestPause is for a target. A source is tried more often, since its session may expire.
	longestPause       = 30 * time.Second
	longestSourcePause = 5 * time.Second
)

// Source is where the messages of a session come from.
type Source interface {
	// Open connects. The connection fills the window, and ends it when it fails.
	Open(ctx context.Context, w *Window) (Feed, error)
}

// Feed is one connection to a source.
type Feed interface {
	// Ack lets the source forget messages. They come in the order of their arrival.
	Ack(batch []*message.Message)
	Close()
}

// Letter is a message that cannot be stored, with the reason.
type Letter struct {
	*message.Message
	Reason string
}

// Keeper keeps dead letters.
type Keeper interface {
	// Keep returns the letters that are not durable yet, and why.
	Keep(ctx context.Context, letters []Letter) (rest []Letter, err error)
}

// Session is one window and one connection to the target. The sessions of a connector share Brake and
// Counters.
type Session struct {
	Connector *config.Connector
	Source    Source
	Sink      sink.Sink
	Dead      Keeper
	Brake     *Brake
	Counters  *Counters
	Log       *zap.Logger

	rebirths decode.Rebirths // only the goroutine of Run uses it

	mu     sync.Mutex
	window *Window
	state  State
	err    error
	retry  time.Time // of the next attempt
	full   time.Time // when the window was last seen full
	// skips carries the requests of Skip. It has no buffer: a request waits in its caller.
	skips chan skipRequest
}

// Run works until ctx ends. An attempt to store that is under way then is finished and acknowledged.
func (s *Session) Run(ctx context.Context) {
	for pause := firstPause; ; pause = min(2*pause, longestSourcePause) {
		began := time.Now()
		err := s.connection(ctx)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, ErrRenew) || time.Since(began) > longestSourcePause {
			pause = firstPause
		}
		if !errors.Is(err, ErrRenew) {
			s.report(fmt.Errorf("source: %w", err), pause)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

// connection serves one connection to the source, and returns why it has ended.
func (s *Session) connection(ctx context.Context) error {
	w := NewWindow(s.Counters)
	w.log = s.Log
	defer w.abandon()
	feed, err := s.Source.Open(ctx, w)
	if err != nil {
		return err
	}
	defer feed.Close()
	s.Connector.Decoder.Reset() // messages may have been missed
	s.mu.Lock()
	s.window = w
	s.mu.Unlock()
	s.report(nil, 0)

	most := s.Connector.Batch
	if to := s.Connector.To.HTTP; to != nil && !to.Batched {
		most.Messages = 1 // each request gets the whole timeout, and is acknowledged at once
	}
	d := &delivery{Session: s, w: w, feed: feed, most: most, size: most.Messages}
	return d.run(ctx)
}

// persist repeats an attempt to keep dead letters until it succeeds, or until the window or ctx ends.
func (s *Session) persist(ctx context.Context, w *Window, attempt attemptFn) error {
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		err := s.once(context.WithoutCancel(ctx), attempt)
		if err == nil {
			s.report(nil, 0)
			return nil
		}
		s.report(err, pause)
		if err := w.pause(ctx, pause); err != nil {
			return err
		}
	}
}

func (s *Session) once(ctx context.Context, attempt attemptFn) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(s.Connector.Timeout))
	defer cancel()
	return attempt(ctx)
}
