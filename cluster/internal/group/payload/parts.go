package payload

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// A payload that is too large for a command travels in parts, apart from its message. A shard gets the parts
// as commands (raftfsm/state/payload_parts.go). A node with connected subscribers gets them by RPC. The
// message follows and names the upload. A subscriber's connection reads each part from the shard when the
// socket is ready for it.

const (
	// payloadWait is how long a reader waits for a part while its shard has no leader.
	payloadWait = 20 * time.Second
	// payloadRate is the lowest expected speed of a payload, in bytes a second.
	payloadRate = 1 << 20
)

// TravelTime returns the extra time that a large payload gets before the outcome of its publish counts as
// unknown.
func TravelTime(m *command.Message) time.Duration {
	return time.Duration(m.Body.Size) * time.Second / payloadRate
}

// Divide returns a message in the form in which it travels: a large payload is set apart. A payload that the spool
// has discarded is refused with session.ErrNoSpace, which is the only error.
func (pc *Carrier) Divide(m *command.Message) (*command.Message, error) {
	switch {
	case m.Body.Size != 0 && discarded(m):
		return nil, session.ErrNoSpace
	case m.Body.Size != 0 || len(m.Payload) < command.LargePayload:
		return m, nil
	}
	d := *m
	d.Body, d.Content, d.Payload = command.Body{Size: uint64(len(m.Payload))}, payloadBytes(m.Payload), nil
	return &d, nil
}

// payloadBytes is a payload in memory.
type payloadBytes []byte

// ReadAt implements command.Content.
func (b payloadBytes) ReadAt(p []byte, off int64) (int, error) {
	if off >= int64(len(b)) {
		return 0, io.EOF
	}
	n := copy(p, b[off:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// ReadFull fills p from c, beginning at off. A short read is an error.
func ReadFull(c command.Content, p []byte, off int64) error {
	n, err := c.ReadAt(p, off)
	if n == len(p) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("read a payload: %w", err)
}

// eachPart reads a payload part by part. data is valid during the call. The spool does not evict the payload
// meanwhile, because it waits for the cluster and not for a client.
func eachPart(m *command.Message, send func(index uint32, data []byte) error) error {
	if f, ok := m.Content.(*file); ok {
		f.sending.Add(1)
		defer f.sending.Add(-1)
		defer f.touch()
	}
	buf := make([]byte, min(command.PartSize, m.Body.Size))
	for off := uint64(0); off < m.Body.Size; off += command.PartSize {
		data := buf[:min(command.PartSize, m.Body.Size-off)]
		if err := ReadFull(m.Content, data, int64(off)); err != nil {
			return err
		}
		if err := send(uint32(off/command.PartSize), data); err != nil {
			return err
		}
	}
	return nil
}
