package session

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// untilRetained counts a retained publish as pending, and wraps done to clear it again. done may be nil
// for QoS 0.
func (in *inbound) untilRetained(m *command.Message, done func(Outcome)) func(Outcome) {
	if !m.Retain {
		return done
	}
	topic := string(m.Topic)
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.retaining == nil {
		in.retaining = map[string]int{}
	}
	in.retaining[topic]++
	return func(o Outcome) {
		if done != nil {
			done(o)
		}
		in.mu.Lock()
		defer in.mu.Unlock()
		if in.retaining[topic]--; in.retaining[topic] == 0 {
			if delete(in.retaining, topic); len(in.retaining) == 0 {
				in.retaining = nil
			}
			in.life.broadcastLocked()
		}
	}
}

// maxRetainedChecks bounds the pairs of topics and filters that awaitRetained compares. Beyond it, all count as matches.
const maxRetainedChecks = 16 << 10

// awaitRetained waits for the connection's retained publishes that new subscriptions match. Those must get them with
// RETAIN 1, and not as live messages. If that takes too long, it closes the connection and returns false.
func (in *inbound) awaitRetained(subs []command.Subscription) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.retaining == nil {
		return true
	}
	timeout := time.AfterFunc(in.cfg.SubscribeTimeout, func() {
		in.life.close(causeOfError(context.DeadlineExceeded, "a retained message before a SUBSCRIBE could not be committed"))
	})
	defer timeout.Stop()
	all := len(in.retaining)*len(subs) > maxRetainedChecks
	for topic := range in.retaining { // only the reader adds topics
		// The filters of shared subscriptions and streams begin with $, and are not compared.
		matches := func(s command.Subscription) bool {
			return strings.HasPrefix(s.Filter, "$") || router.Matches(s.Filter, []byte(topic))
		}
		if all || slices.ContainsFunc(subs, matches) {
			in.life.waitLocked(func() bool { return !in.life.isClosing() && in.retaining[topic] > 0 })
		}
	}
	return !in.life.isClosing()
}
