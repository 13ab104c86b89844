package backlog

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// maxShares limits the shared subscriptions and partitions that a node names.
	maxShares = 1000
	// maxSessions limits the connected sessions that a node names, and separately the offline ones, so that
	// abandoned sessions cannot hide a consumer that is falling behind.
	maxSessions = 20
	// minSessionAge keeps out sessions that merely have messages in flight. They would create new series with
	// every sample.
	minSessionAge = 2 * time.Second

	// The pause after a sample is pauseFactor times as long as the sample took, between minPause and maxPause.
	minPause, maxPause = 5 * time.Second, 30 * time.Second
	pauseFactor        = 100
	// checkEvery is how soon a change of leadership or a split ends the pause.
	checkEvery = time.Second
)

// queueReader is the part of state.Shard that the sampler reads.
type queueReader interface {
	Backlogs() iter.Seq[state.Backlog]
	QueueHead(number, from uint64) (state.QueueHead, error)
}

// source is a shard that this node leads. What was read from it is valid for one term and one generation.
type source struct {
	queueReader
	term       uint64
	generation uint32
}

// queue is a queue in a sample.
type queue struct {
	state.Backlog
	shard  int // index in sample.sources
	labels labels
	age    time.Duration
	// partial is set if Messages lacks the unread messages of a consumer group, which are not measured yet.
	partial bool
}

// Unread is the part of a consumer group's backlog that is still in its stream.
type Unread struct {
	Messages uint64
	Age      time.Duration // of the oldest one
}

// UnreadFn returns the latest measurement of each consumer group whose first partition this node leads, by the key
// of that partition. It does not block.
type UnreadFn func() map[command.SessionKey]Unread

// total adds up queues.
type total struct{ queues, messages uint64 }

// omitted adds up the queues of a shard that have no series.
type omitted struct {
	shares, sessions total
	deadLetters      uint64
}

func (o *omitted) of(b *state.Backlog) *total {
	if b.Share {
		return &o.shares
	}
	return &o.sessions
}

type sample struct {
	at      time.Time
	sources []source
	omitted []omitted // one for each source
	queues  []queue
	dead    []queue // all partitions with dead letters, those with the most first
	lossy   []queue // the first partitions of the queues that can lose jobs
	// declared has the homes of the declared queues. A finished sample keeps only those that are not reserved.
	declared []command.SessionKey
}

type queueID struct {
	shard  queueReader
	number uint64
}

// sighting records that all entries of a queue below next were queued by the time at, and that those below
// first are gone. It gives a minimum age to messages that have no usable publish time.
type sighting struct {
	first, next uint64
	at          time.Time
}

type sampler struct {
	led      func() []source // must not block
	now      func() int64    // the wall clock in unix ms, which is also the clock of publish times
	unread   UnreadFn
	reserved func(queue command.SessionKey) bool
	log      *zap.Logger
	last     atomic.Pointer[sample]
	past     past
	seen     map[queueID]sighting // owned by run
}

func newSampler(led func() []source, now func() int64, log *zap.Logger) *sampler {
	s := &sampler{led: led, now: now, log: log, unread: func() map[command.SessionKey]Unread { return nil }}
	s.reserved = func(command.SessionKey) bool { return false }
	s.last.Store(&sample{at: time.Now()})
	return s
}

func (s *sampler) run(ctx context.Context) {
	var due time.Time
	announced := announcer{}
	for local.Sleep(ctx, tick.Until(checkEvery)) == nil {
		led := s.led()
		if time.Now().Before(due) && slices.Equal(led, s.last.Load().sources) {
			continue
		}
		next := &sample{at: time.Now(), sources: led, omitted: make([]omitted, len(led))}
		s.describe(ctx, next, next.rank(s.unread()))
		next.declared = slices.DeleteFunc(next.declared, s.reserved)
		s.last.Store(next)
		s.past.add(next.queues, time.UnixMilli(s.now()))
		announced.announce(s.log, next.dead, time.Now())
		due = time.Now().Add(min(max(pauseFactor*time.Since(next.at), minPause), maxPause))
	}
}

// rank counts every queue as omitted, collects the lossy ones and those with dead letters, and returns the largest ones.
func (sa *sample) rank(unread map[command.SessionKey]Unread) []queue {
	shares, connected, offline := ranking{limit: maxShares}, ranking{limit: maxSessions}, ranking{limit: maxSessions}
	for i, src := range sa.sources {
		for b := range src.Backlogs() {
			var inStream Unread
			var measured bool
			if b.Declared {
				inStream, measured = unread[b.Key]
				b.Messages += inStream.Messages
				if _, p := router.CutPartition(b.Key.ClientID); p.Index == 0 {
					sa.declared = append(sa.declared, b.Key)
				}
			}
			t := sa.omitted[i].of(&b)
			t.queues++
			t.messages += b.Messages
			sa.omitted[i].deadLetters += b.DeadLetters
			if b.DeadLetters > 0 {
				sa.dead = append(sa.dead, queue{Backlog: b, shard: i})
			}
			if _, p := router.CutPartition(b.Key.ClientID); b.Lossy && p.Index == 0 {
				sa.lossy = append(sa.lossy, queue{Backlog: b, shard: i})
			}
			r := &offline
			if b.Share {
				r = &shares
			} else if b.Consumers > 0 {
				r = &connected
			}
			r.offer(queue{Backlog: b, shard: i, age: inStream.Age, partial: b.Group && !measured})
		}
	}
	slices.SortStableFunc(sa.dead, func(a, b queue) int { return cmp.Compare(b.DeadLetters, a.DeadLetters) })
	return slices.Concat(shares.largest(), connected.largest(), offline.largest())
}

// describe gives queues their age and labels, and moves them from the omitted totals into the sample.
func (s *sampler) describe(ctx context.Context, sa *sample, queues []queue) {
	seen, taken := map[queueID]sighting{}, map[labels]bool{}
	for _, q := range queues {
		if ctx.Err() != nil {
			return
		}
		if q.Messages > 0 {
			id := queueID{sa.sources[q.shard].queueReader, q.Number}
			age, sighted, err := s.age(id)
			if err != nil {
				s.log.Debug("cannot read the oldest message of a queue", zap.Error(err))
				continue
			}
			q.age, seen[id] = max(q.age, age), sighted
		}
		// A repeated series would fail the scrape. A client can choose the shortened ID of another as its own.
		if q.labels = labelsOf(&q.Backlog); taken[q.labels] || !q.Share && q.age < minSessionAge {
			continue
		}
		taken[q.labels] = true
		t := sa.omitted[q.shard].of(&q.Backlog)
		t.queues--
		t.messages -= q.Messages
		sa.omitted[q.shard].deadLetters -= q.DeadLetters
		sa.queues = append(sa.queues, q)
	}
	s.seen = seen
}

// age returns how long the oldest message of a queue has waited, and the sighting for the next sample.
func (s *sampler) age(id queueID) (age time.Duration, seen sighting, err error) {
	seen = s.seen[id]
	head, err := id.shard.QueueHead(id.number, seen.first)
	if err != nil || head.First == 0 {
		return 0, sighting{}, err
	}
	if seen.first = head.First; head.First >= seen.next {
		seen.next, seen.at = head.Next, time.Now()
	}
	if head.PublishedAt > 0 {
		age = time.UnixMilli(s.now()).Sub(time.UnixMilli(head.PublishedAt))
	}
	return max(age, time.Since(seen.at)), seen, nil
}
