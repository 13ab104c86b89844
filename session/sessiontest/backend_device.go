package sessiontest

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// device is the MQTT-SN state of a session.
type device struct {
	topics []command.TopicID
	lastID uint16
	will   []byte // kept between connections
	sleepS uint32 // not 0 while the session is asleep or awake
}

func (d *device) result() *command.SNResult {
	return &command.SNResult{Topics: slices.Clone(d.topics), Will: d.will, SleepS: d.sleepS}
}

// armedWill returns the kept will as that of a connection, or nil.
func (d *device) armedWill() *command.Will {
	if len(d.will) == 0 {
		return nil
	}
	return &command.Will{Message: d.will}
}

// connectDevice completes a CONNECT, and returns Attached.Device.
func (s *state) connectDevice(req *session.ConnectRequest) *command.SNResult {
	if !req.Device {
		s.device = nil
		return nil
	}
	if s.device == nil {
		s.device = new(device)
	}
	d := s.device
	if req.Will != nil {
		d.will = req.Will.Message
	}
	d.sleepS, s.will = 0, d.armedWill()
	for i := range d.topics {
		d.topics[i].Known = false
	}
	return d.result()
}

// sleeps reports whether the session is asleep or awake.
func (s *state) sleeps() bool { return s.device != nil && s.device.sleepS != 0 }

// wake is Connect for a sleeping client.
func (n *Node) wake(req *session.ConnectRequest) (session.Attached, error) {
	cl := n.cl
	cl.mu.Lock()
	s := cl.sessions[req.Key]
	if s == nil || !s.sleeps() || s.user != req.Username {
		cl.mu.Unlock()
		return session.Attached{}, session.ErrRefused(mqtt.ImplementationSpecificError, "the client ID has no sleeping session")
	}
	prev, prevEpoch := s.owner, s.epoch
	if prev != nil {
		s.sentTo = min(s.next-1, s.sendLimit())
	}
	s.stopTimers()
	cl.epoch++
	s.epoch, s.owner, s.dupTo, s.receiveMax = cl.epoch, n, s.sentTo, req.ReceiveMax
	s.opened = req.Arrival.Opened
	at := s.attached()
	at.Present, at.Durable, at.ExpiryS, at.Device = true, true, s.expiryS, s.device.result()
	at.Device.InboxEnd = s.next - 1
	if at.Device.Asleep = len(s.inbox) == 0 && len(s.replays) == 0; at.Device.Asleep {
		cl.beginSleep(s)
	} else {
		at.Gate = n.newGate(at.Ref, req)
	}
	cl.mu.Unlock()
	if prev != nil {
		prev.Server.Kick(req.Key, prevEpoch, mqtt.SessionTakenOver)
	}
	return at, nil
}

// beginSleep starts a sleep period. A client that oversleeps it by half is lost.
func (cl *Cluster) beginSleep(s *state) {
	s.stopTimers()
	s.owner = nil
	if cl.closed {
		return
	}
	lost := time.Duration(s.device.sleepS) * time.Second * 3 / 2
	s.willTimer = time.AfterFunc(lost, func() { cl.later(s, false) })
	if s.expiryS != command.NeverExpires {
		s.endTimer = time.AfterFunc(max(lost, time.Duration(s.expiryS)*time.Second), func() { cl.later(s, true) })
	}
}

// staysAsleep handles the Disconnect of a session that is asleep or awake, and reports whether that was all.
func (cl *Cluster) staysAsleep(n *Node, s *state, info *session.DisconnectInfo) bool {
	switch {
	case !s.sleeps():
		return false
	case info.EndSleep:
		s.stopTimers()
		s.device.sleepS, s.will, s.owner = 0, nil, n
		return false
	case s.owner != nil:
		s.sentTo = max(s.sentTo, info.SentTo)
		s.storeHorizon(info.Queued)
		cl.beginSleep(s)
	}
	return true
}

// changeDevice applies a change to the MQTT-SN state of a session. While completions are held, it waits first.
func (n *Node) changeDevice(ctx context.Context, what string, ref command.SessionRef, change func(*state) error) error {
	if err := n.ready(ctx); err != nil {
		return err
	}
	done := make(chan error, 1)
	n.cl.finish(what, 0, func() { done <- n.cl.withDevice(ref, change) })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return session.ErrUnavailable
	}
}

func (cl *Cluster) withDevice(ref command.SessionRef, change func(*state) error) error {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	s := cl.current(ref)
	switch {
	case cl.faults.Unavailable:
		return session.ErrUnavailable
	case s == nil || s.device == nil:
		return session.ErrStale
	}
	return change(s)
}

// RegisterTopic implements session.Devices.
func (n *Node) RegisterTopic(ctx context.Context, ref command.SessionRef, req session.TopicRequest) (uint16, []uint16, error) {
	var id uint16
	var forgotten []uint16
	err := n.changeDevice(ctx, "register", ref, func(s *state) error {
		d := s.device
		i := slices.IndexFunc(d.topics, func(t command.TopicID) bool { return t.Name == req.Topic })
		if i < 0 && len(d.topics) >= command.MaxTopicIDs {
			oldest := slices.IndexFunc(d.topics, func(t command.TopicID) bool { return t.ByBroker })
			if oldest < 0 {
				return session.ErrRefused(mqtt.QuotaExceeded, "the session has no room for another topic ID")
			}
			forgotten = []uint16{d.topics[oldest].ID}
			d.topics = slices.Delete(d.topics, oldest, oldest+1)
		}
		if i < 0 {
			d.lastID++
			i, d.topics = len(d.topics), append(d.topics, command.TopicID{ID: d.lastID, Name: req.Topic, ByBroker: true})
		}
		if !req.ByBroker {
			d.topics[i].Known, d.topics[i].ByBroker = true, false
		}
		id = d.topics[i].ID
		return nil
	})
	if err != nil {
		return 0, nil, err
	}
	return id, forgotten, nil
}

// MarkTopic implements session.Devices.
func (n *Node) MarkTopic(ctx context.Context, ref command.SessionRef, id uint16, known bool) error {
	return n.changeDevice(ctx, "mark", ref, func(s *state) error {
		if i := slices.IndexFunc(s.device.topics, func(t command.TopicID) bool { return t.ID == id }); i >= 0 {
			s.device.topics[i].Known = known
		}
		return nil
	})
}

// SetWill implements session.Devices.
func (n *Node) SetWill(ctx context.Context, ref command.SessionRef, message []byte) error {
	message = bytes.Clone(message)
	return n.changeDevice(ctx, "will", ref, func(s *state) error {
		s.device.will = message
		s.will = s.device.armedWill()
		return nil
	})
}

// Sleep implements session.Devices. While completions are held, its effect is, too.
func (n *Node) Sleep(ref command.SessionRef, info session.DisconnectInfo, done func(error)) {
	check(info.SleepS != 0, "a sleep of 0 s")
	n.cl.finish("sleep", 0, func() {
		done(n.cl.withDevice(ref, func(s *state) error {
			if s.owner == nil && !s.sleeps() {
				return session.ErrStale
			}
			s.device.sleepS, s.sentTo = info.SleepS, max(s.sentTo, info.SentTo)
			s.storeHorizon(info.Queued)
			n.cl.beginSleep(s)
			return nil
		}))
	})
}
