package lane

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Lanes and mergers decide alike when to send while earlier commands are in flight. Waiting for the reply
// makes large batches, which saves CPU, but it adds most of a commit to each command. So they send after a delay
// that grows with their load, which is the number of commands that they hold, sent or not.
//
// The load equals the command rate times the commit time, so it reveals the rate. The delay is the commit time
// times (rate / busyRate)², which is 2 % of a commit at 300 commands a second. It stops growing at an eighth of
// a commit. When the CPU is saturated, commits take longer, so the batches grow with them.
const (
	// busyRate scales the delay, in commands a second.
	busyRate = 2000
	// pausesPerCommit limits the delay to a fraction of the commit time, but never to less than leastLimit.
	pausesPerCommit = 8
	leastLimit      = time.Millisecond
	// heavyLoad is a load at which the delay has reached its limit, so further commands need not be counted.
	heavyLoad = 128
	// bytesPerCommand is the size that counts as one more command.
	bytesPerCommand = 1 << 10
	// heavyBytes is the size from which a batch is sent only after a reply, or when it is full.
	heavyBytes = 1 << 20
)

// pacer computes the delay. The lock of its lane or merger guards it.
type pacer struct {
	sentAt time.Time     // of the last batch or entry
	commit time.Duration // moving average of the time until a reply; 0 before the first one
	floor  time.Duration // the shortest recent time until a reply
}

// replied records how long one batch or entry was in flight.
func (p *pacer) replied(after time.Duration) {
	if p.commit == 0 {
		p.commit = after
	}
	p.commit += (after - p.commit) / 4
	if p.floor += p.floor / 512; p.floor == 0 || after < p.floor {
		p.floor = after
	}
}

// maxSessionGap bounds the result of sessionWait.
const maxSessionGap = 8 * time.Millisecond

// sessionWait returns how long changes of sessions wait for others. Their entries are spaced by twice the time that
// commits spend in queues, so a client that waits for each reply is delayed only if that is over half of a commit.
func (p *pacer) sessionWait(now time.Time) time.Duration {
	return min(2*(p.commit-p.floor), maxSessionGap) - now.Sub(p.sentAt)
}

// pauseLeft returns how much longer small batches wait under a load. It returns false if they wait for a reply.
func (p *pacer) pauseLeft(now time.Time, commands, bytes int) (time.Duration, bool) {
	if bytes >= heavyBytes {
		return 0, false
	}
	load := commands + bytes/bytesPerCommand
	pause := time.Duration(load) * (time.Second / busyRate) // the commit time × rate / busyRate
	if pause < p.commit {
		pause = pause * pause / p.commit
	}
	pause = min(pause, max(p.commit/pausesPerCommit, leastLimit))
	return max(0, pause-now.Sub(p.sentAt)), true
}

// countCommands counts the commands of an encoded batch, up to heavyLoad. A malformed batch counts as far as
// it can be read; the state machine rejects it. onlySessions reports whether all of them change sessions.
func countCommands(batch []byte) (n int, onlySessions bool) {
	b, err := command.DecodeBatch(batch)
	if err != nil {
		return 0, false
	}
	var c command.Command
	onlySessions = true
	for it := b.Commands(); n < heavyLoad; n++ {
		if ok, err := it.Next(&c); !ok || err != nil {
			break
		}
		onlySessions = onlySessions && c.Kind.ChangesSession()
	}
	return n, onlySessions && n < heavyLoad
}
