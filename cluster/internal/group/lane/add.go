package lane

import (
	"context"
	"math"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// This file has the ways to add a command to a lane. They differ in what they do when the lane is full:
// block, block briefly, drop the command, or exceed the limit.

// Add adds one command to the lane, and blocks while the lane is full. encode appends the command's bytes; it
// runs under the lane's lock and must not block. If Add returns an error, nothing was added.
func (l *Lane) Add(ctx context.Context, encode func(dst []byte) []byte, done DoneFn) error {
	return l.AddLate(ctx, encode, done, nil)
}

// AddLate is like Add, with a second callback: late receives an outcome that arrives after done has timed
// out.
func (l *Lane) AddLate(ctx context.Context, encode func(dst []byte) []byte, done, late DoneFn) error {
	if err := l.lockWithRoom(ctx); err != nil {
		return err
	}
	l.Open.noteLate(late)
	l.appendUnlock(encode, done)
	return nil
}

// lockWithRoom waits until the lane can take a command. The lane is locked unless it returns an error.
func (l *Lane) lockWithRoom(ctx context.Context) error {
	l.Mu.Lock()
	err := l.roomLocked(ctx)
	if err == nil && l.inc == 0 {
		err = local.ErrLeaseLost
	}
	if err != nil {
		l.Mu.Unlock()
	}
	return err
}

// awaitSpaceLocked waits until the lane has capacity or the timeout expires. With patient, the timeout starts again
// whenever a batch completes. It releases the lock while it waits.
func (l *Lane) awaitSpaceLocked(ctx context.Context, timeout time.Duration, patient bool) error {
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	for l.bytes >= l.Capacity() && l.inc != 0 {
		space := l.space
		l.Mu.Unlock()
		var err error
		select {
		case <-space:
			if patient {
				limit.Reset(timeout)
			}
		case <-limit.C:
			err = local.ErrNoLeader
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		l.Mu.Lock()
		if err != nil {
			return err
		}
	}
	return nil
}

// AddKept adds a command on behalf of a shard leader. It never blocks, and the command never times out: done
// is called when the command is applied or the lane is reset. A later command from this caller therefore
// cannot overtake an earlier one. AddKept fails if the lane's incarnation is not inc.
func (l *Lane) AddKept(inc uint64, encode func(dst []byte) []byte, done DoneFn) error {
	return l.AddSettlement(inc, 1, encode, done)
}

// AddOver adds a command even if the lane is full. It is for commands that have already waited for capacity
// in another lane.
func (l *Lane) AddOver(encode func(dst []byte) []byte, done DoneFn) error {
	if !l.addNow(encode, done, math.MaxInt) {
		return local.ErrLeaseLost
	}
	return nil
}

// Room blocks, as Add does, until the lane has capacity.
func (l *Lane) Room(ctx context.Context) error {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return l.roomLocked(ctx)
}

func (l *Lane) roomLocked(ctx context.Context) error {
	if l.bytes >= l.Capacity() && l.inc != 0 {
		if err := l.awaitSpaceLocked(ctx, l.giveUpAfter, true); err != nil {
			return err
		}
	}
	return l.awaitHeirsLocked(ctx)
}

// OfferWith adds a command that may be lost, and reports false if the lane is full. With mayWait it first waits briefly
// for capacity, unless an earlier call timed out and no capacity has been freed since.
func (l *Lane) OfferWith(ctx context.Context, encode func(dst []byte) []byte, done DoneFn, mayWait bool) bool {
	if !mayWait {
		return l.addNow(encode, done, l.Capacity())
	}
	l.Mu.Lock()
	if l.bytes >= l.Capacity() && l.inc != 0 {
		if l.stuck || l.awaitSpaceLocked(ctx, offerTimeout, false) != nil {
			l.stuck = true
			l.Mu.Unlock()
			return false
		}
	}
	if l.inc == 0 {
		l.Mu.Unlock()
		return false
	}
	l.appendUnlock(encode, done)
	return true
}

// Push adds a command even if the lane is full. It is for the few commands that must not wait for publishers.
// It returns false if the lane is closed. As with AddKept, done is called only when the command is applied or
// certainly never will be.
func (l *Lane) Push(encode func(dst []byte) []byte, done DoneFn) bool {
	return l.push(linger{}, encode, done)
}

// PushLingering is Push for a command that no client waits for. It waits briefly to share a batch.
func (l *Lane) PushLingering(encode func(dst []byte) []byte, done DoneFn) bool {
	return l.push(linger{lane: maxLeaderLinger}, encode, done)
}

func (l *Lane) push(w linger, encode func(dst []byte) []byte, done DoneFn) bool {
	l.Mu.Lock()
	if l.inc == 0 {
		l.Mu.Unlock()
		return false
	}
	l.Open.kept = append(l.Open.kept, len(l.Open.dones))
	l.lingerUnlock(w, encode, done)
	return true
}

// addNow adds a command without waiting, unless the lane holds limit bytes or more.
func (l *Lane) addNow(encode func(dst []byte) []byte, done DoneFn, limit int) bool {
	l.Mu.Lock()
	if l.inc == 0 || l.bytes >= limit {
		l.Mu.Unlock()
		return false
	}
	l.appendUnlock(encode, done)
	return true
}

// appendUnlock adds one command, unlocks the lane, and wakes the sender goroutine if necessary.
func (l *Lane) appendUnlock(encode func(dst []byte) []byte, done DoneFn) {
	l.lingerUnlock(linger{}, encode, done)
}

// lingerUnlock is appendUnlock for a command that may wait for others.
func (l *Lane) lingerUnlock(w linger, encode func(dst []byte) []byte, done DoneFn) {
	if l.heirs != nil {
		l.passUnlock(encode, done)
		return
	}
	earlier := l.Open.limitLinger(w)
	closed := l.appendLocked(encode, done)
	l.Mu.Unlock()
	if earlier || closed {
		l.kick()
	}
}

// appendLocked adds one command to the open batch, and closes the batch if it is full.
func (l *Lane) appendLocked(encode func(dst []byte) []byte, done DoneFn) (closed bool) {
	b := l.Open
	if len(b.dones) == 0 {
		b.createdAt = time.Now()
	}
	before := len(b.Body)
	b.Body = encode(b.Body)
	b.dones = append(b.dones, done)
	b.size += len(b.Body) - before
	l.bytes += len(b.Body) - before
	if len(b.Body) < BatchBytes && len(b.lateDones) < maxConnects {
		return false
	}
	l.closeOpenLocked()
	return true
}

// closeOpenLocked queues the open batch for sealing and opens a new one.
func (l *Lane) closeOpenLocked() {
	if l.Open.createdAt.IsZero() { // the batch has acknowledgements only, and expire needs its age
		l.Open.createdAt = time.Now()
	}
	l.Open.leaderLinger = 0
	l.full = append(l.full, l.Open)
	l.Open = &Batch{Body: make([]byte, 0, BatchBytes+BatchBytes/8)}
	l.ackDue, l.ackCount, l.urgentAck = time.Time{}, 0, false
}

func (l *Lane) kick() {
	select {
	case l.wake <- struct{}{}:
	default: // a wake-up is already pending; it will see this work
	}
}

// LeaderChanged cuts the backoff after a failure short, because the shard may have a new leader. Unlike
// Resend, it does not resend batches that are in flight.
func (l *Lane) LeaderChanged() {
	select {
	case l.changed <- struct{}{}:
	default: // a wake-up is already pending
	}
}

func (l *Lane) freeSpaceLocked() {
	l.completed.Add(1)
	l.stuck = false
	close(l.space)
	l.space = make(chan struct{})
}

// TakeTurn waits until a part of a large payload may enter the lane. EndTurn must follow.
func (l *Lane) TakeTurn(ctx context.Context) error {
	select {
	case l.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// EndTurn lets the next part of a payload into the lane.
func (l *Lane) EndTurn() { <-l.turn }
