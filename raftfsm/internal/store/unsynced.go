package store

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// maxUnsynced bounds the bytes of one group that wait for an fsync. Above it StoreLogs blocks until the disk has
// caught up.
const maxUnsynced = 4 << 20

// asyncBackend is a Backend that can take entries without waiting for their fsync.
type asyncBackend interface {
	// begin writes logs like append. They are durable when wait has returned nil. The caller must call wait once.
	begin(logs []*raft.Log, reset bool) (wait func() error, err error)
}

// unsyncedAppend is an append that StoreLogs has returned from and whose fsync is still running.
type unsyncedAppend struct {
	first, last uint64
	bytes       int
	wait        func() error
	call        *Call
	done        chan struct{} // closed when the entries are durable, or the node is dead
}

// CanAppendAsync reports whether the backend supports asynchronous appends.
func (l *Log) CanAppendAsync() bool {
	_, ok := l.backend.(asyncBackend)
	return ok
}

// appendsAsync decides whether StoreLogs may return before logs are durable.
func (l *Log) appendsAsync(logs []*raft.Log) bool {
	l.mu.RLock()
	full := l.unsyncedBytes > maxUnsynced
	l.mu.RUnlock()
	return !full && l.Async != nil && l.CanAppendAsync() && l.Async(logs)
}

// appendAsync writes logs to the WAL's buffer and makes them readable.
func (l *Log) appendAsync(logs []*raft.Log) error {
	a := &unsyncedAppend{
		first: logs[0].Index, last: logs[len(logs)-1].Index,
		call: l.wd.Begin("log write", l.Group, 1), done: make(chan struct{}),
	}
	var err error
	if a.wait, err = l.backend.(asyncBackend).begin(logs, false); err != nil {
		return l.appended(a.first, a.last, a.call, err)
	}
	l.mu.Lock()
	for _, log := range logs {
		size := EntrySize(log)
		l.addLocked(log, size)
		a.bytes += size
	}
	l.unsynced = append(l.unsynced, a)
	l.unsyncedBytes += a.bytes
	idle := len(l.unsynced) == 1
	l.mu.Unlock()
	if idle {
		go l.awaitSyncs(a)
	}
	return nil
}

// awaitSyncs completes the unsynced appends in order, beginning with a, and exits when none is left. Sync joins it.
func (l *Log) awaitSyncs(a *unsyncedAppend) {
	for a != nil {
		// A failure marks the node as dead before anybody can take these entries for durable.
		_ = l.appended(a.first, a.last, a.call, a.wait())
		var next *unsyncedAppend
		l.mu.Lock()
		l.unsynced[0] = nil
		l.unsynced = l.unsynced[1:]
		l.unsyncedBytes -= a.bytes
		if len(l.unsynced) > 0 {
			next = l.unsynced[0]
		}
		l.mu.Unlock()
		close(a.done)
		a = next
	}
}

// appended completes an append whose fsync has returned err. It raises the tail, or stops the node.
func (l *Log) appended(first, last uint64, c *Call, err error) error {
	l.Observe(l.wd.end(c))
	if err == nil && l.Tail != nil {
		err = l.Tail.raise(func(r *TailRecord) { r.Last = last })
	}
	if err != nil {
		err = fmt.Errorf("append %d entries at %d to group %d: %w", last-first+1, first, l.Group, err)
		l.fst.Fail(err)
		return err
	}
	return l.alive()
}

// alive returns an error if the node is dead. Its disk then only pretends to take writes.
func (l *Log) alive() error {
	if l.Dead() {
		return l.fst.refusal()
	}
	return nil
}

// WaitDurable blocks until the entries that the log holds up to index are durable. It returns the last durable
// index, which may be higher. An error means that the node is dead.
func (l *Log) WaitDurable(index uint64) (durable uint64, err error) {
	durable, done := l.syncOf(index)
	if done != nil {
		<-done
		durable, _ = l.syncOf(0)
	}
	if err := l.alive(); err != nil {
		return 0, err
	}
	return durable, nil
}

// Unsynced reports whether an entry up to index still waits for its fsync. If not, the entries are durable or
// the node is dead.
func (l *Log) Unsynced(index uint64) bool {
	_, done := l.syncOf(index)
	return done != nil
}

// Sync blocks until everything that was appended before the call is durable. An error means that the node is dead.
func (l *Log) Sync() error {
	_, err := l.WaitDurable(^uint64(0))
	return err
}

// syncOf returns the last durable index, and the channel to wait on for the entries up to index, if any.
func (l *Log) syncOf(index uint64) (durable uint64, done <-chan struct{}) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.unsynced) == 0 {
		return l.last, nil
	}
	for _, a := range l.unsynced {
		if a.first > index {
			break
		}
		done = a.done
	}
	return l.unsynced[0].first - 1, done
}
