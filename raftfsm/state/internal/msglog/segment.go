package msglog

import (
	"encoding/binary"
	"errors"

	"github.com/cespare/xxhash/v2"
)

// A segment has at most segmentEntries entries, and at most segmentBytes of messages unless it has only one. All
// replicas must use the same values.
const (
	segmentEntries = 128
	segmentBytes   = 1 << 20
)

// ErrMalformed means that a record is not a segment.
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

func (e *Entry) checksum(pos uint64) uint64 {
	var buf [96]byte
	return xxhash.Sum64(e.appendContent(binary.AppendUvarint(buf[:0], pos)))
}

// Segment is a run of entries. Log and First identify its record. Callers only read it.
type Segment struct {
	Log, First uint64
	Entries    []Entry

	counts
	bytes     uint64 // of all entries
	live      Size   // of those that have not expired
	sum       uint64
	expiring  int   // 1 + the index of the live entry that expires first, or 0
	scheduled int64 // its time in Log.expiring, or 0
	dirty     bool
	unswept   bool // in Set.unswept
}

func (s *Segment) end() uint64 { return s.First + uint64(len(s.Entries)) }

func (s *Segment) fits(e *Entry) bool {
	return len(s.Entries) < segmentEntries && s.bytes+e.Bytes <= segmentBytes
}

// add appends an entry, and returns the change of the checksum.
func (s *Segment) add(e Entry) uint64 {
	change := e.checksum(s.end())
	s.sum += change
	s.bytes += e.Bytes
	if !e.Expired {
		s.live = s.live.Plus(e.Size())
	}
	s.Entries, s.extra = append(s.Entries, e), append(s.extra, -s.whole)
	s.noteExpiry(len(s.Entries) - 1)
	return change
}

func (s *Segment) nextExpiry() int64 {
	if s.expiring == 0 {
		return 0
	}
	return s.Entries[s.expiring-1].ExpiresAt
}

func (s *Segment) noteExpiry(i int) {
	e := &s.Entries[i]
	if e.ExpiresAt != 0 && !e.Expired && (s.expiring == 0 || e.ExpiresAt < s.Entries[s.expiring-1].ExpiresAt) {
		s.expiring = i + 1
	}
}

// expire marks an entry, and returns the change of the checksum.
func (s *Segment) expire(pos uint64) uint64 {
	e := &s.Entries[pos-s.First]
	before := e.checksum(pos)
	e.Expired = true
	s.extra[pos-s.First] += s.whole
	change := e.checksum(pos) - before
	s.sum += change
	s.live = s.live.Minus(e.Size())
	s.expiring = 0
	for i := range s.Entries {
		s.noteExpiry(i)
	}
	return change
}

// Append encodes the segment's record. Each entry is a sequence of varints: message, payload, hash, bytes, expiry
// time, flags, the number of identifiers, and the identifiers.
func (s *Segment) Append(dst []byte) []byte {
	for i := range s.Entries {
		dst = s.Entries[i].appendContent(binary.AppendUvarint(dst, s.Entries[i].Message))
	}
	return dst
}

// DecodeSegment reads a record. The result does not alias it.
func DecodeSegment(log, first uint64, record []byte) (*Segment, error) {
	bad := len(record) == 0
	next := func() uint64 {
		v, n := binary.Uvarint(record)
		bad = bad || n <= 0
		record = record[max(n, 0):]
		return v
	}
	s := &Segment{Log: log, First: first}
	for len(record) > 0 && !bad {
		e := Entry{Message: next(), Payload: next(), Hash: next(), Bytes: next(), ExpiresAt: int64(next())}
		flags := next()
		e.Flags, e.Expired = byte(flags), flags&expiredFlag != 0
		for n := next(); n > 0 && !bad; n-- {
			ids := append(e.IDList(), uint32(next()))
			e.IDs = &ids
		}
		s.add(e)
	}
	if bad {
		return nil, ErrMalformed
	}
	return s, nil
}
