package session

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// cleanDeviceExpiryS is the session expiry interval of an MQTT-SN client with a clean session. It is not 0,
// because a clean session may sleep too, and needs an inbox for that.
const cleanDeviceExpiryS = 1

// DeviceOptions say how the connection of an MQTT-SN client begins.
type DeviceOptions struct {
	// Wake means that the CONNECT stands for a PINGREQ with a client ID. The client logs in as usual, and is
	// refused unless it finds a sleeping session of its own user. The server then delivers the inbox as it was
	// at that moment, and writes a PINGRESP when all of it is acknowledged. A wake that ends without a
	// DISCONNECT returns the session to sleep.
	Wake bool
	// Silent, with Wake, delivers nothing and writes no PINGRESP. It serves a sleeping client that only
	// changes its sleep duration or disconnects.
	Silent bool
	// ReportsSends means that the caller passes each PUBLISH that it reads to Device.Send or Device.Discard, in
	// order. Otherwise a message counts as sent when the server writes it.
	ReportsSends bool
	// MaxPayload and MaxTopic are the longest payload and topic name that fit into a datagram, in bytes. A shared
	// subscription prefers another member for a QoS 0 message that exceeds one of them.
	MaxPayload, MaxTopic int
	// TopicIDsFromOne makes the first topic ID of a session 1.
	TopicIDsFromOne bool
}

// Device is the part of an MQTT-SN connection that MQTT has no packets for: topic IDs, will updates and sleep.
//
// Its methods are safe for concurrent use, once the caller has read a successful CONNACK. Those that take a
// context wait for a commit, for Config.BackendTimeout at most. A *RefusedError from them is permanent. After
// any other error the outcome is unknown, and the client should repeat its request.
type Device struct {
	opt  DeviceOptions
	conn atomic.Pointer[Conn] // nil until the session is attached
	// ref is constant once conn is set. After an empty wake the Conn has no epoch, but ref does.
	ref command.SessionRef

	wake   wake          // guarded by Conn.mu
	sleep  *sleepRequest // guarded by Conn.mu
	unsent unsent        // guarded by Conn.mu
	ended  bool          // guarded by Conn.mu

	mu       sync.Mutex
	topics   []command.TopicID // guarded by mu
	will     []byte            // guarded by mu: the encoded message, or nil
	updating bool              // guarded by mu: a will update waits for its commit
}

// ServeDevice is Serve for an MQTT-SN client. nc carries the client's packets as MQTT 5. The server chooses the
// session expiry interval, and keeps the stored will if the CONNECT has none.
func (s *Server) ServeDevice(nc net.Conn, meta Meta, opt DeviceOptions) *Device {
	meta.device = &Device{opt: opt}
	s.Serve(nc, meta)
	return meta.device
}

// request turns the request of an MQTT connection into that of a device. d may be nil.
func (d *Device) request(c *Conn, req *ConnectRequest) {
	if d == nil {
		return
	}
	req.Device, req.Wake = true, d.opt.Wake
	req.ExpiryS = max(uint32(c.params.lim.MaxSessionExpiry/time.Second), cleanDeviceExpiryS)
	if req.CleanStart {
		req.ExpiryS = cleanDeviceExpiryS
	}
}

// attached takes over what the shard keeps for the device. It runs before the CONNACK is written.
func (d *Device) attached(c *Conn, at *Attached) {
	d.ref = at.Ref
	if sn := at.Device; sn != nil {
		d.mu.Lock()
		d.topics, d.will = sn.Topics, sn.Will
		d.mu.Unlock()
		c.mu.Lock()
		d.wake = newWake(sn, len(at.Replays) > 0)
		c.mu.Unlock()
	}
	d.conn.Store(c)
}

// carries reports whether a message fits into the client's datagrams, even if its topic needs a REGISTER. d may
// be nil.
func (d *Device) carries(m *command.Message) bool {
	return d == nil || int(m.PayloadSize()) <= d.opt.MaxPayload && len(m.Topic) <= d.opt.MaxTopic
}

