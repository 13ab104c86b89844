package store

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Backend is where a group's entries are stored: the shared Pebble log, or the bbolt file of a
// control group.
type Backend interface {
	// append makes logs durable, in order. With reset, it first deletes all entries of the group.
	append(logs []*raft.Log, reset bool) error
	// Get reads one entry and verifies its checksum. It returns raft.ErrLogNotFound if the entry does not
	// exist.
	Get(index uint64, log *raft.Log) error
	// deleteRange deletes [lo, hi]. With durable, the deletion is synced before it returns.
	deleteRange(lo, hi uint64, durable bool) error
	// scan calls fn for each stored entry in order; size is its size on disk.
	scan(fn func(log *raft.Log, size int) error) error
}

// Log is the raft.LogStore of one group. It wraps a Backend with a cache of the newest entries, a fence that
// prevents the deletion of entries that are still needed, and fail-stop handling. Only raft's main goroutine
// writes to it.
type Log struct {
	Group   uint32
	backend Backend
	fst     *FailStop
	wd      *Watchdog
	Fence   func() FenceMarks
	Dead    func() bool
	Stored  func(logs []*raft.Log)
	Ahead   func(logs []*raft.Log) // called with the entries before they are written
	Observe func(time.Duration)
	Tail    *Tail // may be nil
	// Async decides whether StoreLogs may return before logs are durable. If it returns true, its owner must
	// call WaitDurable before anything relies on them. If Async is nil, all appends are synchronous.
	Async func(logs []*raft.Log) bool
	// Boundary returns the term of the last entry in a follower's snapshot. raft looks up a leader's previous
	// entry only in the log. Without Boundary, a follower whose log starts after its snapshot would fall back
	// to an older snapshot and forget entries that it has acknowledged.
	Boundary func(index uint64) (term uint64, ok bool)
	// CacheLimit returns what the memory budget currently allows for the cache, and again for a WaitingLog.
	CacheLimit func() int
	grown      chan struct{}

	logBytes atomic.Int64

	mu    sync.RWMutex
	first uint64 // 0 = empty
	last  uint64
	cache logCache
	sizes sizeIndex

	unsynced      []*unsyncedAppend // oldest first
	unsyncedBytes int
}

var _ raft.LogStore = (*Log)(nil)

// FenceMarks holds the applied and snapshot indexes that limit log truncation.
type FenceMarks struct {
	Applied  uint64 // a deleted suffix must start after this index
	Snapshot uint64 // a deleted prefix must end at or before this index; a gap may only follow it
}

// NewLog returns a log that is not loaded yet. Set its function fields before calling Load.
func NewLog(group uint32, backend Backend, cacheBytes int, fst *FailStop, wd *Watchdog) *Log {
	return &Log{
		Group: group, backend: backend, fst: fst, wd: wd,
		Fence:  func() FenceMarks { return FenceMarks{} },
		Dead:   fst.IsDead,
		Stored: func([]*raft.Log) {}, Ahead: func([]*raft.Log) {}, Observe: func(time.Duration) {},
		Boundary:   func(uint64) (uint64, bool) { return 0, false },
		CacheLimit: func() int { return math.MaxInt },
		grown:      make(chan struct{}, 1),
		cache:      logCache{maxBytes: cacheBytes},
	}
}

// Load reads the whole log, verifies each checksum and that no entry is missing, and fills the cache.
func (l *Log) Load() error { return l.backend.scan(l.loadEntry) }

func (l *Log) loadEntry(log *raft.Log, size int) error {
	if l.last != 0 && log.Index != l.last+1 {
		return l.hole(l.last)
	}
	l.addLocked(log, size)
	return nil
}

// addLocked makes an entry readable.
func (l *Log) addLocked(log *raft.Log, size int) {
	if l.first == 0 {
		l.first = log.Index
	}
	l.last = log.Index
	l.cache.add(*log)
	l.cache.trim(l.CacheLimit())
	l.sizes.add(log.Index, size)
	l.logBytes.Store(l.sizes.bytes())
}

// TrimCache reduces the cache to CacheLimit.
func (l *Log) TrimCache() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cache.trim(l.CacheLimit())
}

// evictCommitted removes all but the last cachedCommitted committed entries from the cache.
func (l *Log) evictCommitted() {
	if applied := l.Fence().Applied; applied > cachedCommitted {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.cache.dropBelow(min(applied-cachedCommitted+1, l.last))
	}
}

// FirstIndex implements raft.LogStore.
func (l *Log) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.first, nil
}

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.last, nil
}

// GetLog implements raft.LogStore. Replication, apply and a restarted follower usually need the newest
// entries, which are cached.
func (l *Log) GetLog(index uint64, log *raft.Log) error {
	l.mu.RLock()
	hit := l.cache.get(index, log)
	inside := index >= l.first && index <= l.last && index != 0
	l.mu.RUnlock()
	if hit {
		return nil
	}
	if !inside {
		if term, ok := l.Boundary(index); ok {
			*log = raft.Log{Index: index, Term: term, Type: raft.LogNoop}
			return nil
		}
		return raft.ErrLogNotFound
	}
	c := l.wd.Begin("log read", l.Group, 1)
	err := l.backend.Get(index, log)
	l.wd.end(c)
	if err == nil {
		return nil
	}
	if errors.Is(err, raft.ErrLogNotFound) && !l.holds(index) {
		return err // compacted concurrently
	}
	err = fmt.Errorf("read entry %d of group %d: %w", index, l.Group, err)
	l.fst.Fail(err)
	return err
}

