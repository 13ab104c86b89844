package limit

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/quota"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// retainedLimit enforces the limits of retained messages at the gateway, where a publish can still be refused
// as a whole. Each shard's machine checks the same limit, for publishes that are under way at the same time.
type retainedLimit struct {
	// counted is the number of retained messages at the last count. added is the number that this node has
	// admitted since. Their sum is the estimate, in which every publish counts as a new topic.
	counted, added atomic.Int64

	mu        sync.Mutex       // one count at a time
	began     time.Time        // guarded by mu: start of the last count
	elsewhere map[uint32]int64 // guarded by mu: last answers of the shards without a replica here
	stale     bool             // guarded by mu: a shard did not answer the last request
	silent    time.Time        // guarded by mu: after a missing answer, no shard is asked until then
}

// errRetainedUnknown fails a retained publish near a limit while a shard that could decide does not answer.
var errRetainedUnknown = fmt.Errorf("%w: the limits of retained messages cannot be checked", local.ErrNoLeader)

// lack returns the reason why a message must not be retained, or "" if it may. It returns errRetainedUnknown if
// it cannot tell.
func (r *retainedLimit) lack(ctx context.Context, l *Guard, tenant string, m *command.Message, returning bool) (string, error) {
	if most := l.settings().retainedPayload; most > 0 && int64(m.PayloadSize()) > most {
		return local.DropTooLarge, nil
	}
	most := max(l.settings().retainedMessages, 0)
	if returning {
		most = int64(quota.WithHeadroom(uint64(most)))
	}
	if l.groups.View().Roster.HasTenants() {
		return l.lackInTenant(ctx, tenant, m, uint64(most), returning)
	}
	if most == 0 || r.counted.Load()+r.added.Add(1) <= most {
		return "", nil
	}
	// Near the limit, count exactly. A topic that already has a message may replace it.
	exact := r.count(ctx, l)
	if exact && r.counted.Load()+r.added.Load() < most {
		r.added.Add(1)
		return "", nil
	}
	switch has, err := l.reader.Has(ctx, tenant, m.Topic); {
	case has:
		return "", nil
	case err != nil || !exact:
		return "", errRetainedUnknown
	}
	return local.DropRetainedFull, nil
}

// isNear reports whether less than a tenth of a limit on a tenant's retained messages may be free.
func (r *retainedLimit) isNear(ctx context.Context, l *Guard, tenant string) bool {
	most := max(l.settings().retainedMessages, 0)
	if l.groups.View().Roster.HasTenants() {
		return l.Quotas.NearRetainedLimit(ctx, tenant, uint64(most))
	}
	return most > 0 && r.counted.Load()+r.added.Load() >= most-most/10
}

// lackInTenant counts one tenant alone.
func (l *Guard) lackInTenant(ctx context.Context, tenant string, m *command.Message, most uint64, returning bool) (string, error) {
	var unknown error
	size := uint64(len(m.Topic) + len(m.Props) + m.PayloadSize())
	replaced := func() uint64 {
		q := session.RetainedQuery{Tenant: tenant, Filter: string(m.Topic), Limit: 1}
		switch old, _, _, err := l.reader.Page(ctx, &q, true); {
		case err != nil:
			unknown = errRetainedUnknown
		case len(old) > 0:
			return uint64(len(m.Topic) + len(old[0].Msg.Props) + old[0].Msg.PayloadSize())
		}
		return 0
	}
	if l.Quotas.MayRetain(ctx, tenant, size, most, returning, replaced) {
		return "", nil
	}
	return local.DropRetainedFull, unknown
}

// count updates counted from the local replicas and from the leaders of the other shards. It skips the work
// if another count began after the call. It reports whether every shard has answered. If not, the admitted
// messages stay in the estimate, because they may be in the silent shard.
func (r *retainedLimit) count(ctx context.Context, l *Guard) bool {
	if l.settings().retainedMessages <= 0 {
		return true
	}
	called := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.began.After(called) {
		return !r.stale
	}
	r.began = time.Now()
	before, sum := r.added.Load(), int64(0)
	var others []uint32
	routing := l.groups.Routing()
	for _, to := range routing.Lanes() {
		var n int64
		here, err := routing.Local(to.Shard, func(rep *group.Replica) error {
			n = int64(rep.State.Stats().RetainedMessages)
			return nil
		})
		if here && err == nil {
			sum += n
		} else {
			others = append(others, to.Shard)
		}
	}
	r.stale = len(others) > 0 && (!r.began.After(r.silent) || !r.askLocked(ctx, routing, others))
	for _, shard := range others {
		sum += r.elsewhere[shard]
	}
	r.counted.Store(sum)
	if !r.stale {
		r.added.Add(-before)
	}
	return !r.stale
}

// askLocked updates elsewhere, and reports whether all the shards have answered.
func (r *retainedLimit) askLocked(ctx context.Context, routing *group.Routing, shards []uint32) bool {
	ctx, cancel := context.WithTimeout(ctx, ask.Brief)
	defer cancel()
	answers := make([]int64, len(shards))
	var wg sync.WaitGroup
	for i, shard := range shards {
		wg.Go(func() {
			answers[i] = -1
			resp, err := routing.AskLeader(ctx, shard, wire.AskRetainedCount, wire.Uint(nil, uint64(shard)))
			if d := (wire.Dec{B: resp}); err == nil {
				answers[i] = int64(d.Uint())
			}
		})
	}
	wg.Wait()
	if r.elsewhere == nil {
		r.elsewhere = map[uint32]int64{}
	}
	for i, shard := range shards {
		if answers[i] >= 0 {
			r.elsewhere[shard] = answers[i]
		} else {
			r.silent = time.Now().Add(ask.Brief)
		}
	}
	return !slices.Contains(answers, -1)
}

// answerRetainedCount tells a gateway without a replica how many messages a shard retains.
func (l *Guard) answerRetainedCount(d *wire.Dec) ([]byte, error) {
	rep := l.groups.ServingReplica(uint32(d.Uint()))
	if d.Err() != nil || rep == nil {
		return nil, local.ErrNoLeader
	}
	return wire.Uint(nil, uint64(rep.State.Stats().RetainedMessages)), nil
}
