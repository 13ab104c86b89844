package flow

import (
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/message"
)

// Brake stops a connector that makes too many dead letters: a changed format must not turn the whole queue
// into them. It stays engaged. A nil Brake never engages.
type Brake struct {
	perMinute int

	mu     sync.Mutex
	recent []time.Time
	why    string // empty until it engages
}

// NewBrake allows so many dead letters in any minute. 0 is no limit.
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

// allow counts one more dead letter, or engages.
func (b *Brake) allow(now time.Time, cause error) bool {
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.recent) > 0 && now.Sub(b.recent[0]) >= time.Minute {
		b.recent = b.recent[1:]
	}
	if b.why == "" && len(b.recent) >= b.perMinute {
		b.why = fmt.Sprintf("%d dead letters in a minute, reload to go on: %s",
			b.perMinute, message.Line(cause.Error()))
	}
	b.recent = append(b.recent, now)
	return b.why == ""
}
