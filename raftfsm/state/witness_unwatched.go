package state

import (
	"maps"
	"math"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// UnwatchedPeriod is how far back a shard reports drops to a witness that begins to watch. It covers the last
// entries of the previous leader, which that leader may never have applied.
const UnwatchedPeriod = 30 * time.Second

// maxUnwatched limits the queues that unwatchedDrops names.
const maxUnwatched = 256

// unwatchedDrops remembers which queues dropped messages while the witness did not watch. Its times are those of
// the group's clock.
type unwatchedDrops struct {
	queues map[command.SessionKey]unwatchedDrop
	// newest is the time of the last drop, and unnamed that of the last one for which queues had no space.
	newest, unnamed int64
}

type unwatchedDrop struct {
	seq uint64 // the highest
	at  int64
}

// ReportUnwatched tells the witness about the recent drops that it did not watch. A new leader calls it, because
// an idle shard may not apply another entry for seconds.
func (s *Shard) ReportUnwatched() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beginWitness(false)
}

// watchesDrop reports whether the witness sees the drop of an entry, and otherwise remembers it.
func (q *queue) watchesDrop(s *Shard, seq uint64) bool {
	if !s.witness.on && s.opts.Witness != nil {
		key := q.publicKey()
		if share := shareOf(q.box.holds, seq); share != "" {
			key.ClientID, seq = share, math.MaxUint64 // the shared queue has its own sequence
		}
		s.witness.unwatched.add(key, seq, s.clock)
	}
	return s.witness.on
}

func (u *unwatchedDrops) add(key command.SessionKey, seq uint64, now int64) {
	if now/1000 != u.newest/1000 {
		u.expire(now)
	}
	u.newest = now
	if u.queues == nil {
		u.queues = map[command.SessionKey]unwatchedDrop{}
	}
	if was, ok := u.queues[key]; ok || len(u.queues) < maxUnwatched {
		u.queues[key] = unwatchedDrop{max(was.seq, seq), now}
	} else {
		u.unnamed = now
	}
}

func (u *unwatchedDrops) expire(now int64) {
	oldest := now - UnwatchedPeriod.Milliseconds()
	maps.DeleteFunc(u.queues, func(_ command.SessionKey, d unwatchedDrop) bool { return d.at < oldest })
	if u.unnamed < oldest {
		u.unnamed = 0
	}
}

// report passes the recent drops to tell, and forgets all.
func (u *unwatchedDrops) report(now int64, tell func(Fate)) {
	u.expire(now)
	for key, d := range u.queues { // the order changes no state
		tell(Fate{Kind: FateUnwatched, Key: key, Seq: d.seq})
	}
	if u.unnamed != 0 {
		tell(Fate{Kind: FateUnwatched})
	}
	*u = unwatchedDrops{}
}
