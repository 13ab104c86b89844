package lane

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// An entry costs far more than a command. Some commands may therefore linger: they wait for others to share their
// batch and their entry. They keep their place in the lane, and leave with the first command that cannot wait.

// linger is how long a command may wait in its lane, and then on the leader.
type linger struct{ lane, leader time.Duration }

// maxLeaderLinger bounds what a batch can ask of a leader.
const maxLeaderLinger = 20 * time.Millisecond

// busyGap is the average time between two arrivals below which a lane or a shard is busy.
const busyGap = 5 * time.Millisecond

// lingerSender is a Sender that can tell the leader how long a batch may wait for others.
type lingerSender interface {
	SendLingering(shard uint32, batch []byte, wait time.Duration, done func(command.BatchResult, uint64, error))
}

// arrivals measures the rate at which lingering commands or batches arrive.
type arrivals struct {
	last time.Time
	gap  time.Duration // moving average
}

// worthWaiting counts an arrival. It returns 0 instead of wait, unless they are frequent and the next is expected
// within that time.
func (a *arrivals) worthWaiting(now time.Time, wait time.Duration) time.Duration {
	const weight = 16
	a.gap += (min(now.Sub(a.last), 4*weight*busyGap) - a.gap) / weight
	a.gap, a.last = min(a.gap, 4*busyGap), now
	if a.gap > min(wait, busyGap) {
		return 0
	}
	return wait
}

// AddLingering is Add for a command that may wait up to wait for others, if they arrive often enough.
func (l *Lane) AddLingering(ctx context.Context, wait time.Duration, encode func(dst []byte) []byte, done DoneFn) error {
	if err := l.lockWithRoom(ctx); err != nil {
		return err
	}
	var w linger
	if wait > 0 {
		w = linger{lane: l.arrivals.worthWaiting(time.Now(), wait/3), leader: wait - wait/3}
	}
	l.lingerUnlock(w, encode, done)
	return nil
}

// AddSettlement is AddKept for a command that only frees a fraction of a member's window. It waits like an
// acknowledgement, until the waiting commands would free a quarter of a window.
func (l *Lane) AddSettlement(inc uint64, fraction float32, encode func(dst []byte) []byte, done DoneFn) error {
	l.Mu.Lock()
	if l.inc != inc || inc == 0 {
		l.Mu.Unlock()
		return local.ErrLaneReset
	}
	l.Open.kept = append(l.Open.kept, len(l.Open.dones))
	var w linger
	if l.Open.frees += fraction; l.Open.frees < 1.0/windowParts {
		w = linger{lane: AckDelay, leader: maxLeaderLinger}
	}
	l.lingerUnlock(w, encode, done)
	return nil
}

// limitLinger makes the batch wait no longer than its next command may. It reports whether the batch is due earlier.
func (b *Batch) limitLinger(w linger) (earlier bool) {
	var due time.Time
	if w.lane > 0 {
		due = time.Now().Add(w.lane)
	}
	if len(b.dones) == 0 {
		b.due, b.leaderLinger = due, w.leader
		return true
	}
	b.leaderLinger = min(b.leaderLinger, w.leader)
	if earlier = due.Before(b.due); earlier {
		b.due = due
	}
	return earlier
}

// SubmitLingering is Submit for a batch that may wait up to wait for others, if they arrive often enough.
func (m *Merger) SubmitLingering(batch []byte, wait time.Duration, done func(command.BatchResult, uint64, error)) {
	if wait > 0 {
		m.mu.Lock()
		wait = m.arrivals.worthWaiting(time.Now(), min(wait, maxLeaderLinger))
		m.mu.Unlock()
	}
	m.SubmitWithin(batch, wait, done)
}
