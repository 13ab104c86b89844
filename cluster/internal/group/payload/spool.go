package payload

import (
	"cmp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// Descriptors is how many file descriptors payload files use at most, however many files there are.
const Descriptors = 16

const (
	// payloadDir holds the payloads that pass through a node.
	payloadDir = "payloads"
	// spoolMost bounds the payload files on a large disk, in bytes.
	spoolMost = 16 << 30
	// evictAfter is how long a file must have been unused before it is evicted for another payload.
	evictAfter = 2 * time.Second
	// spaceWait is how long a new payload waits for space. It exceeds evictAfter, so a stalled client cannot
	// make the node refuse another client.
	spaceWait = 5 * time.Second
	spacePoll = 50 * time.Millisecond
)

// spool is the directory of payload files. Together they take at most half of the disk space above
// disk_free_min. When it is full, a new payload evicts the files that have been unused longest. If all files
// are in use it waits, and is discarded after spaceWait.
type spool struct {
	node        *local.Node
	dir         string
	heard       *atomic.Uint64 // see courtesy
	descriptors chan struct{}
	// evicted is called after an eviction, without a lock. It is set before the first file is created.
	evicted func()

	mu                sync.Mutex
	files             map[*record]struct{} // guarded by mu, as all below
	copies            map[source]*record
	reserved, written int64 // sums over files
	created           uint64
	warned            time.Time
	collector
}

func newSpool(node *local.Node, heard *atomic.Uint64) *spool {
	s := &spool{
		node: node, dir: node.FS().PathJoin(node.Cfg.DataDir, payloadDir), heard: heard, evicted: func() {},
		descriptors: make(chan struct{}, Descriptors), files: map[*record]struct{}{}, copies: map[source]*record{},
	}
	if err := node.FS().RemoveAll(s.dir); err != nil {
		s.warn("cannot delete the payload files of an earlier process", zap.Error(err))
	}
	return s
}

// createLocked returns an empty file, which takes no space yet.
func (s *spool) createLocked() *file {
	s.created++
	r := &record{path: s.node.FS().PathJoin(s.dir, strconv.FormatUint(s.created, 10))}
	f := &file{record: r, spool: s, pace: courtesy{heard: s.heard}}
	r.handle = weak.Make(f)
	if s.node.Ctx.Err() != nil {
		r.lost.Store(true)
		return f
	}
	r.touch()
	s.files[r] = struct{}{}
	if !s.sweeping {
		s.sweeping = true
		s.node.Go(s.sweep)
	}
	return f
}

// budget is how many bytes all files may take now.
func (s *spool) budget() int64 {
	free, err := s.node.DiskFree()
	if err != nil {
		return spoolMost
	}
	return min(max(0, free+s.bytes()-s.node.Cfg.Limits.DiskFreeMin)/2, spoolMost)
}

// bytes is the size of all files on the disk.
func (s *spool) bytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.written
}

// reserve makes sure that a file may grow to size bytes. If there is no space within wait, the file is lost and
// the result is false.
func (s *spool) reserve(r *record, size int64, wait time.Duration) bool {
	if s.take(r, size, 0) <= 0 {
		return !r.lost.Load()
	}
	s.collectIfGrown()
	for began := time.Now(); ; {
		budget := s.budget()
		missing := s.take(r, size, budget)
		if missing <= 0 {
			return !r.lost.Load()
		}
		if size > budget {
			break
		}
		waited := time.Since(began)
		if s.collectIfRested() || s.evict(missing, waited > evictAfter) {
			continue
		}
		if waited >= wait || local.Sleep(s.node.Ctx, spacePoll) != nil {
			break
		}
	}
	s.remove(r)
	if r.copied == nil {
		s.warn("discarded a large payload: not enough disk space above limits.disk_free_min", zap.Int64("bytes", size))
	}
	return false
}

// take raises the reservation of a file if the budget allows it. Otherwise it returns the missing bytes.
func (s *spool) take(r *record, size, budget int64) (missing int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	more := size - r.reserved
	if more <= 0 || r.lost.Load() {
		return 0
	}
	if missing = s.reserved + more - budget; missing > 0 {
		return missing
	}
	r.reserved = size
	s.reserved += more
	s.grown += more
	r.touch()
	return 0
}

// wrote records the result of a write that took a file to size bytes.
func (s *spool) wrote(r *record, size int64, err error) {
	s.mu.Lock()
	kept := err == nil && !r.lost.Load()
	if kept {
		s.written += size - r.written
		r.written = size
	}
	s.mu.Unlock()
	if !kept {
		s.remove(r) // also after an eviction, because the write may have created the file again
	}
	if err != nil {
		s.warn("discarded a large payload: cannot write its file", zap.Error(err))
	}
}

// evict deletes unused files, the longest unused first, until enough bytes are free. With copies it also
// deletes copies that are in use, whose readers continue from the shard. It reports whether it deleted a file.
func (s *spool) evict(bytes int64, copies bool) bool {
	type candidate struct {
		*record
		used, size int64
	}
	var list []candidate
	unused := time.Now().Add(-evictAfter).UnixNano()
	s.mu.Lock()
	for r := range s.files {
		if used := r.used.Load(); r.reserved > 0 && r.sending.Load() == 0 && (used <= unused || copies && r.copied != nil) {
			list = append(list, candidate{r, used, r.reserved})
		}
	}
	s.mu.Unlock()
	slices.SortFunc(list, func(a, b candidate) int { return cmp.Compare(a.used, b.used) })
	for i := 0; i < len(list) && bytes > 0; i++ {
		s.remove(list[i].record)
		bytes -= list[i].size
	}
	if len(list) > 0 {
		s.evicted()
	}
	return len(list) > 0
}

// remove deletes a file and marks it as lost. It is idempotent.
func (s *spool) remove(r *record) {
	s.mu.Lock()
	r.lost.Store(true)
	delete(s.files, r)
	if s.copies[r.source] == r {
		delete(s.copies, r.source)
	}
	s.reserved -= r.reserved
	s.written -= r.written
	r.reserved, r.written = 0, 0
	s.mu.Unlock()
	_ = s.node.FS().Remove(r.path) // it may never have been written; the next start deletes what is left
}

// warn logs at most one line a minute.
func (s *spool) warn(msg string, fields ...zap.Field) {
	s.mu.Lock()
	due := s.warned.IsZero() || time.Since(s.warned) >= time.Minute
	if due {
		s.warned = time.Now()
	}
	s.mu.Unlock()
	if due {
		s.node.Log.Warn(msg, fields...)
	}
}
