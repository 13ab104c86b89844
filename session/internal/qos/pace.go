package qos

import "time"

const (
	// PaceTick is how often Pace.Tick must be called while a message waits.
	PaceTick = time.Second
	// minPaced is the window of a stream's reader whose pace is unknown.
	minPaced = 16
	// minPaceSeconds and maxPaceSeconds limit how many seconds of work a client is sent.
	minPaceSeconds, maxPaceSeconds = 2, 10
)

// Pace limits the messages that a client may not have read yet to a few seconds of its work, because a PINGRESP
// waits behind them. These are the messages after the newest one that it has acknowledged.
type Pace struct {
	least      uint64 // the window without any acknowledgement
	seconds    uint64
	sent, read uint64 // the numbers of the last message, and of the newest acknowledged one
	// acks counts the acknowledgements in the last two seconds that had any, so that a pause between batches does
	// not shrink the window. The second one ends at countUntil.
	acks       [2]uint64
	countUntil time.Duration
	// From growAt on, each tick doubles extra, because a silent client may be waiting for a full batch.
	growAt time.Duration
	extra  uint64
}

// NewPace returns the Pace of a stream's reader with a keep-alive in seconds, which may be 0.
func NewPace(keepAliveS uint16) Pace {
	if keepAliveS == 0 {
		return Pace{least: minPaced, seconds: maxPaceSeconds}
	}
	return Pace{least: minPaced, seconds: min(max(uint64(keepAliveS)/4, minPaceSeconds), maxPaceSeconds)}
}

// Full reports whether the next message must wait.
func (p *Pace) Full() bool { return p.sent-p.read >= p.window() }

func (p *Pace) window() uint64 { return p.least + p.seconds*max(p.acks[0], p.acks[1]) + p.extra }

// Send returns the number of the next message, counting from 1.
func (p *Pace) Send() uint64 {
	p.sent++
	return p.sent
}

// Ack notes the acknowledgement of a message. now is the reading of a monotonic clock.
func (p *Pace) Ack(number uint64, now time.Duration) {
	if now >= p.countUntil {
		p.acks, p.countUntil = [2]uint64{p.acks[1], 0}, now+time.Second
	}
	p.acks[1]++
	p.read, p.extra = max(p.read, number), 0
	p.Busy(now)
}

// Busy notes that the client is working, for example on the messages of an earlier connection.
func (p *Pace) Busy(now time.Duration) { p.growAt = now + time.Duration(p.seconds)*time.Second }

// Tick widens the full window of a client that has been silent for too long.
func (p *Pace) Tick(now time.Duration) {
	if p.Full() && now >= p.growAt {
		p.extra = 2*p.extra + p.least
	}
}
