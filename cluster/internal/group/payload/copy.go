package payload

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// source identifies a payload in a shard. A restore may use an id again, so the size and the hash are part of it.
type source struct {
	shard uint32
	body  command.Body
}

// AttachQueued is like Attach, but follows the session if a split moves it.
func (pc *Carrier) AttachQueued(key command.SessionKey, d *session.Delivery) error {
	return pc.attach(pc.contentAt(router.Slot(key.Tenant, key.ClientID), &d.Msg), d)
}

// attach makes the payload of an inbox entry readable. The inbox keeps a payload until the client
// acknowledges it. QoS 0 has no acknowledgement, so such a payload is copied to this node. Without space for
// the copy the payload is lost, and the connection drops the message.
func (pc *Carrier) attach(c *shardContent, d *session.Delivery) error {
	if d.Msg.Body.Size == 0 {
		return nil
	}
	d.Msg.Content = c
	if d.QoS > 0 {
		return nil
	}
	f, err := pc.spool.copyOf(source{c.shard, d.Msg.Body}, &d.Msg)
	d.Msg.Content = f
	return err
}

// Keep copies a payload that Content reads to this node's disk, because the shard may drop it before it is
// sent. All readers of a payload share one copy. Without space for the copy they read from the shard.
func (pc *Carrier) Keep(m *command.Message) error {
	stored, ok := m.Content.(*shardContent)
	if !ok {
		return nil // it is on this node already
	}
	f, err := pc.spool.copyOf(source{stored.shard, m.Body}, m)
	if err == nil {
		m.Content = &keptContent{copy: f, stored: stored}
	}
	return err
}

// keptContent reads a payload from its copy, and from its shard if the copy is lost.
type keptContent struct {
	copy   *file
	stored command.Content
}

// ReadAt implements command.Content.
func (c *keptContent) ReadAt(p []byte, off int64) (int, error) {
	if n, err := c.copy.ReadAt(p, off); !c.copy.Lost() {
		return n, err
	}
	return c.stored.ReadAt(p, off)
}

// copyOf returns the copy of a payload. The first caller makes it, and others wait for that. The copy is lost if
// there is no space for it. An error means that the shard could not be read.
func (s *spool) copyOf(src source, m *command.Message) (*file, error) {
	s.mu.Lock()
	var f *file
	previous := s.copies[src]
	if previous != nil {
		f = previous.handle.Value()
	}
	if f != nil {
		s.mu.Unlock()
		<-f.copied
		f.touch()
		return f, f.failure
	}
	f = s.createLocked()
	f.source, f.copied = src, make(chan struct{})
	s.copies[src] = f.record
	s.mu.Unlock()

	defer close(f.copied)
	if previous != nil { // it has lost its last reader, and would stay beside the new copy until the next sweep
		s.remove(previous)
	}
	if !s.reserve(f.record, int64(m.Body.Size), 0) {
		s.remove(f.record)
		return f, nil
	}
	err := eachPart(m, func(_ uint32, data []byte) error {
		if f.store(data); f.Lost() { // the reader of the shard rests between parts, so store need not
			return errLost
		}
		return nil
	})
	if err != nil && !f.Lost() {
		f.failure = err
		s.remove(f.record)
	}
	return f, f.failure
}
