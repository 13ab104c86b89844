package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
)

// stallAfter is the shortest time without a completed write that counts as a stall.
const stallAfter = 10 * time.Second

// writeQueue is a lane or a merger. Raft cannot tell that one of them hangs, because it then receives no proposal.
type writeQueue interface {
	Progress() (completed uint64, waiting bool)
}

// queueWait describes a queue that has held writes and completed none since it was first sampled.
type queueWait struct {
	shard     uint32
	completed uint64
	since     time.Time
	observed  time.Duration // counted in samples, so that a pause of this process does not add to it
}

// sampleQueues records which queues are waiting. An overloaded queue keeps completing writes, and so starts anew.
func (mo *Monitor) sampleQueues() {
	before, waits := mo.queueWaits(), map[writeQueue]queueWait{}
	sample := func(shard uint32, q writeQueue) {
		completed, waiting := q.Progress()
		if !waiting {
			return
		}
		if w, ok := before[q]; ok && w.completed == completed {
			w.observed += alarmEvery
			waits[q] = w
		} else {
			waits[q] = queueWait{shard: shard, completed: completed, since: time.Now()}
		}
	}
	for _, l := range mo.groups.Lanes() {
		sample(l.Shard, l)
	}
	for _, l := range mo.groups.LedShards() {
		sample(l.Shard, l.Merger())
	}
	mo.waits.Store(&waits)
}

func (mo *Monitor) queueWaits() map[writeQueue]queueWait {
	if waits := mo.waits.Load(); waits != nil {
		return *waits
	}
	return nil
}

// stuckGroups returns a finding for each group that this node leads and that commits nothing.
func (mo *Monitor) stuckGroups() (all []alarm.Finding) {
	for id := range mo.groups.View().Shards + 1 {
		g := mo.groups.Group(id)
		if g == nil {
			continue
		}
		if since, stuck := g.Stuck(); stuck {
			all = append(all, alarm.Finding{
				About: zap.Uint32("group", id), Since: since,
				Detail: fmt.Sprintf("group %d has a leader but cannot commit: check the disks of its replicas and the "+
					"connections between them", id),
			})
		}
	}
	return all
}

// stalls returns the stuck groups, or else one finding for all shards that complete no write of this node.
func (mo *Monitor) stalls() []alarm.Finding {
	if stuck := mo.stuckGroups(); len(stuck) > 0 {
		return stuck
	}
	since := map[uint32]time.Time{}
	for q, w := range mo.queueWaits() {
		if w.observed < max(stallAfter, mo.groups.OutcomeLimit()) {
			continue
		}
		if completed, _ := q.Progress(); completed == w.completed && (since[w.shard].IsZero() || w.since.Before(since[w.shard])) {
			since[w.shard] = w.since
		}
	}
	if len(since) == 0 {
		return nil
	}
	return []alarm.Finding{{
		Since: slices.MinFunc(slices.Collect(maps.Values(since)), time.Time.Compare),
		Detail: fmt.Sprintf("writes from this node to shards %v do not complete: check their leaders and the connections to them",
			slices.Sorted(maps.Keys(since))),
	}}
}
