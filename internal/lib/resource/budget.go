package resource

import "sync/atomic"

const kib, mib = 1 << 10, 1 << 20

// readBytes is what one read of the state database can hold. Its iterator pins a block of each overlapping table,
// outside the block cache, and a long backlog has dozens of those.
const readBytes = 2 * mib

// leastCaches is what the databases and the caches take at their minimum size.
const leastCaches = 48 * mib

// Budget divides the memory of a node among its caches and buffers. Each kind gets a fixed fraction, which the
// shards share evenly. A size also has a minimum that it needs to work, and a maximum above which more memory gains
// nothing. A nil Budget has no limit, and returns the maximums. All methods are safe for concurrent use.
type Budget struct {
	total    int64
	replicas atomic.Int64
	overdue  atomic.Int64
	pressure atomic.Bool
	reads    chan struct{} // a semaphore
}

// NewBudget returns a budget of total bytes, or nil if total is not positive.
func NewBudget(total int64) *Budget {
	if total <= 0 {
		return nil
	}
	return &Budget{total: total, reads: make(chan struct{}, min(max(total/16/readBytes, 4), 1024))}
}

// AdmitRead blocks until there is memory for one more read of the state database. The caller must call done.
func (b *Budget) AdmitRead() (done func()) {
	if b == nil {
		return func() {}
	}
	b.reads <- struct{}{}
	return func() { <-b.reads }
}

// SetReplicas sets the number of replicas that share the budget.
func (b *Budget) SetReplicas(n int) {
	if b != nil {
		b.replicas.Store(int64(n))
	}
}

// SetPressure reduces the caches to their minimum, or restores their size.
func (b *Budget) SetPressure(on bool) {
	if b != nil {
		b.pressure.Store(on)
	}
}

// Pressure reports whether the caches are reduced to their minimum.
func (b *Budget) Pressure() bool { return b != nil && b.pressure.Load() }

// MessageCache returns the bytes of stored messages that one replica keeps in memory.
func (b *Budget) MessageCache() int { return b.cache(10, 0, 64*mib) }

// LogCache returns the bytes of Raft entries that one replica keeps in memory.
func (b *Budget) LogCache() int { return b.cache(12, 128*kib, 8*mib) }

// WriteBack returns the bytes of changed state at which one replica writes it back.
func (b *Budget) WriteBack() int { return b.cache(32, 128*kib, 8*mib) }

// MemTable returns the size of a memtable. The two databases need about ten times that, with their block cache.
func (b *Budget) MemTable() int { return b.part(48, 4*mib, 16*mib) &^ (mib - 1) }

// Lane returns the capacity of the lane to one of the cluster's shards.
func (b *Budget) Lane(shards int) int { return b.part(16*int64(max(shards, 1)), 256*kib, 8*mib) }

// Merger returns the bytes of batches that may wait on the leader of one shard.
func (b *Budget) Merger() int { return b.perReplica(16, 2*mib, 64*mib) }

// OriginWindow returns the bytes of originated entries that the leader of one shard may have in flight.
func (b *Budget) OriginWindow() int { return b.perReplica(32, mib, 8*mib) }

// AddOverdue counts n bytes of originated entries whose target does not answer. A negative n releases bytes.
func (b *Budget) AddOverdue(n int) {
	if b != nil {
		b.overdue.Add(int64(n))
	}
}

// OverdueFull reports whether the overdue entries of all shards have used up their share.
func (b *Budget) OverdueFull() bool { return b != nil && b.overdue.Load() >= b.total/16 }

// NewLedger returns an empty Ledger with the limits of this budget. Input gets an eighth and deliveries a third. Stored
// state gets half of the first GiB and three quarters of the rest, because the caches stop growing. In a very small
// budget it gets less, because they also stop shrinking, and memory_high ends only a tenth below the budget.
func (b *Budget) NewLedger() *Ledger {
	if b == nil {
		return NewLedger(0, 0, 0)
	}
	first := min(b.total, 1024*mib)
	stored := min(first/2+(b.total-first)/4*3, b.total-b.total/10-leastCaches)
	return NewLedger(max(b.total/8, 4*mib), max(b.total/3, 16*mib), max(stored, first/4, mib))
}

func (b *Budget) cache(divisor int64, least, most int) int {
	if b.Pressure() {
		return least
	}
	return b.perReplica(divisor, least, most)
}

func (b *Budget) perReplica(divisor int64, least, most int) int {
	if b == nil {
		return most
	}
	return b.part(divisor*max(b.replicas.Load(), 1), least, most)
}

func (b *Budget) part(divisor int64, least, most int) int {
	if b == nil {
		return most
	}
	return int(min(max(b.total/divisor, int64(least)), int64(most)))
}
