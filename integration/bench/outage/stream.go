package main

import (
	"sync"
	"time"
)

// A stream records the numbered messages from one publisher to one persistent session.
type stream struct {
	id    string // the subscriber's client id, and the topic
	moves bool   // the subscriber starts on the victim

	mu         sync.Mutex
	messages   []message
	subscribed time.Time // of the SUBACK for the filter that is added after the failure
}

// A message has zero times for what has not happened.
type message struct{ sent, acked, received time.Time }

// send returns the number of a new message.
func (s *stream) send(now time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.messages = append(s.messages, message{sent: now})
	return len(s.messages) - 1
}

func (s *stream) ack(n int, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.messages[n].acked = now
}

func (s *stream) receive(n int, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n >= 0 && n < len(s.messages) && s.messages[n].received.IsZero() {
		s.messages[n].received = now
	}
}

func (s *stream) suback(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.subscribed = now
}

// result has the times of the slowest client, in seconds after the failure. A time is null if a client still
// waits. Only messages that were published after the failure count as a sign of recovery.
type result struct {
	Acks        *float64 `json:"acks_s"`
	Moved       *float64 `json:"moved_s"`
	Suback      *float64 `json:"suback_s"`
	LongestGap  float64  `json:"longest_gap_s"` // between two acknowledgements of one publisher
	Acked       int      `json:"acked"`
	Undelivered int      `json:"undelivered"` // of the acknowledged messages
}

func (r result) recovered() bool { return r.Acks != nil && r.Moved != nil && r.Suback != nil }

// summarize evaluates the streams for a failure at failed, and publishers that ran until end.
func summarize(streams []*stream, failed, end time.Time) result {
	var r result
	var acks, moved, subacks []time.Time
	for _, s := range streams {
		s.mu.Lock()
		var firstAck, firstReceipt time.Time
		lastAck := failed
		for _, m := range s.messages {
			if m.sent.After(failed) && firstAck.IsZero() {
				firstAck = m.acked
			}
			if m.sent.After(failed) && firstReceipt.IsZero() {
				firstReceipt = m.received
			}
			if m.acked.IsZero() {
				continue
			}
			r.Acked++
			if m.received.IsZero() {
				r.Undelivered++
			}
			if m.acked.After(lastAck) {
				r.LongestGap, lastAck = max(r.LongestGap, m.acked.Sub(lastAck).Seconds()), m.acked
			}
		}
		r.LongestGap = max(r.LongestGap, end.Sub(lastAck).Seconds())
		acks = append(acks, firstAck)
		if s.moves {
			moved = append(moved, firstReceipt)
		} else {
			subacks = append(subacks, s.subscribed)
		}
		s.mu.Unlock()
	}
	r.Acks, r.Moved, r.Suback = slowest(acks, failed), slowest(moved, failed), slowest(subacks, failed)
	return r
}

func slowest(times []time.Time, since time.Time) *float64 {
	var seconds float64
	for _, t := range times {
		if t.IsZero() {
			return nil
		}
		seconds = max(seconds, t.Sub(since).Seconds())
	}
	return &seconds
}
