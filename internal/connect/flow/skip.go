package flow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

// skipPoll is how often Skip checks whether the session has moved on by itself.
const skipPoll = 50 * time.Millisecond

// Errors of Skip.
var (
	ErrNotFailing = errors.New("no message is failing")
	ErrStopped    = errors.New("the connector has stopped after too many dead letters: reload it")
)

// errSkipped begins the reason of a skipped message.
var errSkipped = errors.New("skipped by an operator")

// skipRequest names the message that the caller of Skip has seen as the oldest one.
type skipRequest struct {
	oldest *message.Message
	// reply gets the letter, or nil if the message is not known to fail. It is closed if the connection ends.
	reply chan<- *Letter
}

func (s *Session) skipRequests() chan skipRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.skips == nil {
		s.skips = make(chan skipRequest)
	}
	return s.skips
}

// Skip makes a dead letter of the oldest message, if that message is failing. It waits for the attempt in
// progress, and returns when the letter is durable. Any goroutine may call it.
func (s *Session) Skip(ctx context.Context) (Letter, error) {
	s.mu.Lock()
	w := s.window
	s.mu.Unlock()
	if w == nil {
		return Letter{}, ErrNotFailing
	}
	for oldest := w.oldest(); oldest != nil && oldest == w.oldest(); {
		if s.Brake.Engaged() {
			return Letter{}, ErrStopped
		}
		reply := make(chan *Letter, 1)
		select {
		case s.skipRequests() <- skipRequest{oldest, reply}:
			if l, err := awaitLetter(ctx, reply); !errors.Is(err, ErrNotFailing) {
				return l, err
			}
		case <-time.After(skipPoll):
		case <-ctx.Done():
			return Letter{}, fmt.Errorf("nothing was skipped: %w", ctx.Err())
		}
	}
	return Letter{}, ErrNotFailing
}

func awaitLetter(ctx context.Context, reply <-chan *Letter) (Letter, error) {
	select {
	case l, replied := <-reply:
		if !replied {
			return Letter{}, errors.New("the connection to the source closed, so the message may be delivered again")
		}
		if l == nil {
			return Letter{}, ErrNotFailing
		}
		return *l, nil
	case <-ctx.Done():
		return Letter{}, fmt.Errorf("the message is skipped as soon as its dead letter is stored: %w", ctx.Err())
	}
}

// skip serves a request of Skip. The failure of a batch may be due to any of its messages, so the oldest one
// is first sent on its own.
func (d *delivery) skip(ctx context.Context, failure error, request skipRequest) error {
	e, reply := d.entries[0], request.reply
	defer close(reply)
	if e.Message != request.oldest || e.failures == 0 && e != d.alone {
		d.size, d.successes = 1, 0
		reply <- nil
		return nil
	}
	if e.err != nil {
		failure = e.err
	}
	e.record.Rejected = fmt.Errorf("%w: %w", errSkipped, failure)
	if err := d.acknowledge(ctx); err != nil {
		return err
	}
	d.backoff, d.hurried = 0, 0
	reply <- &Letter{e.Message, message.Line(e.record.Rejected.Error())}
	return nil
}
