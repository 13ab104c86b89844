package origin

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// Why a backup pauses the pumps. What one shard tells another travels as originated entries:
// wills, released QoS 2 messages, and what shares and their members say to each other. A source
// forgets an entry when every target has it, and a target remembers which entries it has.
//
// The parts of a backup are taken at different times. Without a pause a backup could lose an entry:
// the target was captured before the entry came, and the source after it had forgotten it. So a
// backup pauses the pumps of all shards before it captures the first one, and until it has captured
// the last one. Meanwhile nothing is sent and nothing is forgotten. An entry that is under way may
// still arrive. After a restore it is sent again, and the target takes it if it does not have it.

// pause is the pause of a pump for a backup. The pump's lock guards it.
type pause struct {
	token string
	until time.Time
	quiet chan struct{} // closed once the pump's goroutine has seen it
	seen  bool
}

// active reports whether the pump may send and report nothing now.
func (h *pause) active() bool { return h.token != "" && time.Now().Before(h.until) }

// notice is called by the pump's goroutine before it sends. It reports whether
// the pump is paused, and lets Pause return.
func (h *pause) notice() bool {
	if !h.active() {
		return false
	}
	if !h.seen {
		h.seen = true
		close(h.quiet)
	}
	return true
}

// Pause stops the pump, and returns when nothing is sent any more. The pause
// ends by itself after ttl, so a backup that dies stops nothing.
func (p *Pump) Pause(ctx context.Context, token string, ttl time.Duration) error {
	p.mu.Lock()
	if p.pause.active() && p.pause.token != token {
		p.mu.Unlock()
		return fmt.Errorf("%w: another backup of shard %d is in progress", local.ErrBackupBusy, p.shard)
	}
	quiet := make(chan struct{})
	p.pause = pause{token: token, until: time.Now().Add(ttl), quiet: quiet}
	p.mu.Unlock()
	p.Wake()
	select {
	case <-quiet:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Paused reports whether a backup has paused the pump.
func (p *Pump) Paused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pause.active()
}

// Resume ends a pause. It returns true if the pump was paused for all of the time since Pause returned.
func (p *Pump) Resume(token string) bool {
	p.mu.Lock()
	held := p.pause.active() && p.pause.token == token && p.pause.seen && !p.hasEnded()
	if p.pause.token == token {
		p.pause = pause{}
	}
	p.mu.Unlock()
	p.Wake()
	return held
}
