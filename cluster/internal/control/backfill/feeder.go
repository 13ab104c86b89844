package backfill

import (
	"cmp"
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// A group is fed while fewer messages wait than twice its workers' windows, within these bounds.
	minBacklog, maxBacklog = 256, 8192
	// fullPages is how many transfers of a node read pageBytes each. Further ones read less, down to smallPage.
	fullPages, smallPage = 8, 16 << 10
	// maxExcess is the size at which a partition stops growing while there is no space for it.
	maxExcess = 4 << 20
)

// feeders are those of the shards that this node leads.
type feeders struct {
	transfers atomic.Int64

	mu      sync.Mutex
	running map[feederKey]*feeder
	working map[string]int // by tenant, the feeders whose queue has a connected worker
}

type feederKey struct {
	lead *group.Lead
	state.QueueRef
}

// WakeFeeders tells the feeders of a shard that their queues have changed, and starts those that are missing. It does
// not block.
func (s *Service) WakeFeeders(lead *group.Lead, queues []state.QueueRef) {
	all := &s.feeders
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.running == nil {
		all.running, all.working = map[feederKey]*feeder{}, map[string]int{}
	}
	for _, ref := range queues {
		key := feederKey{lead, ref}
		if f := all.running[key]; f != nil {
			f.wake()
		} else if s.Groups.Ctx.Err() == nil {
			f = &feeder{Service: s, feederKey: key, woken: make(chan struct{}, 1)}
			all.running[key] = f
			s.Groups.Go(f.run)
		}
	}
}

// followGroups covers the changes that no log entry announces: of leaders, of quotas and of free space.
func (s *Service) followGroups() {
	for _, lead := range s.Groups.LedShards() {
		s.WakeFeeders(lead, lead.State.Feeds())
	}
	s.feeders.mu.Lock()
	defer s.feeders.mu.Unlock()
	for _, f := range s.feeders.running {
		f.wake()
	}
}

// feeder keeps one partition of a consumer group supplied from its stream.
type feeder struct {
	*Service
	feederKey
	woken   chan struct{}
	working int // its part of feeders.working
}

func (f *feeder) wake() {
	select {
	case f.woken <- struct{}{}:
	default: // a wake-up is pending
	}
}

// run works until the node no longer leads the shard, or the shard no longer serves the group.
func (f *feeder) run() {
	for d, ok := f.demand(); ok; d, ok = f.demand() {
		f.runEpoch(&d.FeedView)
	}
	f.setWorking(0)
	f.feeders.mu.Lock()
	defer f.feeders.mu.Unlock()
	delete(f.feeders.running, f.feederKey)
}

func (f *feeder) demand() (*state.FeedDemand, bool) {
	if f.Groups.Ctx.Err() != nil || f.Groups.Leading(f.lead.Shard) != f.lead {
		return nil, false
	}
	d, ok := f.lead.State.FeedDemand(f.QueueRef)
	return &d, ok
}

// runEpoch works until the next rewind. Each partition of the stream has its own transfers, so that one that is
// unavailable does not hold up the others.
func (f *feeder) runEpoch(v *state.FeedView) {
	var transfers sync.WaitGroup
	defer transfers.Wait()
	ctx, cancel := context.WithCancel(f.Groups.Ctx)
	defer cancel()
	var sources []*source
	for i := range v.Sources {
		if v.Reads(i) {
			sources = append(sources, newSource(f, v, i))
		}
	}
	for {
		due, active := dueSources(sources) // before the demand, which then includes their last transfers
		d, ok := f.demand()
		if !ok || d.Epoch != v.Epoch || d.StreamID != v.StreamID {
			return
		}
		queues := f.setWorking(int(min(d.Window, 1)))
		if len(due) > 0 && f.Shortage(f.Tenant, &d.FeedView) == nil {
			if want := pageFor(d, f.allowance(f.Tenant, max(queues, int(d.Partition.Count)))); want.messages > 0 || d.Dropping {
				want = pageSize{max(want.messages/active, 1), max(want.bytes/active, 1)}
				for _, src := range due {
					src.busy.Store(true)
					transfers.Go(func() { src.run(ctx, d, want) })
				}
			}
		}
		select {
		case <-f.woken:
		case <-ctx.Done():
		}
	}
}

// dueSources returns the sources that may have something to transfer. active also counts those that are doing so.
func dueSources(sources []*source) (due []*source, active int) {
	for _, src := range sources {
		if src.busy.Load() {
			active++
		} else if src.unread.Load() || src.mustSave(time.Now()) {
			due = append(due, src)
		}
	}
	return due, active + len(due)
}

// setWorking takes 1 if the queue has a connected worker and 0 if not, and returns the sum for the tenant.
func (f *feeder) setWorking(n int) int {
	all := &f.feeders
	all.mu.Lock()
	defer all.mu.Unlock()
	sum := all.working[f.Tenant] + n - f.working
	if all.working[f.Tenant], f.working = sum, n; sum == 0 {
		delete(all.working, f.Tenant)
	}
	return sum
}

// Shortage returns why a partition of a group is not fed now, or nil. A lack of space stops only a large partition,
// because a stream can be shortened safely only after its groups have drained. Refusing publishers does not bound a
// group, which would otherwise copy its stream into dead letters or for a hanging worker.
func (s *Service) Shortage(tenant string, v *state.FeedView) error {
	switch large := v.QueueBytes+v.DeadBytes >= maxExcess; {
	case s.Limits.MemoryShort():
		return errMemory
	case large && s.Limits.Quotas.AtInboxQuota(tenant):
		return errQuota
	case large && s.Limits.DiskLow(), v.QueueBytes >= maxExcess && s.Limits.DiskShort():
		return errDisk
	}
	return nil
}

// pageSize bounds a transfer.
type pageSize struct{ messages, bytes int }

// pageFor returns how much a queue takes now. It may hold allowance bytes, and more only to occupy an idle worker:
// up to half of the free quota, if there is any to protect.
func pageFor(d *state.FeedDemand, allowance uint64) pageSize {
	messages := min(max(2*d.Window, minBacklog), maxBacklog, max(cmp.Or(d.MaxMessages, math.MaxUint64)/8, 1))
	switch {
	case d.Window == 0, d.Full, d.DeadFull, d.Waiting >= messages, d.EnoughBytes:
		return pageSize{}
	case d.QueueBytes >= allowance && (d.Waiting > 0 || !d.IdleWorker), allowance > leastAllowance && d.QueueBytes/(quotaShare/2) >= allowance:
		return pageSize{}
	}
	bytes := min(max(allowance-min(allowance, d.QueueBytes), smallPage), pageBytes, cmp.Or(d.MaxBytes, math.MaxUint64)/8)
	return pageSize{int(messages), int(bytes)}
}
