package wire

import (
	"encoding/binary"
	"errors"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// ErrMalformed means that a frame of another node could not be decoded. The receiver has used nothing of it.
var ErrMalformed = errors.New("malformed peer frame")

// Dec reads a frame from B. After an error all further reads return zero
// values, and Err reports the error at the end.
type Dec struct {
	B   []byte
	Bad bool
	// From is the node that asks, if the frame is a question.
	From string
}

// Uint reads a number.
func (d *Dec) Uint() uint64 {
	v, n := binary.Uvarint(d.B)
	if n <= 0 {
		d.Bad, d.B = true, nil
		return 0
	}
	d.B = d.B[n:]
	return v
}

// Bytes reads a string as bytes. The result is a part of the frame, not a copy.
func (d *Dec) Bytes() []byte {
	n := d.Uint()
	if n > uint64(len(d.B)) {
		d.Bad, d.B = true, nil
		return nil
	}
	v := d.B[:n:n]
	d.B = d.B[n:]
	return v
}

// String reads a string, and copies it.
func (d *Dec) String() string { return string(d.Bytes()) }

// Bool reads a truth value.
func (d *Dec) Bool() bool { return d.Uint() != 0 }

// Count reads the number of elements that follow. Each takes at least one byte,
// so a number that cannot be true is an error, and nothing is allocated for it.
func (d *Dec) Count() int {
	n := d.Uint()
	if n > uint64(len(d.B)) {
		d.Bad, d.B = true, nil
		return 0
	}
	return int(n)
}

// Err returns ErrMalformed if a read failed, or if something is left of the frame.
func (d *Dec) Err() error {
	if d.Bad || len(d.B) != 0 {
		return ErrMalformed
	}
	return nil
}

// Uint appends a number.
func Uint(b []byte, v uint64) []byte { return binary.AppendUvarint(b, v) }

// Bool appends a truth value.
func Bool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// Bytes appends a string or bytes with their length.
func Bytes[T string | []byte](b []byte, v T) []byte {
	b = binary.AppendUvarint(b, uint64(len(v)))
	return append(b, v...)
}

// Ref appends the reference to a session.
func Ref(b []byte, ref command.SessionRef) []byte {
	return Uint(Bytes(Bytes(b, ref.Tenant), ref.ClientID), ref.Epoch)
}

// Ref reads the reference to a session.
func (d *Dec) Ref() command.SessionRef {
	key := command.SessionKey{Tenant: d.String(), ClientID: d.String()}
	return command.SessionRef{SessionKey: key, Epoch: d.Uint()}
}
