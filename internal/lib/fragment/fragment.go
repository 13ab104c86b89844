package fragment

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
)

// Kind is the first byte of a fragment's key.
const Kind = 'f'

const (
	// maxWhole is the largest record that is not divided. It leaves room for the headers around a record in a
	// log entry and in a peer frame, which are both limited to 4 MiB.
	maxWhole = 4<<20 - 1<<10
	// dataBytes is how much of a value one fragment carries.
	dataBytes = 256 << 10
	numberLen = 4
)

// Needed reports whether a record is too large to be sent whole.
func Needed(key, value []byte) bool { return len(key)+len(value) > maxWhole }

// Divide yields the fragments of a record, or the record itself if it needs none.
func Divide(key, value []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(k, v []byte) bool) {
		if !Needed(key, value) {
			yield(key, value)
			return
		}
		for at := 0; at < len(value); at += dataBytes {
			data := value[at:min(at+dataBytes, len(value))]
			if !yield(keyAt(key, at), append(number(len(value)), data...)) {
				return
			}
		}
	}
}

func number(n int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(n)) }

func keyAt(key []byte, offset int) []byte {
	return slices.Concat([]byte{Kind}, number(len(key)), key, number(offset))
}

// RecordKey returns the key of the record to which a result of Divide belongs, or nil for a malformed key.
func RecordKey(key []byte) []byte {
	if len(key) == 0 || key[0] != Kind {
		return key
	}
	n := len(key) - 1 - 2*numberLen
	if n <= 0 || !bytes.HasPrefix(key[1:], number(n)) {
		return nil
	}
	return key[1+numberLen:][:n]
}

// Record is a record that is being joined. The zero value is ready to use.
type Record struct {
	Key, Value []byte
}

// Add takes the next fragment in key order, and reports whether the record is now complete. It copies what it
// keeps. It skips a record that lacks a fragment.
func (r *Record) Add(key, value []byte) (complete bool) {
	if owner := RecordKey(key); !bytes.Equal(owner, r.Key) {
		*r = Record{Key: bytes.Clone(owner)}
	}
	if len(value) <= numberLen || !bytes.Equal(key, keyAt(r.Key, len(r.Value))) {
		return false
	}
	r.Value = append(r.Value, value[numberLen:]...)
	return bytes.HasPrefix(value, number(len(r.Value)))
}

// Span returns the key range [lo, hi) of the fragments that the record has taken.
func (r *Record) Span() (lo, hi []byte) { return keyAt(r.Key, 0), keyAt(r.Key, len(r.Value)) }
