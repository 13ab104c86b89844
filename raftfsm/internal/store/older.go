package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

// A restart needs only the entries after the last snapshot. The older ones serve followers that lag, so the log
// can open without reading them, and verify them later.

// eagerEntries is how many entries before the snapshot LoadFrom still reads at once.
const eagerEntries = 256

// LoadFrom is Load for the entries from index on. If it leaves older entries unread, it returns the first index
// that it has read, and the caller must pass that to LoadOlder. Until then the log's size omits those entries,
// and reading one of them verifies it.
func (l *Log) LoadFrom(index uint64) (from uint64, err error) {
	shared, ok := l.backend.(*SharedLog)
	if !ok {
		return 0, l.Load()
	}
	first, err := shared.firstIndex()
	if err != nil {
		return 0, err
	}
	if first == 0 || first+eagerEntries >= index {
		return 0, l.Load()
	}
	if err := shared.scanKeys(shared.Key(index), shared.End(), l.loadEntry); err != nil {
		return 0, err
	}
	if l.first != index { // the log ends before the snapshot, or has a hole
		l.forgetLocked(l.first, l.last)
		return 0, l.Load()
	}
	l.first = first
	return index, nil
}

// errStopped ends a scan that nobody waits for.
var errStopped = errors.New("stopped")

// LoadOlder verifies the entries before from, and adds them to the log's size. It may run beside all other calls.
// It reports false if stop was closed first.
func (l *Log) LoadOlder(from uint64, stop <-chan struct{}) (done bool, err error) {
	shared := l.backend.(*SharedLog)
	var older sizeIndex
	var lowest uint64
	first, _ := l.FirstIndex()
	err = shared.scanKeys(shared.Key(min(first, from)), shared.Key(from), func(log *raft.Log, size int) error {
		select {
		case <-stop:
			return errStopped
		default:
		}
		if lowest == 0 {
			lowest = log.Index
		} else if log.Index != older.last+1 {
			return l.hole(older.last)
		}
		older.add(log.Index, size)
		return nil
	})
	if errors.Is(err, errStopped) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.first == 0 || l.first >= from { // they were truncated meanwhile
		return true, nil
	}
	if lowest == 0 || lowest > l.first || older.last != from-1 {
		return false, l.hole(max(older.last, l.first))
	}
	l.sizes.prepend(&older)
	l.sizes.dropBelow(l.first)
	l.logBytes.Store(l.sizes.bytes())
	return true, nil
}

func (l *Log) hole(after uint64) error {
	return fmt.Errorf("%w: log of group %d has a gap after entry %d", ErrCorrupt, l.Group, after)
}

// prepend adds the sizes of the entries that directly precede those of s.
func (s *sizeIndex) prepend(older *sizeIndex) {
	start := s.total - s.bytes()
	for i := range older.points {
		older.points[i].before += start - older.total
	}
	s.points = slices.Concat(older.points, s.points)
}

// firstIndex returns the index of the group's oldest entry, or 0 if it has none.
func (s *SharedLog) firstIndex() (index uint64, err error) {
	it, err := s.DB.NewIter(&pebble.IterOptions{LowerBound: s.Key(0), UpperBound: s.End()})
	if err != nil {
		return 0, err
	}
	if it.First() && len(it.Key()) == LogKeyLen {
		index = binary.BigEndian.Uint64(it.Key()[LogKeyLen-8:])
	}
	return index, errors.Join(it.Error(), it.Close())
}
