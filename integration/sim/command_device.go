package sim

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// recipient is the unreliable device of a backend. The history has only the messages that it receives.
type recipient struct {
	*operator
	// filter is the subscription of a device that gets keyed messages instead of commands. It keeps its session.
	filter string
	// got has the IDs that have arrived.
	got sync.Map
}

// habit is how a device treats the messages of one connection.
type habit int

const (
	confirms habit = iota
	refuses        // with a reason code, in MQTT 5
	withholdsAck
	hangsUp     // before the PUBACK
	losesUplink // so the broker sees a silent connection, and may get its PUBACKs late
	habits
)

// run connects and sleeps in turns. Once stop is closed, it stays connected and acknowledges everything until leave is
// closed. It calls ready when the device has a session.
func (d *recipient) run(ready func(), stop, leave <-chan struct{}) {
	if d.conn > 0 { // the backend acts first after a restore
		d.pause(stop, time.Second, 2*time.Second)
	}
	for subscribed := d.filter == ""; !isClosed(leave); d.pause(leave, 50*time.Millisecond, 300*time.Millisecond) {
		h := habit(d.rng.IntN(int(habits)))
		if isClosed(stop) {
			h = confirms
		}
		mc, err := d.login(d.options(h))
		if err != nil {
			continue
		}
		if !subscribed {
			ctx, cancel := context.WithTimeout(context.Background(), askLimit)
			codes, err := mc.Subscribe(ctx, mqtt.SubscribeFilter{Filter: d.filter, QoS: 1})
			subscribed = err == nil && !codes[0].Failed()
			cancel()
		}
		if subscribed {
			ready()
			d.stay(mc, h, stop, leave)
		}
		if _ = mc.Close(); d.rng.IntN(2) == 0 { // it never fails
			d.pause(stop, 0, 5*time.Second)
		}
	}
}

// stay returns when the connection should end.
func (d *recipient) stay(mc *mqttc.Client, h habit, stop, leave <-chan struct{}) {
	if h == losesUplink {
		for _, m := range d.w.nodes {
			d.w.Hub.Cut("host-"+d.name, m.id)
			defer d.w.Hub.Heal("host-"+d.name, m.id)
		}
	}
	d.pause(either(mc.Done(), stop), 500*time.Millisecond, 4*time.Second)
	if h == confirms && isClosed(stop) {
		<-either(mc.Done(), leave)
	}
}

// options describes the next connection.
func (d *recipient) options(h habit) mqttc.Options {
	d.conn++
	conn, dialed := d.conn, d.w.hist.now()
	opt := mqttc.Options{
		ClientID: d.name, Version: d.version, KeepAlive: keepAlive, ManualAck: true, ReceiveMaximum: uint16(1 + d.rng.IntN(3)),
		Clean:       d.transient || d.filter == "" && d.rng.IntN(8) == 0,
		EditConnect: func(p *mqtt.Connect) { p.MaximumPacketSize = d.maxPacket },
	}
	if !d.transient {
		opt.SessionExpiry = checker.Never
	}
	opt.OnMessage = func(mc *mqttc.Client, p *mqtt.Publish) {
		id, acks, code := strings.TrimSpace(string(p.Payload)), h != withholdsAck && h != hangsUp, mqtt.Success
		if h == refuses && d.version == mqtt.V5 {
			code = mqtt.UnspecifiedError
		}
		d.got.Store(id, true)
		d.w.rec.Add(checker.Event{
			Kind: checker.Received, T: d.w.hist.now(), Client: d.name, Conn: conn, PacketID: p.PacketID, Dup: p.Dup, Code: byte(code),
			Command: &checker.CommandFields{ID: id, DialedAt: dialed, Acked: acks},
		})
		if acks {
			_ = mc.Ack(p.QoS, p.PacketID, code) // the message comes again after a lost connection
		} else if h == hangsUp {
			mc.Abort()
		}
	}
	return opt
}
