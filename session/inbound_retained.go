package session

import "context"

// retaining counts a client's retained publishes that are not yet stored. A message that precedes a SUBSCRIBE
// on the same connection must reach that subscription with RETAIN 1. It must therefore be stored, and its
// subscribers matched, before the subscription begins.
type retaining struct {
	n    int
	none chan struct{} // closed when n is 0; nil if nobody waits
}

// untilRetained counts a retained publish as pending, and wraps done to clear it again. done may be nil
// for QoS 0.
func (in *inbound) untilRetained(retain bool, done func(Outcome)) func(Outcome) {
	if !retain {
		return done
	}
	in.mu.Lock()
	in.retaining.n++
	in.mu.Unlock()
	return func(o Outcome) {
		if done != nil {
			done(o)
		}
		in.mu.Lock()
		defer in.mu.Unlock()
		r := &in.retaining
		if r.n--; r.n == 0 && r.none != nil {
			close(r.none)
			r.none = nil
		}
	}
}

// awaitRetained waits until no retained publish is pending. If that takes too long, it closes the connection
// and returns false.
func (in *inbound) awaitRetained() bool {
	in.mu.Lock()
	if in.retaining.n == 0 {
		in.mu.Unlock()
		return true
	}
	none := make(chan struct{})
	in.retaining.none = none
	in.mu.Unlock()
	ctx, cancel := context.WithTimeout(in.life.ctx, in.cfg.SubscribeTimeout)
	defer cancel()
	select {
	case <-none:
		return true
	case <-ctx.Done():
		in.life.close(causeOfError(ctx.Err(), "a retained message before a SUBSCRIBE could not be committed"))
		return false
	}
}
