package session

import (
	"context"
	"time"
)

// retaining counts a client's retained publishes that are not yet stored. A message that precedes a SUBSCRIBE
// on the same connection must reach that subscription with RETAIN 1. It must therefore be stored, and its
// subscribers matched, before the subscription begins.
type retaining struct {
	n int32
	// The reader owns these two. See choosePath.
	direct   uint32 // a Bloom filter of the topics on which QoS 0 messages were forwarded directly
	viaShard *shardTopics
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
		if in.retaining.n--; in.retaining.n == 0 {
			in.life.broadcastLocked()
		}
	}
}

// awaitRetained waits until no retained publish is pending. If that takes too long, it closes the connection
// and returns false.
func (in *inbound) awaitRetained() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.retaining.n == 0 {
		return true
	}
	timeout := time.AfterFunc(in.cfg.SubscribeTimeout, func() {
		in.life.close(causeOfError(context.DeadlineExceeded, "a retained message before a SUBSCRIBE could not be committed"))
	})
	defer timeout.Stop()
	in.life.waitLocked(func() bool { return !in.life.isClosing() && in.retaining.n > 0 })
	return !in.life.isClosing()
}
