package router

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"iter"
)

// StreamNumbering maps the offsets of a stream's partition, which have no holes, to the positions that users see,
// which jump ahead wherever a number may have been used before. It is immutable and comparable. The zero value is
// the identity.
type StreamNumbering struct {
	jumps string // an offset and its position for each jump, ascending, as big-endian uint64s
}

const jumpBytes = 16

var errStreamNumbering = errors.New("malformed stream numbering")

// jump returns the jump that starts at byte i.
func (n StreamNumbering) jump(i int) (offset, position uint64) {
	b := []byte(n.jumps[i : i+jumpBytes])
	return binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
}

// Position returns the position of an offset in the partition's current timeline. For the end offset, that is the
// position that the next message will get.
func (n StreamNumbering) Position(offset uint64) uint64 {
	for i := len(n.jumps) - jumpBytes; i >= 0; i -= jumpBytes {
		if first, base := n.jump(i); offset >= first {
			return base + (offset - first)
		}
	}
	return offset
}

// Offset returns the offset of the first message whose position is at least the given one. The result exceeds the
// end offset if the position is beyond the end.
func (n StreamNumbering) Offset(position uint64) uint64 {
	limit := position
	for i := len(n.jumps) - jumpBytes; i >= 0; i -= jumpBytes {
		first, base := n.jump(i)
		if position >= base {
			return min(limit, first+(position-base))
		}
		limit = first
	}
	return min(limit, position)
}

// Jump returns a numbering in which an offset has the given position. It returns n if the offset has at least that
// position already, or precedes an earlier jump.
func (n StreamNumbering) Jump(offset, position uint64) StreamNumbering {
	if position <= n.Position(offset) {
		return n
	}
	kept := n.jumps
	if i := len(kept) - jumpBytes; i >= 0 {
		switch last, _ := n.jump(i); {
		case offset < last:
			return n
		case offset == last:
			kept = kept[:i]
		}
	}
	return StreamNumbering{string(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(kept), offset), position))}
}

// Jumps yields the first offset after each jump with its position, in ascending order.
func (n StreamNumbering) Jumps() iter.Seq2[uint64, uint64] {
	return func(yield func(offset, position uint64) bool) {
		for i := 0; i < len(n.jumps) && yield(n.jump(i)); i += jumpBytes {
		}
	}
}

// Without returns the numbering of a copy that leaves out one message, and in which all others keep their positions.
func (n StreamNumbering) Without(offset uint64) (out StreamNumbering) {
	for first, base := range n.Jumps() {
		if first < offset {
			out = out.Jump(first, base)
		}
	}
	out = out.Jump(offset, n.Position(offset+1))
	for first, base := range n.Jumps() {
		if first > offset {
			out = out.Jump(first-1, base)
		}
	}
	return out
}

// Equal reports whether two numberings give every offset the same position.
func (n StreamNumbering) Equal(other StreamNumbering) bool { return n == other }

// Append adds the binary form, which is empty for the identity.
func (n StreamNumbering) Append(dst []byte) []byte { return append(dst, n.jumps...) }

// Decode reads what Append wrote. It copies b.
func (n *StreamNumbering) Decode(b []byte) error {
	if len(b)%jumpBytes != 0 {
		return errStreamNumbering
	}
	read := StreamNumbering{string(b)}
	var lastOffset, lastShift uint64
	for i := 0; i < len(b); i += jumpBytes {
		offset, position := read.jump(i)
		if offset <= lastOffset || position <= offset || position-offset <= lastShift {
			return errStreamNumbering
		}
		lastOffset, lastShift = offset, position-offset
	}
	*n = read
	return nil
}

// MarshalText returns the binary form in base64.
func (n StreamNumbering) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, []byte(n.jumps)), nil
}

// UnmarshalText reads what MarshalText wrote.
func (n *StreamNumbering) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return errStreamNumbering
	}
	return n.Decode(b)
}
