package msglog

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// A segment has at most segmentEntries entries, and at most segmentBytes of messages unless it has only one. All
// replicas must use the same values.
const (
	segmentEntries = 128
	segmentBytes   = 1 << 20
)

// ErrMalformed means that a record is not a segment, or not the expected one.
var ErrMalformed = errors.New("malformed log segment")

// Entry describes a message.
type Entry struct {
	// Message is the number under which the caller stores the message, and Payload that of its payload, if the
	// payload is stored separately. Message is 0 once Set.Sweep has returned the entry.
	Message, Payload uint64
	Hash, Bytes      uint64
	// ExpiresAt is in unix ms, or 0 for never.
	ExpiresAt int64
	// IDs are the subscription identifiers, or nil. The list is immutable.
	IDs *[]uint32
	// Flags belong to the caller.
	Flags   byte
	Expired bool
}

// Size returns the size of one copy.
func (e *Entry) Size() Size { return Size{1, e.Bytes} }

// IDList returns the subscription identifiers.
func (e *Entry) IDList() []uint32 {
	if e.IDs == nil {
		return nil
	}
	return *e.IDs
}

const expiredFlag = 1 << 8

// appendContent encodes all fields but Message.
func (e *Entry) appendContent(dst []byte) []byte {
	flags := uint64(e.Flags)
	if e.Expired {
		flags |= expiredFlag
	}
	for _, v := range [...]uint64{e.Payload, e.Hash, e.Bytes, uint64(e.ExpiresAt), flags, uint64(len(e.IDList()))} {
		dst = binary.AppendUvarint(dst, v)
	}
	for _, id := range e.IDList() {
		dst = binary.AppendUvarint(dst, uint64(id))
	}
	return dst
}

// due returns the time at which the entry will expire, or 0.
func (e *Entry) due() int64 {
	if e.Expired {
		return 0
	}
	return e.ExpiresAt
}

func (e *Entry) checksum(pos uint64) uint64 {
	var buf [96]byte
	return xxhash.Sum64(e.appendContent(binary.AppendUvarint(buf[:0], pos)))
}

// Key identifies the record of a segment by its log and its first position.
type Key struct{ Log, First uint64 }

// Record is what the caller stores of a segment.
type Record struct {
	Key
	Entries []Entry
}

// Append encodes the record. Each entry is a sequence of varints: message, payload, hash, bytes, expiry time, flags,
// the number of identifiers, and the identifiers.
func (r *Record) Append(dst []byte) []byte {
	for i := range r.Entries {
		dst = r.Entries[i].appendContent(binary.AppendUvarint(dst, r.Entries[i].Message))
	}
	return dst
}

// Decode replaces the entries of the record, and reuses their memory. They do not alias value.
func (r *Record) Decode(value []byte) error {
	bad := len(value) == 0
	next := func() uint64 {
		v, n := binary.Uvarint(value)
		bad = bad || n <= 0
		value = value[max(n, 0):]
		return v
	}
	r.Entries = r.Entries[:0]
	for len(value) > 0 && !bad {
		e := Entry{Message: next(), Payload: next(), Hash: next(), Bytes: next(), ExpiresAt: int64(next())}
		flags := next()
		e.Flags, e.Expired = byte(flags), flags&expiredFlag != 0
		for n := next(); n > 0 && !bad; n-- {
			ids := append(e.IDList(), uint32(next()))
			e.IDs = &ids
		}
		r.Entries = append(r.Entries, e)
	}
	if bad || len(r.Entries) > segmentEntries {
		return ErrMalformed
	}
	return nil
}

// Ref names a stored record, and says what its segment expects of it.
type Ref struct {
	Key
	sum    uint64
	length uint8
}

// Decode returns the entries of the stored record, after checking them against the segment's checksum.
func (r Ref) Decode(value []byte) ([]Entry, error) {
	record := Record{Entries: make([]Entry, 0, r.length)}
	if err := record.Decode(value); err != nil {
		return nil, err
	}
	var sum uint64
	for i := range record.Entries {
		sum += record.Entries[i].checksum(r.First + uint64(i))
	}
	if sum != r.sum || len(record.Entries) != int(r.length) {
		return nil, fmt.Errorf("%w: its checksum has changed", ErrMalformed)
	}
	return record.Entries, nil
}
