package limit

import (
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Refuses reports whether the overflow policy turns a publish away, because a matching inbox or queue of a
// share is full in the shard.
func (l *Guard) Refuses(shard uint32, tenant string, m *command.Message) bool {
	if l.Quotas.InboxesFull(tenant) {
		return true
	}
	if r := l.groups.ServingReplica(shard); r != nil {
		key, full := r.State.Refuses(tenant, m.Topic, m.Publisher)
		if full {
			l.refused.note(QueueName(key)+ofTenant(tenant), m.Publisher, time.Now())
		}
		return full
	}
	filter, full := l.full.refuses(shard, tenant, m.Topic, m.Publisher)
	if full {
		inbox := fmt.Sprintf("a session queue in shard %d that receives %q", shard, filter)
		if filter == router.DelayedFilter {
			inbox = delayedQueue
		}
		l.refused.note(inbox+ofTenant(tenant), m.Publisher, time.Now())
	}
	return full
}

// RefusingQueues returns the filters of the session queues and shared subscriptions that refuse publishes.
func (l *Guard) RefusingQueues() (list []state.FullFilter) {
	for shard := uint32(1); shard <= l.groups.View().Shards; shard++ {
		if r := l.groups.ServingReplica(shard); r != nil {
			list = append(list, r.State.RefusingQueues()...)
		} else if s := l.full.of(shard); s != nil {
			list = append(list, s.queues...)
		}
	}
	return list
}

const delayedQueue = "the queue of delayed messages"

// QueueName describes the queue that state.Shard.Refuses has returned.
func QueueName(key command.SessionKey) string {
	if key.ClientID == router.StreamKey(router.DelayedStream) {
		return delayedQueue
	}
	return fmt.Sprintf("the session queue of %q", key.ClientID)
}

// fullFilters holds the filters of full inboxes, as the leaders of shards have reported them.
type fullFilters struct {
	mu     sync.RWMutex
	shards map[uint32]*fullShard // guarded by mu
}

// fullShard is the report of one shard. It is not changed once it is in fullFilters.
type fullShard struct {
	term, version uint64
	tenants       map[string]*router.Trie[state.FullFilter]
	queues        []state.FullFilter // as in state.Shard.RefusingQueues
}

// hear takes the report of a leader. It ignores a report with an older term or version.
func (b *fullFilters) hear(d *wire.Dec) error {
	shard, s := uint32(d.Uint()), &fullShard{term: d.Uint(), version: d.Uint(), tenants: map[string]*router.Trie[state.FullFilter]{}}
	for i := uint64(0); len(d.B) > 0; i++ {
		tenant, filter, except := d.String(), d.String(), d.String()
		if d.Bad {
			break
		}
		if s.tenants[tenant] == nil {
			s.tenants[tenant] = router.NewTrie[state.FullFilter]()
		}
		s.tenants[tenant].Set(filter, i, state.FullFilter{Filter: filter, Except: except})
		if filter != router.DelayedFilter {
			s.queues = append(s.queues, state.FullFilter{Tenant: tenant, Filter: filter})
		}
	}
	if err := d.Err(); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if old := b.shards[shard]; old != nil && (old.term > s.term || old.term == s.term && old.version >= s.version) {
		return nil
	}
	if b.shards == nil {
		b.shards = map[uint32]*fullShard{}
	}
	b.shards[shard] = s
	return nil
}

// of returns the latest report of a shard, or nil.
func (b *fullFilters) of(shard uint32) *fullShard {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.shards[shard]
}

// refuses is state.Shard.Refuses for a shard without a replica here. It names the filter.
func (b *fullFilters) refuses(shard uint32, tenant string, topic []byte, publisher string) (filter string, full bool) {
	s := b.of(shard)
	if s == nil || s.tenants[tenant] == nil {
		return "", false
	}
	s.tenants[tenant].Match(topic, func(_ uint64, f state.FullFilter) {
		if name, p := router.CutPartition(f.Except); p.TakesFor(name, topic) && (f.Except == "" || f.Except != publisher) {
			filter, full = f.Filter, true
		}
	})
	return filter, full
}