// commit calls the backend for the connection's session.
func (d *Device) commit(ctx context.Context, call func(context.Context, Devices) error) error {
	c := d.conn.Load()
	if c == nil || c.life.isClosing() {
		return ErrUnavailable
	}
	ctx, cancel := context.WithTimeout(ctx, c.srv.cfg.BackendTimeout)
	defer cancel()
	defer context.AfterFunc(c.life.ctx, cancel)()
	err := call(ctx, c.srv.be.Devices)
	if errors.Is(err, ErrStale) {
		c.life.close(causeOfError(err, "session was taken over by a newer connection"))
	}
	return err
}

// Heard restarts the keep-alive timer, for a packet of the client that has no counterpart in MQTT.
func (d *Device) Heard() {
	if c := d.conn.Load(); c != nil {
		c.keepAlive.Touch(c.srv.now())
	}
}

// DeviceDrop says why a message does not reach an MQTT-SN client.
type DeviceDrop string

// The reasons, which are labels of messages_dropped_total.
const (
	DeviceTooLarge  DeviceDrop = "too_large"       // the message fits no datagram
	DeviceRefused   DeviceDrop = "device_rejected" // the client has rejected the message or its topic
	DeviceNoTopicID DeviceDrop = "no_topic_id"     // the session has no room for another topic ID
)

func (why DeviceDrop) reason() dropReason {
	switch why {
	case DeviceTooLarge:
		return dropTooLarge
	case DeviceNoTopicID:
		return dropNoTopicID
	}
	return dropDeviceRejected
}

// Dropped counts and records a message that counts as sent, and that the client has not accepted. The caller
// acknowledges it with a failure code, unless it has QoS 0.
func (d *Device) Dropped(why DeviceDrop) {
	if c := d.conn.Load(); c != nil {
		c.report.droppedByDevice(why)
	}
}

// SetWillTopic changes the topic, QoS and retain flag of the will, and keeps its payload. The new will is
// checked like that of a CONNECT. An empty topic deletes the will.
func (d *Device) SetWillTopic(ctx context.Context, topic string, qos byte, retain bool) error {
	return d.updateWill(ctx, func(w *mqtt.Will) error {
		w.Topic, w.QoS, w.Retain = topic, qos, retain
		return nil
	})
}

// SetWillMessage changes the payload of the will. It is refused if the session has no will.
func (d *Device) SetWillMessage(ctx context.Context, payload []byte) error {
	return d.updateWill(ctx, func(w *mqtt.Will) error {
		if w.Topic == "" {
			return ErrRefused(mqtt.TopicNameInvalid, "the session has no will topic")
		}
		w.Payload = payload
		return nil
	})
}

// updateWill commits a change of the will. Each update builds on the last, so they cannot overlap.
func (d *Device) updateWill(ctx context.Context, change func(*mqtt.Will) error) error {
	c := d.conn.Load()
	d.mu.Lock()
	message, busy := d.will, d.updating || c == nil
	d.updating = d.updating || !busy
	d.mu.Unlock()
	if busy {
		return ErrUnavailable
	}
	message, err := c.changedWill(message, change)
	if err == nil {
		err = d.commit(ctx, func(ctx context.Context, be Devices) error { return be.SetWill(ctx, d.ref, message) })
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.updating = false; err == nil {
		d.will = message
	}
	return err
}

// changedWill applies a change to an encoded will, and checks the result. nil stands for no will.
func (c *Conn) changedWill(message []byte, change func(*mqtt.Will) error) ([]byte, error) {
	var w mqtt.Will
	if len(message) > 0 {
		m, err := command.DecodeMessage(message)
		if err != nil {
			return nil, err
		}
		w = mqtt.Will{Topic: string(m.Topic), Payload: m.Payload, QoS: m.QoS, Retain: m.Retain}
	}
	if err := change(&w); err != nil || w.Topic == "" {
		return nil, err
	}
	if err := checkTopicName(c.params.lim, w.Topic); err != nil {
		return nil, err
	}
	if err := c.checkWill(&w); err != nil {
		return nil, err
	}
	return c.params.will(&w).Message, nil
}
