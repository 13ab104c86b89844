package soak

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// visitorExpiry is the lifetime in seconds of what a visitor leaves behind.
const visitorExpiry = 120

func (s *soak) startFleet() {
	var all []*client
	for i := range s.devices {
		all = append(all, s.startDevice(i))
	}
	for _, c := range all {
		s.awaitReady(c)
	}
	for i := range s.visitors() {
		s.wg.Go(func() {
			for n := 0; s.ctx.Err() == nil && !s.quiet.Load(); n++ {
				s.visit(fmt.Sprintf("visitor-%d-%d", i, n), n)
			}
		})
	}
}

func (s *soak) startDevice(i int) *client {
	id := strconv.Itoa(i)
	c := newClient("device-"+id, i, "cmd/"+id+"/#", "fleet/cmd")
	c.filters[0].QoS, c.KeepAlive = 2, time.Minute
	c.Will = &mqtt.Will{Topic: "status/" + id, Payload: []byte("offline"), QoS: 1, Retain: true}
	c.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) {
		if n := s.decode(p.Payload).N; string(p.Topic) == "fleet/cmd" {
			s.broadcasts.receive("devices", n+i)
		} else {
			s.commands.receive("devices", n)
		}
	}
	var version int64
	s.keepConnected(c, func(conn *mqttc.Client) {
		s.publish(conn, retained("status/"+id, "online"))
		if version++; s.publish(conn, retained("state/"+id, strconv.FormatInt(version, 10))) {
			s.states[i].Store(version)
		}
		s.sendTelemetry(conn, id)
		if rand.N(2) == 0 { // The other half of the connections end with their will.
			_ = conn.Disconnect(s.ctx, mqtt.Success)
		}
	})
	return c
}

// sendTelemetry returns when the connection has failed or reached its random lifetime.
func (s *soak) sendTelemetry(conn *mqttc.Client, id string) {
	end := time.Now().Add(rand.N(2 * s.period))
	for wait := rand.N(s.interval); s.idle(conn, wait); wait = s.interval {
		if s.quiet.Load() {
			continue
		}
		began := time.Now()
		if s.send(conn, s.telemetry, 1, "telemetry/"+id, 1) {
			s.puback.Add(time.Since(began))
		}
		if began.After(end) {
			return
		}
	}
}

// visit leaves a session, a filter and a retained will under a name that never returns. All of them must expire.
func (s *soak) visit(id string, home int) {
	c := newClient(id, home, "cmd/"+id+"/#", "fleet/cmd")
	c.SessionExpiry = visitorExpiry
	c.Will = &mqtt.Will{Topic: "visitors/" + id, Payload: []byte("gone"), QoS: 1, Retain: true, HasExpiry: true, Expiry: visitorExpiry}
	s.connectOnce(c, func(conn *mqttc.Client) { s.send(conn, s.telemetry, 1, "telemetry/"+id, 1) })
}

// visitors is the number of concurrent visitors. Each is replaced about every two seconds.
func (s *soak) visitors() int { return max(1, s.devices/500) }

// checkExpiry allows about twice as many remains of visitors as there should be.
func (s *soak) checkExpiry() {
	harness.WaitSlowly(s.tb, patience, "the visitors to expire", func(ctx context.Context) error {
		m, err := s.cluster.Metrics(ctx)
		for name, others := range map[string]int{"flotilla_sessions": s.devices, "flotilla_retained_messages": 2 * s.devices} {
			if n := int(m.Sum(name)) - others; err == nil && (n < 0 || n > s.visitors()*visitorExpiry) {
				err = fmt.Errorf("%s is %d more than those of the devices", name, n)
			}
		}
		return err
	})
}

func retained(topic, value string) *mqtt.Publish {
	return &mqtt.Publish{Topic: []byte(topic), Payload: []byte(value), QoS: 1, Retain: true}
}

func (s *soak) acknowledgedStates() []int64 {
	versions := make([]int64, s.devices)
	for i := range versions {
		versions[i] = s.states[i].Load()
	}
	return versions
}

// checkStates reads each retained state once, so that a later publish cannot hide a lost one.
func (s *soak) checkStates(at *harness.Node, versions []int64) {
	seen := make([]bool, s.devices)
	s.awaitRetained(at, "state", func(i int, value string) bool {
		if got, _ := strconv.ParseInt(value, 10, 64); value != "" && !seen[i] {
			if seen[i] = true; got < versions[i] {
				s.tb.Errorf("state/%d is %q, but version %d was acknowledged", i, value, versions[i])
			}
		}
		return seen[i] || versions[i] == 0
	})
}

// awaitRetained waits until the topic PREFIX/DEVICE has a good value for each device.
func (s *soak) awaitRetained(at *harness.Node, prefix string, good func(device int, value string) bool) {
	reader := device.Connect(s.tb, at, "auditor", device.Transient)
	defer func() { _ = reader.Close() }()
	reader.MustSubscribe(s.tb, mqtt.SubscribeFilter{Filter: prefix + "/#", QoS: 1})
	harness.WaitSlowly(s.tb, patience, "the retained messages under "+prefix, func(context.Context) (err error) {
		values := map[string]string{}
		for _, m := range reader.Messages() {
			values[string(m.Topic)] = string(m.Payload)
		}
		for i := range s.devices {
			if topic := prefix + "/" + strconv.Itoa(i); !good(i, values[topic]) {
				err = fmt.Errorf("%s is %q (connection: %s)", topic, values[topic], fmt.Sprint(reader.Err()))
			}
		}
		return err
	})
}
