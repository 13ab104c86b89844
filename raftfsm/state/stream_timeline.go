package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

const (
	// positionsPerTimeline makes the timeline of a restored stream a date in seconds. See cluster/internal/group/stream/DESIGN.md.
	positionsPerTimeline = 1_000_000
	// maxRestoredTimeline leaves room for recoveries below AnyTimeline.
	maxRestoredTimeline = 1<<32 - 1<<16
)

// StreamForks says where the earlier timelines of a partition have ended. Each item has the offset at which its own
// timeline and all earlier ones end at the latest. The last item precedes the current timeline. An item with the offset 0
// stands for the timelines since the item before it, which a restore knows nothing about. It limits no earlier timeline.
type StreamForks []StreamPosition

// Offset returns the offset in the current timeline at which the reader of an earlier one continues.
func (forks StreamForks) Offset(at StreamPosition) uint64 {
	own := true
	for _, end := range forks {
		if end.Timeline < at.Timeline {
			continue
		}
		if own || end.Offset != 0 {
			at.Offset = min(at.Offset, max(end.Offset, 1))
		}
		own = false
	}
	return at.Offset
}

func (st *streamPartition) timeline() uint32 {
	if len(st.forks) == 0 {
		return 0
	}
	return st.forks[len(st.forks)-1].Timeline + 1
}

// endTimeline starts the next timeline.
func (st *streamPartition) endTimeline(end uint64) {
	st.forks = append(st.forks, StreamPosition{st.timeline(), end})
}

// reachTimeline moves a partition to the timeline of c. A partition that has missed a restore or a recovery was lost in
// it, so none of the old offsets is valid. The same holds for a restored one until importForks.
func (st *streamPartition) reachTimeline(s *Shard, c *command.Stream, created bool) {
	to := c.Timeline
	if created && c.Op == command.StreamCreate && st.Import != 0 {
		date := max(command.PositionAt(st.CreatedAt)/positionsPerTimeline, s.used.floor/positionsPerTimeline+1)
		to = uint32(min(max(date, uint64(to)), maxRestoredTimeline))
	}
	if st.Import != 0 && st.timeline() < to {
		st.forks = append(st.forks, StreamPosition{to - 1, 1})
	}
	for st.timeline() < to {
		st.endTimeline(1)
	}
}

// importForks tells a restored partition where the readers of its original continue.
func (st *streamPartition) importForks(saved []command.FeedPosition) {
	if st.Import == 0 || len(st.forks) == 0 || len(saved) == 0 {
		return
	}
	previous := st.timeline() - 1
	st.forks = make(StreamForks, len(saved))
	for i, end := range saved {
		st.forks[i] = StreamPosition{min(end.Timeline, previous), end.Offset}
	}
	st.forks[len(saved)-1].Timeline = previous
}

// knowsTimeline reports whether a partition can tell where the reader of a timeline continues.
func (st *streamPartition) knowsTimeline(timeline uint32) bool {
	awaitsForks := st.Import != 0 && st.Restoring && st.box.next == 1
	return timeline == st.timeline() || timeline < st.timeline() && !awaitsForks
}
