package payload

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Payloads that are too large for a command travel apart from their messages: to the shards that store them
// as commands of their own (raftfsm/state/body.go), to nodes with connected subscribers as questions, and
// from a shard to a subscriber when it is their turn in the socket. A message names what was brought for it.

const (
	// payloadWait is how long a reader waits for a part while its shard has no leader.
	payloadWait = 20 * time.Second
	// payloadRate is the least that is expected of the way of a payload, in bytes a second.
	payloadRate = 1 << 20
)

// TravelTime is how long the payload of a message may be on its way before its publisher is told that
// nobody knows.
func TravelTime(m *command.Message) time.Duration {
	return time.Duration(m.Body.Size) * time.Second / payloadRate
}

// inParts says that all nodes know payloads in parts.
func (pc *Carrier) inParts() bool { return pc.groups.View().FeatureLevel >= local.FeatureParts }

// Divide returns a message as it travels here: its payload apart from it if that is large, and if all nodes
// know that.
func (pc *Carrier) Divide(m *command.Message) (*command.Message, error) {
	switch parts := pc.inParts(); {
	case m.Body.Size == 0 && (!parts || len(m.Payload) < command.LargePayload), m.Body.Size != 0 && parts:
		return m, nil
	case parts:
		d := *m
		d.Body, d.Content, d.Payload = command.Body{Size: uint64(len(m.Payload))}, payloadBytes(m.Payload), nil
		return &d, nil
	}
	if m.Body.Size > session.MaxWhole {
		return nil, session.ErrTooLarge
	}
	d := *m
	d.Payload = make([]byte, m.Body.Size)
	if err := ReadFull(m.Content, d.Payload, 0); err != nil {
		return nil, err
	}
	d.Body, d.Content = command.Body{}, nil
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

// ReadFull fills p.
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

// eachPart reads a payload part by part. data is valid during the call.
func eachPart(m *command.Message, send func(index uint32, data []byte) error) error {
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
