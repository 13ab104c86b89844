package flow

import (
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

// Brake stops a connector whose messages mostly become dead letters: a changed format must not turn the whole
// queue into them, but one broken sensor must not stop the others. It stays engaged. A nil Brake never
// engages.
type Brake struct {
	perMinute int

	mu     sync.Mutex
	recent []sighting // the last dead letters, at most perMinute
	series int        // how many dead letters in a row have had one topic
	good   int        // stored messages so far
	// last is the last stored message, and other the last one that had another topic.
	last, other sighting
	why         string // empty until it engages
}

// sighting is a message as the brake saw it, with Brake.good at that time.
type sighting struct {
	at    time.Time
	topic string
	good  int
}

// NewBrake allows at least so many dead letters in any minute. 0 is no limit.
func NewBrake(perMinute int) *Brake {
	if perMinute == 0 {
		return nil
	}
	return &Brake{perMinute: perMinute}
}

// Engaged reports whether the connector has stopped.
func (b *Brake) Engaged() bool { return b.reason() != "" }

func (b *Brake) reason() string {
	if b == nil {
		return ""
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.why
}

// stored counts a message that the target has stored.
func (b *Brake) stored(now time.Time, topic string) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if topic != b.last.topic {
		b.other = b.last
	}
	b.last = sighting{at: now, topic: topic}
	b.good++
}

// allow counts one more dead letter, or engages.
func (b *Brake) allow(now time.Time, topic string, cause error) bool {
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if n := len(b.recent); n == 0 || b.recent[n-1].topic != topic {
		b.series = 0
	}
	b.series++
	if len(b.recent) == b.perMinute {
		first := b.recent[0]
		b.recent = b.recent[1:]
		majority := b.good-first.good < b.perMinute
		if b.why == "" && now.Sub(first.at) < time.Minute && majority && !b.oneSensor(now, topic) {
			b.why = fmt.Sprintf("%d dead letters in a minute, reload to resume: %s",
				b.perMinute, message.Line(cause.Error()))
		}
	}
	b.recent = append(b.recent, sighting{now, topic, b.good})
	return b.why == ""
}

// oneSensor reports whether all recent dead letters have one topic, while another topic is being stored.
func (b *Brake) oneSensor(now time.Time, topic string) bool {
	other := b.last
	if other.topic == topic {
		other = b.other
	}
	return b.series > b.perMinute && now.Sub(other.at) < time.Minute
}
