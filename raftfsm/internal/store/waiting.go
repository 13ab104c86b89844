package store

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// raft reads each committed entry from the log and queues it for the machine: up to 128 batches of 64,
// bounded by number alone. A replica that comes back appends faster than it applies, and would have half a
// gigabyte of a group waiting in memory. So what waits too far behind the machine comes without its data,
// which is read again when its turn has come. Nobody is held up by it: a queue with a bound on bytes would
// block raft's main loop, and its elections.

// WaitingLog is a group's log as raft reads it.
type WaitingLog struct {
	*Log
	Applied func() uint64 // by the machine
	Most    int64         // bytes that may wait with their data
}

// fetchLater stands for the data of an entry that is to be read again, where it lies and not by what it says.
var fetchLater = []byte{0}

func isFetchedLater(log *raft.Log) bool { return len(log.Data) == 1 && &log.Data[0] == &fetchLater[0] }

// GetLog implements raft.LogStore. raft itself looks at the data of nothing but configurations; replication,
// which reads here, too, has the rest put in by its transport.
func (l WaitingLog) GetLog(index uint64, log *raft.Log) error {
	err := l.Log.GetLog(index, log)
	most := min(l.Most, int64(l.CacheLimit()))
	if err != nil || log.Type != raft.LogCommand || len(log.Data) == 0 {
		return err
	}
	// For a lagging follower raft loads 64 entries of any size, although a message carries only a few large ones.
	applied := l.Applied()
	lagging := int64(len(log.Data)) > most/64 && l.bytesBetween(index, applied) > most
	if lagging || l.bytesBetween(applied, index) > most {
		log.Data = fetchLater
	}
	return nil
}

// Whole returns an entry with its data.
func (l *Log) Whole(log *raft.Log) (*raft.Log, error) {
	if !isFetchedLater(log) {
		return log, nil
	}
	var e raft.Log
	if err := l.GetLog(log.Index, &e); err != nil {
		return nil, fmt.Errorf("fetch entry %d of group %d: %w", log.Index, l.Group, err)
	}
	return &e, nil
}

// bytesBetween is about the size of the entries above one index, up to another.
func (l *Log) bytesBetween(above, to uint64) int64 {
	if to <= above {
		return 0
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.sizes.after(above) - l.sizes.after(to)
}
