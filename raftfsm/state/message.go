package state

import (
	"errors"
	"fmt"
	"slices"
)

// message is an application message in memory, shared by all hot records that
// refer to it. Its body is immutable and may alias the Raft entry that brought it
// until the first write-back; readers may keep the body, never the struct.
type message struct {
	id        uint64
	body      []byte
	hash      uint64
	expiresAt int64 // a message time, 0 never
	refs      int32 // hot records that hold it
	// shared: it has a P record of its own in the store, as it had several
	// holders when it was first written.
	shared bool
	// settled: body is memory of its own, not part of a Raft entry.
	settled bool
	// large is the payload, if it is not in body.
	large *body
}

// messageStore holds the messages that are in memory and the payloads in parts, and counts the references to them.
type messageStore struct {
	*storage
	lastID   *uint64 // in the meta record
	hotBytes int64   // of the messages and queue entries in memory
	free     []*message
	unrefs   map[uint64]int64 // changes of stored reference counts since the last write-back, by message id
	bodies   bodies
}

func newMessageStore(st *storage, lastID *uint64) messageStore {
	return messageStore{storage: st, lastID: lastID, unrefs: make(map[uint64]int64), bodies: newBodies()}
}

// create takes a message over. It has no holder yet: the caller holds it (refs++)
// while it looks for some, and releases it afterwards.
func (ms *messageStore) create(raw []byte, expiresAt int64, large *body) *message {
	*ms.lastID++
	var m *message
	if n := len(ms.free); n > 0 {
		m = ms.free[n-1]
		ms.free = ms.free[:n-1]
	} else {
		m = new(message)
	}
	*m = message{id: *ms.lastID, body: raw, hash: messageHash(raw, expiresAt), expiresAt: expiresAt, large: large}
	ms.hotBytes += int64(len(raw))
	ms.dirtyBytes += int64(len(raw))
	return m
}

// load returns a message that a stored record contains, and takes raw over. It has no holder yet.
func (ms *messageStore) load(raw []byte, expiresAt int64) *message {
	ms.hotBytes += int64(len(raw))
	return &message{body: raw, hash: messageHash(raw, expiresAt), expiresAt: expiresAt, settled: true}
}

// release gives one hold up. The struct is recycled, as all access is under mu.
func (ms *messageStore) release(m *message) {
	m.refs--
	if m.refs > 0 {
		return
	}
	ms.hotBytes -= int64(len(m.body))
	if !m.settled {
		ms.dirtyBytes -= int64(len(m.body))
	}
	*m = message{}
	if len(ms.free) < maxFreeMessages {
		ms.free = append(ms.free, m)
	}
}

// maxFreeMessages bounds the pool: what one write-back interval turns over.
const maxFreeMessages = 1 << 14

// settle moves the body out of the Raft entry, so that one small message that
// stays does not keep 512 KiB.
func (m *message) settle() {
	if !m.settled {
		m.body = slices.Clone(m.body)
		m.settled = true
	}
}

// entryCost is about what a hot entry and its message need beside the body, in bytes.
const entryCost = 160

// noteDeleted counts a stored message. A payload in parts is counted when its last holder goes.
func (ms *messageStore) noteDeleted(size uint64, inParts bool) {
	if !inParts {
		ms.deleted.Add(size)
	}
}

// readMessage returns the encoded message of a P record.
func readMessage(store Store, id uint64) ([]byte, error) {
	v, err := store.Get(keyU64(nil, keyMessage, id))
	if err != nil {
		return nil, fmt.Errorf("read message %d: %w", id, err)
	}
	r := recordReader{b: v}
	r.int() // the expiry time
	return r.rest(), nil
}

// notThere says that a record is missing that the machine knows to be there.
func notThere(err error) error {
	if errors.Is(err, ErrNotFound) {
		return ErrCorrupt
	}
	return err
}
