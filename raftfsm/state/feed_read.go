package state

import (
	"cmp"
	"math"
	"slices"

	"github.com/flotilla-mqtt/flotilla/router"
)

// feedBytes is the size of the backlog at which a partition of a consumer group gets no more messages.
const feedBytes = 4 << 20

// FeedView describes how far a partition of a consumer group has read its stream.
type FeedView struct {
	Stream   string
	StreamID uint64
	// Epoch and Truncated are those of command.GroupStart.
	Epoch     uint64
	Truncated bool
	// Partition is that of the group. Sources has an item for each partition of the stream, but see Reads.
	Partition router.Partition
	Sources   []FeedSource
	// Full and DeadFull say that the queue or its dead letters are at a limit.
	Full, DeadFull bool
	// QueueBytes and DeadBytes are the sizes of the unfinished jobs and of the dead letters.
	QueueBytes, DeadBytes uint64
}

// Reads reports whether a partition of the stream can have topics for this partition of the group. If not, its
// item in Sources means nothing.
func (v *FeedView) Reads(source int) bool {
	return int(v.Partition.Count) != len(v.Sources) || int(v.Partition.Index) == source
}

func (sh *share) feedView() *FeedView {
	f := sh.feed
	if f == nil {
		return nil
	}
	return &FeedView{
		Stream: f.start.Stream, StreamID: f.start.StreamID, Epoch: f.start.Epoch, Truncated: f.start.Truncated,
		Partition: sh.part, Sources: slices.Clone(f.sources), Full: sh.full, DeadFull: sh.declared.dead.full,
		QueueBytes: sh.box.bytes, DeadBytes: sh.declared.dead.box.bytes,
	}
}

// FeedDemand has the facts that decide whether a partition of a consumer group gets more messages.
type FeedDemand struct {
	FeedView
	Filter string
	// Waiting counts the messages that wait only for a free worker: not for a retry, a topic or a certain worker.
	Waiting uint64
	// EnoughBytes says that the messages which were never offered to a worker have reached feedBytes, or an eighth
	// of MaxBytes.
	EnoughBytes bool
	// MaxMessages and MaxBytes are the partition's limits, or 0.
	MaxMessages, MaxBytes uint64
	// Window is the sum of the connected workers' windows. IdleWorker says that one of them has no message.
	Window     uint64
	IdleWorker bool
	// Expires says that the queue applies Message Expiry.
	Expires bool
	// Dropping says that a rewind needs another command.Feed to drop the rest of the waiting messages.
	Dropping bool
}

// FeedDemand describes a partition of a consumer group. It returns false if the shard does not serve such a one.
func (s *Shard) FeedDemand(ref QueueRef) (FeedDemand, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	sh := s.findShare(ref.Tenant, ref.Key)
	if _, err := s.servedQueue(&ref); err != nil || sh.feed == nil {
		return FeedDemand{}, false
	}
	b := sh.box
	d := FeedDemand{
		FeedView: *sh.feedView(), Filter: sh.route.filter,
		Waiting: b.count - min(b.count, sh.assigned+sh.parked+sh.declared.restingCount+sh.declared.shelf.size()),
		Expires: sh.options().DeadLetterExpired, Dropping: sh.feed.dropBelow != 0,
	}
	if sh.skipped.low != 0 { // skipped messages are not counted, but they are all below the cursor
		d.Waiting = min(d.Waiting, sh.back.size()+b.next-max(sh.cursor, b.dropFrom))
	}
	if k := sh.keyOrder(); k != nil {
		d.Waiting -= k.behind
	}
	d.MaxMessages, d.MaxBytes = sh.limits(&s.settings)
	enough := min(feedBytes, cmp.Or(d.MaxBytes, math.MaxUint64)/8)
	d.EnoughBytes = d.Waiting > 0 && b.bytes >= enough && b.bytesFrom(sh.cursor) >= enough
	for _, m := range sh.online {
		d.Window, d.IdleWorker = d.Window+sh.roomOf(m), d.IdleWorker || m.count == 0 && !sh.declared.pausedByOperator
	}
	return d, true
}

// bytesFrom returns the size of the entries from a sequence on, or that of all entries if counting them would need
// the disk or take long.
func (b *inbox) bytesFrom(seq uint64) (n uint64) {
	const mostEntries = 8192
	if seq < b.hot || b.next-seq > mostEntries {
		return b.bytes
	}
	for ; seq < b.next; seq++ {
		if m := b.at(seq).msg; m != nil {
			n += m.size()
		}
	}
	return n
}

// Feeds lists the shard's partitions of consumer groups.
func (s *Shard) Feeds() (list []QueueRef) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for sh := range s.shares.all {
		if sh.feed != nil && s.answersFor(sh.key) {
			list = append(list, QueueRef{Tenant: sh.key.Tenant, Key: sh.key.ClientID})
		}
	}
	return list
}
