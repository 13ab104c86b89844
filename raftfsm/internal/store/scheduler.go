package store

import "github.com/cockroachdb/pebble/v2"

// compactionScheduler is Pebble's scheduler without its ticker, which wakes an idle node ten times a second for each
// database. A waiting compaction starts when another one ends, or when Pebble allows more of them at once.
type compactionScheduler struct {
	*pebble.ConcurrencyLimitScheduler
}

func newCompactionScheduler() compactionScheduler {
	return compactionScheduler{pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()}
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. Returning an unused grant starts the
// compactions that wait. That takes the lock of the database, which the caller may hold.
func (s compactionScheduler) UpdateGetAllowedWithoutPermission() {
	go func() {
		if granted, grant := s.TrySchedule(); granted {
			grant.Done()
		}
	}()
}
