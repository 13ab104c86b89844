package payload

import (
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// Messages share a file without counting its readers, so only the garbage collector knows when the last one is
// gone. Files take almost no memory and would never trigger a collection. So the spool forces collections,
// and paces them by their cost.

const (
	// collectBytes is how many bytes of new files cause a collection, unless the collector has more to scan.
	collectBytes = 32 << 20
	// collectRest is the pause between other collections, as a multiple of the time that the last one took.
	// collectPause is the shortest pause.
	collectRest  = 10
	collectPause = 100 * time.Millisecond
	// sweepEvery is how often the spool looks for files to delete.
	sweepEvery = time.Second
)

// collector is the state of a spool's collections. It is guarded by spool.mu.
type collector struct {
	sweeping   bool      // the goroutine runs
	collecting bool      // a collection runs
	grown      int64     // bytes reserved since the last collection
	collected  time.Time // when the last collection began
	rested     time.Time // when the pause after it ends
}

// collectIfGrown collects after enough bytes of new files.
func (s *spool) collectIfGrown() {
	scan := []metrics.Sample{{Name: "/gc/scan/heap:bytes"}}
	s.collectIf(func() bool {
		if s.grown < collectBytes {
			return false
		}
		metrics.Read(scan)
		return scan[0].Value.Kind() != metrics.KindUint64 || uint64(s.grown) >= scan[0].Value.Uint64()
	})
}

// collectIfRested collects unless the last collection was a moment ago. It reports whether it deleted a file.
func (s *spool) collectIfRested() bool {
	return s.collectIf(func() bool { return !time.Now().Before(s.rested) })
}

// collectIf runs a collection if due, which is called under mu, says so. It reports whether it deleted a file.
func (s *spool) collectIf(due func() bool) bool {
	began := time.Now()
	s.mu.Lock()
	if s.collecting || !due() {
		s.mu.Unlock()
		return false
	}
	s.collecting, s.grown, s.collected = true, 0, began
	s.mu.Unlock()
	runtime.GC()
	deleted := s.removeIf(unreferenced)
	s.mu.Lock()
	s.collecting, s.rested = false, time.Now().Add(max(collectPause, collectRest*time.Since(began)))
	s.mu.Unlock()
	return deleted
}

func unreferenced(r *record) bool { return r.handle.Value() == nil }

// removeIf deletes the files that match, and reports whether there were any.
func (s *spool) removeIf(match func(*record) bool) bool {
	var list []*record
	s.mu.Lock()
	for r := range s.files {
		if match(r) {
			list = append(list, r)
		}
	}
	s.mu.Unlock()
	for _, r := range list {
		s.remove(r)
	}
	return len(list) > 0
}

// sweep deletes files that nobody needs, and evicts files when the databases need their space. It runs while
// there are files. When the node stops it deletes all of them.
func (s *spool) sweep() {
	for more := true; more; {
		if local.Sleep(s.node.Ctx, sweepEvery) != nil {
			s.removeIf(func(*record) bool { return true })
		}
		s.removeIf(unreferenced)
		s.collectIf(s.fellIdleLocked)
		budget := s.budget()
		s.mu.Lock()
		over := s.reserved - budget
		more = len(s.files) > 0
		s.sweeping = more
		s.mu.Unlock()
		if over > 0 {
			s.evict(over, over > budget)
		}
	}
}

// fellIdleLocked reports whether a file has become idle since the last collection. Such a file has probably
// lost its last reader. A file that stays idle causes no further collections.
func (s *spool) fellIdleLocked() bool {
	now := time.Now()
	if now.Before(s.rested) {
		return false
	}
	for r := range s.files {
		if idle := time.Unix(0, r.used.Load()).Add(sweepEvery); idle.After(s.collected) && !idle.After(now) {
			return true
		}
	}
	return false
}