func (l *Log) holds(index uint64) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return index >= l.first && index <= l.last && index != 0
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. It returns when the whole log is fsynced, unless Async allows it to return
// earlier. An append that does not continue the log means that raft's view and the disk differ, which stops the
// node. Only the first entry after an installed snapshot may leave a gap, and it replaces the log.
func (l *Log) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	last, _ := l.LastIndex()
	reset := false
	if next := logs[0].Index; last != 0 && next != last+1 {
		if next < last+1 || next != l.Fence().Snapshot+1 {
			return l.refuse("append at %d to a log that ends at %d", next, last)
		}
		reset = true
	}
	if l.Dead() {
		return l.fst.refusal()
	}
	// A snapshot has overtaken this message. raft would take a membership in it for the latest one.
	if snapshot := l.Fence().Snapshot; logs[0].Index <= snapshot {
		return fmt.Errorf("entry %d of group %d is already in snapshot %d", logs[0].Index, l.Group, snapshot)
	}
	l.Ahead(logs)
	l.evictCommitted()
	var err error
	if !reset && l.appendsAsync(logs) {
		err = l.appendAsync(logs)
	} else {
		err = l.appendSync(logs, reset)
	}
	if err == nil {
		l.Stored(logs)
	}
	return err
}

// appendSync waits for all earlier appends, makes logs durable, and then makes them readable.
func (l *Log) appendSync(logs []*raft.Log, reset bool) error {
	if err := l.Sync(); err != nil {
		return err
	}
	if reset { // move the bounds first, as DeleteRange does
		l.mu.Lock()
		l.forgetLocked(l.first, l.last)
		l.mu.Unlock()
	}
	c := l.wd.Begin("log write", l.Group, 1)
	if err := l.appended(logs[0].Index, logs[len(logs)-1].Index, c, l.backend.append(logs, reset)); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, log := range logs {
		l.addLocked(log, EntrySize(log))
	}
	return nil
}

// DeleteRange implements raft.LogStore. raft deletes a prefix after a snapshot, and a suffix that conflicts
// with the leader's log. A deletion that would cross the FenceMarks stops the node instead.
func (l *Log) DeleteRange(lo, hi uint64) error {
	if l.Dead() {
		return l.fst.refusal()
	}
	l.mu.RLock()
	first, last := l.first, l.last
	l.mu.RUnlock()
	lo, hi = max(lo, first), min(hi, last)
	if lo > hi || first == 0 {
		return nil
	}
	marks := l.Fence()
	prefix := lo == first && hi <= marks.Snapshot
	if suffix := hi == last && lo > marks.Applied; !prefix && !suffix {
		return l.refuse("delete entries %d to %d (log %d to %d, applied %d, snapshot %d)",
			lo, hi, first, last, marks.Applied, marks.Snapshot)
	}
	if !prefix {
		if err := l.lowerTail(lo - 1); err != nil {
			return err
		}
	}
	// Move the bounds first, so that a concurrent read for a lagging follower finds the entries compacted and
	// does not mistake them for a gap in the log.
	l.mu.Lock()
	l.forgetLocked(lo, hi)
	l.mu.Unlock()
	c := l.wd.Begin("log truncation", l.Group, 1)
	err := l.backend.deleteRange(lo, hi, !prefix)
	l.wd.end(c)
	if err != nil {
		err = fmt.Errorf("delete entries %d to %d of group %d: %w", lo, hi, l.Group, err)
		l.fst.Fail(err)
		return err
	}
	if l.Dead() {
		return l.fst.refusal()
	}
	return nil
}

// lowerTail prepares the truncation of the entries above last. It waits for running fsyncs first, because each of
// them raises the tail when it completes.
func (l *Log) lowerTail(last uint64) error {
	if err := l.Sync(); err != nil || l.Tail == nil {
		return err
	}
	return l.Tail.lower(last)
}

func (l *Log) forgetLocked(lo, hi uint64) {
	switch {
	case lo <= l.first && hi >= l.last:
		l.first, l.last = 0, 0
		l.cache.clear()
		l.sizes.clear()
	case lo <= l.first:
		l.first = hi + 1
		l.cache.dropBelow(l.first)
		l.sizes.dropBelow(l.first)
	default:
		l.last = lo - 1
		l.cache.dropAbove(l.last)
		l.sizes.dropAbove(l.last)
	}
	l.logBytes.Store(l.sizes.bytes())
}

func (l *Log) refuse(format string, args ...any) error {
	err := fmt.Errorf("log of group %d: refused to "+format, append([]any{l.Group}, args...)...)
	l.fst.Fail(err)
	return err
}

// Wipe deletes the whole log, which a snapshot at index has superseded. Call it only before raft starts.
func (l *Log) Wipe(index uint64) error {
	if l.first == 0 {
		return nil
	}
	if l.Tail != nil {
		if err := l.Tail.lower(index); err != nil {
			return err
		}
	}
	if err := l.backend.deleteRange(l.first, l.last, true); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgetLocked(l.first, l.last)
	return nil
}

// BytesAfter returns the total size of the entries after index.
func (l *Log) BytesAfter(index uint64) int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.sizes.after(index)
}

// EntriesWithin returns how many of the newest entries fit into n bytes.
func (l *Log) EntriesWithin(n int64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.sizes.within(n)
}

// Bounds returns the first and last index, zeros if the log is empty, and the size of all entries.
func (l *Log) Bounds() (first, last uint64, bytes int64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.first, l.last, l.sizes.bytes()
}
