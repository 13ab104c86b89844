package quota

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// countLasts is how long a gateway decides by one count of the shards.
const countLasts = time.Second

// A question about a session is repeated every splitRetry while its shard splits, for at most splitWait.
const splitRetry, splitWait = 20 * time.Millisecond, 5 * time.Second

// figure names one number of state.Usage.
type figure int

const (
	sessions figure = iota
	subscriptions
	retained
	retainedBytes
)

func (f figure) in(u *state.Usage) *uint64 {
	return [...]*uint64{&u.Sessions, &u.Subscriptions, &u.Retained, &u.RetainedBytes}[f]
}

// stored is what the shards hold for a tenant.
type stored struct {
	turn   chan struct{} // allows one count at a time; not a mutex, because a count waits for other nodes
	shards []state.Usage // guarded by turn: the last answer of each shard
	silent time.Time     // guarded by turn: after a missing answer, no leader is asked until then
	// generations holds the generation of each answer. It is guarded by turn.
	generations []uint32

	mu    sync.Mutex
	began time.Time   // of the last count
	sum   state.Usage // the last count, and what this node has let in since
}

// count adds the shards up, unless a count has begun after since. With leaders it does not trust a replica
// here, which may not have heard yet that a client has just ended its session.
func (a *account) count(ctx context.Context, since time.Time, leaders bool) {
	s, b := &a.stored, a.book
	fresh := func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.began.After(since)
	}
	if fresh() {
		return
	}
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if fresh() {
		return
	}
	v := b.cluster.View()
	for len(s.shards) < int(v.Shards) {
		s.shards, s.generations = append(s.shards, state.Usage{}), append(s.generations, 0)
	}
	began := time.Now()
	var wg sync.WaitGroup
	var missed atomic.Bool
	for i := range s.shards {
		shard := uint32(i + 1)
		r, q := b.cluster.ServingReplica(shard), shardQuestion{Shard: shard, Generation: v.Generation(shard), Tenant: a.id}
		var u state.Usage
		here := r != nil && r.State.Read(q.Generation, func() { u = r.State.Usage(a.id) }) == nil
		if here {
			s.shards[i], s.generations[i] = u, q.Generation
		}
		if here && !leaders || began.Before(s.silent) {
			continue
		}
		wg.Go(func() {
			if u, err := askLeader[state.Usage](ctx, b, shard, wire.AskUsage, q); err == nil {
				s.shards[i], s.generations[i] = u, q.Generation
			} else if ctx.Err() == nil {
				missed.Store(true)
			}
		})
	}
	if wg.Wait(); missed.Load() {
		s.silent = time.Now().Add(countLasts)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.began = began
	if p := v.Split; p != nil && p.Child <= v.Shards && s.generations[p.Parent-1] != s.generations[p.Child-1] {
		return // only one half has answered, so the sum would count the sessions that moved twice or not at all
	}
	s.sum = state.Usage{}
	for _, u := range s.shards {
		s.sum.Add(u)
	}
}

// take adds as much of n to a figure as the limit allows, but nothing if that is less than least.
func (s *stored) take(f figure, least, n, limit uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	used := f.in(&s.sum)
	if f == subscriptions {
		limit -= min(limit, s.sum.Shares) // a share has a route, and may outlive its subscriptions
	}
	if n = min(n, limit-min(limit, *used)); n < least {
		return 0
	}
	*used += n
	return n
}

// reserve returns how much of n fits below a limit, of which 0 is none. Not all that was let in stays, so it
// counts again before it gives less.
func (a *account) reserve(ctx context.Context, f figure, n, limit uint64) uint64 {
	if limit == 0 {
		return n
	}
	called := time.Now()
	a.count(ctx, called.Add(-countLasts), false)
	if a.stored.take(f, n, n, limit) == n {
		return n
	}
	a.count(ctx, called, f == sessions || f == subscriptions)
	return a.stored.take(f, 0, n, limit)
}

// Subscribe implements session.Seat.
func (a *account) Subscribe(ctx context.Context, n int) int {
	a.book.follow()
	room := int(a.reserve(ctx, subscriptions, uint64(n), a.Limits()[command.QuotaSubscriptions]))
	if room < n {
		_ = a.refuse(command.QuotaSubscriptions) // the SUBACK has the code
	}
	return room
}

