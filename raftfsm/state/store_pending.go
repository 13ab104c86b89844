package state

import (
	"errors"
	"strings"
)

// pendingRecord is a change that the next write-back stores. The value of a deleted record is nil.
type pendingRecord struct {
	key   string
	value []byte
}

// pendingRecords lets a shard read and search records that it keeps only in the store, before it has written them back.
type pendingRecords struct {
	byKey map[string]*pendingRecord
	// live has those that are not deleted.
	live *ordered[*pendingRecord]
}

// putRecord sets a record, or deletes it if value is nil.
func (st *storage) putRecord(key string, value []byte) {
	p := &st.pending
	if p.byKey == nil {
		p.byKey = make(map[string]*pendingRecord)
		p.live = newOrdered(func(a, b *pendingRecord) int { return strings.Compare(a.key, b.key) })
	}
	r := &pendingRecord{key: key, value: value}
	p.byKey[key] = r
	if p.live.remove(r); value != nil {
		p.live.insert(r)
	}
	st.ops.add(storeOp{key: append(st.ops.keySpace(len(key)), key...), value: value})
}

// getRecord returns what putRecord has set, or nil. It changes nothing, so the read lock is enough.
func (st *storage) getRecord(key string) ([]byte, error) {
	if r := st.pending.byKey[key]; r != nil {
		return r.value, nil
	}
	v, err := st.store.Get([]byte(key))
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	return v, err
}

// firstRecord returns the first key in [from, to) for which getRecord has a value, or "". An error fails the shard.
func (st *storage) firstRecord(from, to string) (first string) {
	p := &st.pending
	if p.live != nil {
		p.live.ascend(func(r *pendingRecord) int { return strings.Compare(r.key, from) }, func(r *pendingRecord) bool {
			if r.key < to {
				first, to = r.key, r.key
			}
			return false
		})
	}
	if from >= to {
		return first
	}
	st.fail(st.store.Iterate([]byte(from), []byte(to), func(k, _ []byte) bool {
		if p.byKey[string(k)] != nil { // it is deleted, because no live one is in the range
			return true
		}
		first = string(k)
		return false
	}))
	return first
}
