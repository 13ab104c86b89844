package limit

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// evictAfter is how long an empty session must have been offline before it gives way to new ones.
	evictAfter = 30 * 24 * time.Hour
	// A round deletes one in evictShare of a shard's sessions, so that it frees little more than is needed. It
	// deletes at most evictMost, which bounds the size of its log entry.
	evictShare, evictMost = 100, 1024
	// A round visits every session. It is followed by a pause of evictPause times its duration, and at least evictEvery.
	evictEvery, evictPause = time.Second, 20
	// evictLimit is how long a round waits for one shard.
	evictLimit = 10 * time.Second
)

// evictWhileFull deletes unused sessions while the stored state of any node is full, until this node stops.
func (l *Guard) evictWhileFull() {
	for took := time.Duration(0); local.Sleep(l.Ctx, max(evictEvery, evictPause*took)) == nil; {
		began := time.Now()
		l.evict(evictAfter, evictLimit)
		took = min(time.Since(began), time.Second)
	}
}

// evict runs one round in the shards that this node leads, and waits up to limit for each.
func (l *Guard) evict(offline, limit time.Duration) {
	for _, lead := range l.groups.LedShards() {
		if !l.RefusesNewState() {
			return
		}
		ctx, cancel := context.WithTimeout(l.Ctx, limit)
		most := min(1+int(lead.State.Stats().Sessions)/evictShare, evictMost)
		err := lead.EvictSessions(ctx, offline, most, func(deleted []command.SessionKey) {
			l.met.evicted.Add(float64(len(deleted)))
			l.Log.Info("deleted empty sessions that were offline for 30 days, because the stored state is full",
				zap.Uint32("group", lead.Shard), zap.Int("sessions", len(deleted)), zap.String("oldest", deleted[0].ClientID))
		})
		cancel()
		if err != nil {
			l.Log.Debug("could not delete unused sessions, retrying", zap.Uint32("group", lead.Shard), zap.Error(err))
		}
	}
}
