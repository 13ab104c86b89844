package reconnect

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

type device struct {
	group   *group
	number  int
	id      string
	topic   []byte
	session *mqttc.Session
	arrived chan struct{} // signals a change of commands or configured
	stored  bool          // a CONNACK has confirmed a persistent session; only run uses it

	commands    atomic.Uint64 // one bit for each queued command received
	configured  atomic.Bool
	silentSince atomic.Int64 // the first telemetry tick after the last packet from the broker, or 0

	mu     sync.Mutex
	client *mqttc.Client // nil unless the device is ready
	window int
	seq    uint32
	sent   map[uint32]time.Duration // telemetry in flight that was first sent on this connection
}

func deviceFilters(id string) []string { return []string{"cmd/" + id + "/#", "fleet/cmd"} }

// run keeps the device connected until ctx is cancelled.
func (d *device) run(ctx context.Context) {
	g := d.group
	if g.Rate > 0 && !sleep(ctx, time.Duration(float64(d.number)/float64(g.Rate)*float64(time.Second))) {
		return
	}
	for broker := d.number % len(g.URLs); ; broker = g.otherBroker(broker) {
		g.record(func(s *sample) { s.Attempts++ })
		if err := d.attempt(ctx, broker); err != nil {
			text := reason(err)
			g.record(func(s *sample) { s.Failures = append(s.Failures, text) })
		}
		if !sleep(ctx, g.RetryMin+rand.N(g.RetryMax-g.RetryMin+1)) {
			return
		}
	}
}

// attempt runs one connection until it closes. It returns an error if the device did not become ready.
func (d *device) attempt(ctx context.Context, broker int) error {
	g := d.group
	if g.Clean {
		d.session.Clear()
	}
	d.configured.Store(false)
	c, err := g.dial(ctx, d.options(broker))
	if err != nil {
		return err
	}
	if d.stored && !c.SessionPresent() {
		g.record(func(s *sample) { s.SessionsLost++ })
	}
	d.stored = !g.Clean && g.Version != mqtt.V31 // MQTT 3.1 has no Session Present flag.
	if c, err = g.resume(ctx, c, deviceFilters(d.id)); err != nil {
		return err
	}
	defer c.Close()
	if err := g.publish(ctx, c, "status/"+d.id, online, true); err != nil {
		return err
	}
	if err := d.awaitMessages(ctx, c); err != nil {
		return fmt.Errorf("configuration and commands: %w", err)
	}
	g.recordChange(change{Device: d.number, Broker: broker, Ready: true})
	d.setClient(c)
	defer d.setClient(nil)
	select {
	case <-c.Done():
		g.recordChange(change{Device: d.number, Broker: broker, Reason: reason(c.Err())})
	case <-ctx.Done():
		disconnect(ctx, c)
	}
	return nil
}

func (d *device) options(broker int) mqttc.Options {
	g := d.group
	opt := g.options(d.id, d.number, broker)
	if !g.Clean {
		opt.Clean, opt.SessionExpiry = false, sessionExpiry
	}
	opt.Session, opt.Window = d.session, g.Window+1
	opt.Will = &mqtt.Will{Topic: "status/" + d.id, Payload: []byte("offline"), QoS: 1, Retain: true}
	opt.OnMessage = d.onMessage
	opt.OnAck = func(_ *mqttc.Client, a mqttc.Ack) { d.onAck(a, broker) }
	opt.OnPacket = func(*mqttc.Client, mqtt.Packet) bool {
		d.silentSince.Store(0)
		return false
	}
	return opt
}

func (d *device) setClient(c *mqttc.Client) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.client, d.window = c, d.group.Window
	if c != nil && c.Connack().ReceiveMaximum > 0 {
		d.window = min(d.window, int(c.Connack().ReceiveMaximum))
	}
	d.group.inFlight.Add(-int64(len(d.sent)))
	clear(d.sent)
}

func (d *device) onMessage(_ *mqttc.Client, p *mqtt.Publish) {
	if bytes.HasSuffix(p.Topic, []byte("/config")) {
		d.configured.Store(true)
	} else if n, err := strconv.ParseUint(string(p.Payload), 10, 8); err == nil && bytes.HasSuffix(p.Topic, []byte("/run")) {
		d.commands.Or(1 << n)
	}
	select {
	case d.arrived <- struct{}{}:
	default: // A signal is already pending.
	}
}

func (d *device) awaitMessages(ctx context.Context, c *mqttc.Client) error {
	g := d.group
	for (g.RetainedConfig && !d.configured.Load()) || bits.OnesCount64(d.commands.Load()) < g.Commands {
		select {
		case <-d.arrived:
		case <-c.Done():
			return c.Err()
		case <-time.After(g.GiveUp):
			return context.DeadlineExceeded
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// tick sends one telemetry message if the device is ready and its window is not full. The caller passes a
// cancelled context, so that a full write buffer cannot delay the other devices.
func (d *device) tick(cancelled context.Context, payload []byte) {
	now := d.group.now()
	d.mu.Lock()
	c := d.client
	send := c != nil && len(d.sent) < d.window
	if send {
		d.seq++
		d.sent[d.seq] = now
		d.group.inFlight.Add(1)
	}
	seq := d.seq
	d.mu.Unlock()
	if c != nil {
		d.checkSilence(c, now)
	}
	if !send {
		return
	}
	binary.BigEndian.PutUint32(payload, uint32(d.number))
	binary.BigEndian.PutUint32(payload[4:], seq)
	if _, err := c.Send(cancelled, &mqtt.Publish{Topic: d.topic, Payload: payload, QoS: 1}, uint64(seq)); err != nil {
		d.takeSent(seq)
	}
}

// checkSilence closes the connection after two keep-alive periods without any packet. mqttc pings only when it
// has nothing to send, so a device that keeps publishing would not notice a frozen broker otherwise.
func (d *device) checkSilence(c *mqttc.Client, now time.Duration) {
	since := time.Duration(d.silentSince.Load())
	if since == 0 {
		d.silentSince.Store(int64(now))
	} else if limit := 2 * d.group.KeepAlive; limit > 0 && now-since > limit {
		c.Abort()
	}
}

func (d *device) takeSent(seq uint32) (time.Duration, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	at, ok := d.sent[seq]
	if ok {
		delete(d.sent, seq)
		d.group.inFlight.Add(-1)
	}
	return at, ok
}

func (d *device) onAck(a mqttc.Ack, broker int) {
	if a.Token == 0 {
		return // the status message of an earlier attempt
	}
	seq, now := uint32(a.Token), d.group.now()
	sent, ok := d.takeSent(seq)
	d.group.record(func(s *sample) {
		if failed(a.Code) {
			s.Rejected++
			return
		}
		s.Acks = append(s.Acks, ack{Sent: sent, At: now, Device: uint32(d.number), Seq: seq, Broker: uint16(broker), Resent: !ok})
	})
}

// reason describes an error without socket addresses, so that equal causes are counted together.
func reason(err error) string {
	if errors.Is(err, mqttc.ErrClosed) {
		return "no packet for two keep-alive periods"
	}
	text, _, _ := strings.Cut(err.Error(), "\n")
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return strings.Replace(text, op.Error(), op.Err.Error(), 1)
	}
	return text
}
