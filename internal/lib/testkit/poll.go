package testkit

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

// defaultInterval is short compared with every time that the tests measure.
const defaultInterval = 10 * time.Millisecond

// Eventually polls cond until it returns nil, and fails the test with cond's last error once limit has passed.
// It also works in a cleanup function, where the context of the test has ended.
func Eventually(tb testing.TB, limit time.Duration, what string, cond func() error) {
	tb.Helper()
	err := Poll(context.Background(), limit, defaultInterval, what, func(context.Context) error { return cond() })
	if err != nil {
		tb.Fatal(err)
	}
}

// Poll calls cond immediately and then at every interval, until it returns nil, ctx ends or limit has passed.
// The error names what was waited for and wraps cond's last error. Any goroutine may call it.
func Poll(ctx context.Context, limit, interval time.Duration, what string, cond func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	start := time.Now()
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		err := cond(ctx)
		if err == nil {
			return nil
		}
		if final, ok := errors.AsType[*finalError](err); ok {
			return fmt.Errorf("waiting for %s: %w", what, final.err)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("waited %v for %s: %w", time.Since(start).Round(time.Millisecond), what, err)
		case <-tick.C:
		}
	}
}

// True turns a boolean condition into the result that Eventually and Poll expect.
func True(holds bool) error {
	if holds {
		return nil
	}
	return errors.New("the condition does not hold")
}

// Never wraps an error to end a wait immediately, because the condition can no longer become true.
func Never(err error) error { return &finalError{err} }

type finalError struct{ err error }

func (e *finalError) Error() string { return e.err.Error() }
func (e *finalError) Unwrap() error { return e.err }
