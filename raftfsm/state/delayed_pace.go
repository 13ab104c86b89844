package state

import (
	"cmp"
	"math"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// delayedBacklog is the size of the unconfirmed originated messages from which a Tick releases only delayedStep
	// bytes of due messages. Releasing none would let one unavailable target stop the messages for all others.
	delayedBacklog, delayedStep = 16 << 20, 256 << 10
	// maxDelayedBacklog is the size from which all of them stay on disk. It leaves space for client events.
	maxDelayedBacklog = maxEventBacklog/2 - delayedBacklog
	// A payload in parts counts toward these sizes with a payloadShare of its own, within these bounds. The minimum
	// covers a transfer that waits for its target, and the share bounds the disk space of such payloads. Without
	// limitsTransfers it counts as the maximum, which covers the buffers of a transfer.
	minTransferCost, maxTransferCost, payloadShare = 64 << 10, 2 << 20, 16
	// largePerBatch is how many payloads in parts fill a batch.
	largePerBatch = 8
	// A batch has one message for every batchPerMessages and batchPerBytes that a queue may hold, within these bounds.
	minDelayedBatch, maxDelayedBatch = 256, 4096
	batchPerMessages, batchPerBytes  = 1024, 256 << 10
	// delayedRetry is the number of ms between the Ticks that look for expired entries while targets have yet to confirm.
	delayedRetry = 250
)

// releaseBudget is what a Tick may still do with due delayed messages.
type releaseBudget struct {
	messages   int
	maxBacklog int64               // see releaseBacklog
	items      int                 // for the messages that are held
	full       map[string][]string // see command.Tick.Full
}

// delayedBatch is how many messages a Tick releases. It bounds what a queue gets before it is known to be full. Each
// batch takes three commits, so it is small only if the queues are.
func (s *Shard) delayedBatch() int {
	set := &s.settings
	messages := set.InboxMaxMessages
	if messages == 0 && set.FeatureLevel >= levelSafeDefaults {
		messages = math.MaxUint64
	}
	messages = min(messages, cmp.Or(set.ShareMaxMessages, math.MaxUint64))
	bytes := min(cmp.Or(set.InboxMaxBytes, math.MaxUint64), cmp.Or(set.ShareMaxBytes, math.MaxUint64))
	return int(max(minDelayedBatch, min(messages/batchPerMessages, bytes/batchPerBytes, maxDelayedBatch)))
}

func (s *Shard) beginRelease(c *command.Tick) releaseBudget {
	s.releasing = false
	if l := &s.origins; s.awaitsBatch() { // an unavailable target must not slow down every later batch
		l.awaited, l.awaitedLarge, l.overdueTo = 0, 0, s.lastOrigin
	}
	b := releaseBudget{messages: math.MaxInt, items: min(s.tickItems, queueStepItems)}
	b.maxBacklog = min(max(delayedBacklog, s.releaseBacklog()+delayedStep), maxDelayedBacklog)
	if s.hasWorkQueues() {
		b.messages, b.full = s.delayedBatch(), c.Full.ByTenant()
	}
	return b
}

// mayRelease reports whether a Tick may handle a further message, and notes it if not.
func (s *Shard) mayRelease(b *releaseBudget) bool {
	may := b.messages > 0 && b.items > 0 && s.releaseBacklog() < b.maxBacklog
	s.releasing = s.releasing || !may
	return may
}

// releaseBacklog is about the memory that the unconfirmed originated messages take on the leader.
func (s *Shard) releaseBacklog() int64 {
	switch {
	case !s.hasWorkQueues():
		return s.origins.bytes
	case !s.limitsTransfers():
		return s.origins.bytes + s.origins.largeDelayed*maxTransferCost
	}
	return s.origins.bytes + s.origins.transferCosts
}

// batchCost returns how much of a batch a message takes, with or without a payload in parts.
func (s *Shard) batchCost(large bool) int {
	if !large || !s.limitsTransfers() {
		return 1
	}
	return (s.delayedBatch() + largePerBatch - 1) / largePerBatch
}

func (l *originList) countDelayed(o *originated, n int64) {
	if o.flags&command.Delayed == 0 {
		return
	}
	awaited := &l.awaited
	if large := o.msg.large; large != nil {
		awaited = &l.awaitedLarge
		l.largeDelayed += n
		l.transferCosts += n * int64(min(max(large.size/payloadShare, minTransferCost), maxTransferCost))
	}
	if o.seq > l.overdueTo {
		*awaited += n
	}
}

// pacesDelayed reports whether the next release waits for confirmations, or else for delayedRetry.
func (s *Shard) pacesDelayed() bool {
	return s.releaseBacklog() >= delayedBacklog || s.awaitsBatch() && s.hasWorkQueues()
}

// awaitsBatch reports whether half a batch is unconfirmed and not yet overdue.
func (s *Shard) awaitsBatch() bool {
	return s.origins.awaited+s.origins.awaitedLarge*int64(s.batchCost(true)) >= int64(s.delayedBatch()/2)
}

// dueReadAhead is how many expired entries to read before a Tick. Most would be read in vain during a release.
func (s *Shard) dueReadAhead() int {
	if s.releasing {
		return min(s.tickItems, s.delayedBatch()*5/4)
	}
	return s.tickItems
}

// Releasing reports whether due delayed messages wait for nothing but the next Tick.
func (s *Shard) Releasing() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.releasing && !s.pacesDelayed()
}
