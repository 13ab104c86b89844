package state

import "sync/atomic"

// Store is where a machine keeps its state between restarts. Keys are relative:
// whoever provides the store puts the group's prefix in front.
//
// Reads may run concurrently with each other and with a Commit, and see a batch
// either not at all or whole for each single call (Get, Iterate).
type Store interface {
	// Get returns the value, owned by the caller, or ErrNotFound.
	Get(key []byte) ([]byte, error)
	// Iterate calls fn with the pairs in [lower, upper) in key order until fn
	// answers false. upper nil means no bound. k and v are valid during the call only.
	Iterate(lower, upper []byte, fn func(k, v []byte) (more bool)) error
	// NewBatch begins an atomic change.
	NewBatch() Batch
}

// Batch gathers changes; they take effect in order, all together, at Commit.
// Set copies key and value.
type Batch interface {
	Set(k, v []byte)
	Delete(k []byte)
	// DeleteRange deletes [lo, hi).
	DeleteRange(lo, hi []byte)
	Commit() error
	// Len is how many bytes the batch holds.
	Len() int
}

// storage is what the parts of a shard have in common: one Store, one digest and one write-back.
type storage struct {
	opts  Options // never changes
	store Store
	// sum is the digest of all records but queues that await their hash, lanes, sources, authors and the meta record.
	sum        sum
	ops        storeOps
	newLinks   map[linkID]keyLink // those that ops writes
	pending    pendingRecords
	dirtyBytes int64
	deleted    atomic.Uint64 // see Shard.DeletedBytes
	fatal      error         // only fail sets it
}

// fail reports whether err is an error, and keeps the first one. Apply returns it after the current command, and
// until the next Load.
func (st *storage) fail(err error) bool {
	if st.fatal == nil {
		st.fatal = err
	}
	return err != nil
}