// Usage returns what a tenant has in all shards. A shard that does not answer counts as it did last.
func (b *Book) Usage(ctx context.Context, tenant string) state.Usage {
	return b.account(tenant).usage(ctx, time.Now())
}

func (a *account) usage(ctx context.Context, since time.Time) state.Usage {
	a.count(ctx, since, false)
	a.stored.mu.Lock()
	defer a.stored.mu.Unlock()
	return a.stored.sum
}

// InboxesFull reports whether a tenant's inboxes and shares take no more messages, and counts a refusal if so.
func (b *Book) InboxesFull(tenant string) bool {
	if !b.AtInboxQuota(tenant) {
		return false
	}
	_ = b.account(tenant).refuse(command.QuotaInboxBytes) // the caller has the code
	return true
}

// AtInboxQuota reports whether a tenant has reached quota.inbox_bytes.
func (b *Book) AtInboxQuota(tenant string) bool { return b.FreeInboxBytes(tenant) == 0 }

// MayRetain reports whether a tenant has room for a retained message. most bounds their number, 0 for no
// bound. A returning client gets headroom on quota.retained_bytes. old is asked at a limit: it returns the size of the
// message that would be replaced, or 0.
func (b *Book) MayRetain(ctx context.Context, tenant string, size, most uint64, returning bool, old func() uint64) bool {
	a := b.account(tenant)
	mostBytes := a.Limits()[command.QuotaRetainedBytes]
	if returning {
		mostBytes = WithHeadroom(mostBytes)
	}
	if a.reserve(ctx, retained, 1, most) == 0 && old() == 0 {
		return false
	}
	if a.reserve(ctx, retainedBytes, size, mostBytes) < size && old() < size {
		_ = a.refuse(command.QuotaRetainedBytes) // the caller has the code
		return false
	}
	return true
}

// shardQuestion asks a shard about a tenant, or about one of its sessions.
type shardQuestion struct {
	Shard  uint32 `json:"shard"`
	Tenant string `json:"tenant"`
	Client string `json:"client,omitempty"`
	// Generation is the one in which the sender's view has the shard.
	Generation uint32 `json:"generation,omitempty"`
}

type sessionAnswer struct {
	Exists     bool `json:"exists"`
	Connected  bool `json:"connected"`
	Persistent bool `json:"persistent,omitempty"`
}

// sessionOf asks the leader of a session's shard. Without an answer no CONNECT could be committed either. During
// a split it asks again, because the CONNECT would wait too.
func (b *Book) sessionOf(ctx context.Context, key command.SessionKey) sessionAnswer {
	for began := time.Now(); ; {
		v := b.cluster.View()
		shard := v.Shard(router.Slot(key.Tenant, key.ClientID))
		q := shardQuestion{Shard: shard, Generation: v.Generation(shard), Tenant: key.Tenant, Client: key.ClientID}
		answer, err := askLeader[sessionAnswer](ctx, b, shard, wire.AskHasSession, q)
		splits := v.Split != nil && (shard == v.Split.Parent || shard == v.Split.Child)
		if err == nil || !splits || time.Since(began) > splitWait || local.Sleep(ctx, splitRetry) != nil {
			return answer
		}
	}
}

func (b *Book) answerUsage(_ context.Context, d *wire.Dec) ([]byte, error) {
	return b.answerShard(d, func(s *state.Shard, q shardQuestion) any { return s.Usage(q.Tenant) })
}

func (b *Book) answerHasSession(_ context.Context, d *wire.Dec) ([]byte, error) {
	return b.answerShard(d, func(s *state.Shard, q shardQuestion) any {
		info, ok := s.Session(command.SessionKey{Tenant: q.Tenant, ClientID: q.Client})
		return sessionAnswer{Exists: ok, Connected: info.Connected, Persistent: info.Durable}
	})
}

func (b *Book) answerShard(d *wire.Dec, read func(*state.Shard, shardQuestion) any) ([]byte, error) {
	var q shardQuestion
	if json.Unmarshal(d.B, &q) != nil {
		return nil, wire.ErrMalformed
	}
	r := b.cluster.ServingReplica(q.Shard)
	if r == nil {
		return nil, local.ErrNoLeader
	}
	var answer any
	if err := r.State.Read(q.Generation, func() { answer = read(r.State, q) }); err != nil {
		return nil, err
	}
	return json.Marshal(answer)
}
