package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
)

const (
	// jsonCopies counts the text of a body, its decoded strings, and the two copies that a command makes of them.
	// yamlCopies is for a manifest until it is parsed.
	jsonCopies, yamlCopies = 4, 100
	// usualDecoded is the most that a request reserves for its values before they are counted, and maxDecoded is their limit.
	usualDecoded, maxDecoded = 4 << 20, 64 << 20
	// inputWait is how long a request waits for its reservation before it gets 429.
	inputWait = 10 * time.Second
)

// cost is what a body of this size reserves before it is read.
func (r bodyRule) cost(size int) int { return r.copies*size + min(16*size, usualDecoded) }

// reservation is the input memory of one request. That of a small request stays empty.
type reservation struct {
	input *resource.Input
	pool  *resource.Pool // of bytes
	bytes int
	// excess is the server's turn to take more than was reserved, and exceeds says that this request has it.
	excess  chan struct{}
	exceeds bool
}

type reservationKey struct{}

// newReservation returns an empty reservation. A subrequest gets an account without a limit, because its outer request may
// hold the memory for which it would wait. The number of those is limited instead.
func (s *Server) newReservation(ctx context.Context) *reservation {
	if ctx.Value(subrequestKey{}) != nil {
		return &reservation{input: new(resource.Input), excess: make(chan struct{}, 1)}
	}
	return &reservation{input: s.opt.InputMemory, excess: s.excess}
}

func (h *reservation) attach(ctx context.Context, rule bodyRule) context.Context {
	if h.bytes == 0 {
		return ctx
	}
	if rule.pause != nil {
		ctx = resource.WithReservation(ctx, h.pool)
	}
	return context.WithValue(ctx, reservationKey{}, h)
}

// shrinkReservation returns all but 1/divisor of the reservation of the request in ctx.
func shrinkReservation(ctx context.Context, divisor int) {
	if h, ok := ctx.Value(reservationKey{}).(*reservation); ok {
		h.set(h.bytes / divisor)
	}
}

// acquire reserves the memory for a body of size bytes.
func (h *reservation) acquire(ctx context.Context, rule bodyRule, size int) *problem {
	ctx, cancel := context.WithTimeout(ctx, inputWait)
	defer cancel()
	if rule.pause != nil {
		if wait := rule.pause(); wait != nil && wait(ctx) != nil {
			p := newProblem(http.StatusTooManyRequests, view.CodeLimitExceeded, "publishers are paused: see the alarm memory_high")
			p.RetryAfterMS = retryAfter.Milliseconds()
			return p
		}
	}
	if h.pool = h.input.For(size); h.pool.Acquire(ctx, rule.cost(size)) != nil {
		return h.refusal()
	}
	h.bytes = rule.cost(size)
	return nil
}

// resize fits a reservation to the body that has arrived. Requests with unusually many values take more than they have
// reserved, one at a time. If they waited for the pool instead, they could wait for each other.
func (h *reservation) resize(ctx context.Context, bytes int) *problem {
	if h.bytes == 0 {
		return nil
	}
	if bytes > h.bytes && h.pool.Limit > 0 {
		ctx, cancel := context.WithTimeout(ctx, inputWait)
		defer cancel()
		select {
		case h.excess <- struct{}{}:
			h.exceeds = true
		case <-ctx.Done():
			return h.refusal()
		}
	}
	h.set(bytes)
	return nil
}

func (h *reservation) set(bytes int) {
	if bytes != h.bytes {
		h.pool.Add(bytes - h.bytes)
		h.bytes = bytes
	}
}

// release may be called more than once.
func (h *reservation) release() {
	if h.set(0); h.exceeds {
		h.exceeds = false
		<-h.excess
	}
}

func (h *reservation) refusal() *problem {
	p := newProblem(http.StatusTooManyRequests, view.CodeLimitExceeded, fmt.Sprintf("other large requests and packets are using "+
		"the node's input memory, whose limit is %d MiB: nothing was changed", h.input.Limit>>20))
	p.Hints = []string{fmt.Sprintf("send fewer large requests at a time, or give the node more memory; "+
		"requests of up to %d KiB never wait", resource.SmallInput>>10)}
	p.RetryAfterMS = retryAfter.Milliseconds()
	return p
}
