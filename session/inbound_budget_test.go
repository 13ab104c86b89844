package session_test

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// largeFleet gives the topic "fleet" so many subscribers that four publishes exhaust a work budget.
func largeFleet(f *sessiontest.Faults) { f.Crowds = map[string]uint64{"fleet": 16 << 10} }

// openBudgeted connects a client to a cluster that has a large fleet, and holds back all outcomes.
func (r *rig) openBudgeted() *sessiontest.Client {
	n := r.nodes[0]
	n.Server = session.NewServer(session.DefaultConfig(), n.Backend(), nil, r.reg)
	r.cl.Set(largeFleet)
	c := n.DialPipe(mqtt.V311, 4<<20)
	c.Connect(r.T, &mqtt.Connect{ClientID: "burst", KeepAlive: 60})
	r.cl.Set(func(f *sessiontest.Faults) { f.Hold = true })
	return c
}

// burst sends n copies of a publish, and returns the number of publishes that the backend then holds.
func (r *rig) burst(c *sessiontest.Client, p mqtt.Publish, n uint16) int {
	for i := range n {
		if p.QoS > 0 {
			p.PacketID = i + 1
		}
		c.MustSend(r.T, &p)
	}
	settle()
	return len(r.cl.Held())
}

// commitAfter completes the held publishes after a delay, and returns the number that follow them.
func (r *rig) commitAfter(delay time.Duration) int {
	time.Sleep(delay)
	for range r.cl.Held() {
		r.cl.Release(0)
	}
	settle()
	return len(r.cl.Held())
}

func TestWorkBudgetLimitsPublishesInFlight(t *testing.T) {
	large := strings.Repeat("x", 64<<10)
	for name, tc := range map[string]struct {
		publish *mqtt.Publish
		want    int
	}{
		"ordinary":       {pub("t", "x", 1, 0), 40},
		"large":          {pub("t", large, 1, 0), 16},
		"retained QoS 0": {&mqtt.Publish{Topic: []byte("t"), Payload: []byte(large), Retain: true}, 40},
		"fan-out QoS 0":  {pub("fleet", "x", 0, 0), 4},
		"fan-out QoS 1":  {pub("fleet", "x", 1, 0), 4},
		"fan-out QoS 2":  {pub("fleet", "x", 2, 0), 4},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(r *rig) {
				held := r.burst(r.openBudgeted(), *tc.publish, 40)
				for left := 40; left > 0; left, held = left-held, r.commitAfter(0) {
					if want := min(left, tc.want); held != want {
						r.Fatalf("%d publishes are in flight, want %d", held, want)
					}
				}
			})
		})
	}
}

func TestWorkBudgetDelaysNeitherPingsNorOtherClients(t *testing.T) {
	run(t, func(r *rig) {
		c := r.openBudgeted()
		r.burst(c, *pub("fleet", "x", 1, 0), 40)
		if held := r.burst(r.open(mqtt.V5, "other"), *pub("fleet", "x", 1, 0), 1); held != 5 {
			t.Errorf("%d publishes are in flight, want 4 of the burst and 1 of the other client", held)
		}
		c.MustSend(t, &mqtt.Pingreq{})
		expect[*mqtt.Pingresp](r, c)
	})
}

func TestWorkBudgetFollowsLatency(t *testing.T) {
	run(t, func(r *rig) {
		c, p := r.openBudgeted(), *pub("fleet", "x", 1, 0)
		r.burst(c, p, 600)
		for _, phase := range []struct {
			latency time.Duration
			want    int
		}{{40 * time.Millisecond, 32}, {100 * time.Millisecond, 4}, {40 * time.Millisecond, 32}} {
			held := 0
			for range 8 {
				held = r.commitAfter(phase.latency)
			}
			if held != phase.want {
				t.Errorf("%d publishes are in flight at a latency of %v, want %d", held, phase.latency, phase.want)
			}
		}
		for len(r.cl.Held()) > 0 {
			r.commitAfter(40 * time.Millisecond)
		}
		if held := r.burst(c, p, 40); held != 4 {
			t.Errorf("the next burst begins with %d publishes, want 4", held)
		}
	})
}

func TestReconnectWaitsForAQoS0Burst(t *testing.T) {
	run(t, func(r *rig) {
		old, next := r.openBudgeted(), r.dial(mqtt.V311)
		published := r.burst(old, *pub("fleet", "x", 0, 0), 40)
		old.MustSend(r.T, &mqtt.Disconnect{})
		next.MustSend(r.T, &mqtt.Connect{Version: mqtt.V311, ClientID: "burst"})
		for range 10 {
			published += r.commitAfter(300 * time.Millisecond)
		}
		if published != 40 {
			r.Errorf("%d of 40 messages were published", published)
		}
		expect[*mqtt.Connack](r, next)
	})
}

func TestStuckBurstCannotPreventItsTakeover(t *testing.T) {
	for qos, limit := range []time.Duration{6 * time.Second, time.Second} {
		run(t, func(r *rig) {
			r.burst(r.openBudgeted(), *pub("fleet", "x", byte(qos), 0), 40)
			next := r.dial(mqtt.V311)
			next.MustSend(r.T, &mqtt.Connect{Version: mqtt.V311, ClientID: "burst"})
			if _, err := next.RecvWithin(limit); err != nil {
				r.Errorf("QoS %d: no CONNACK within %v: %v", qos, limit, err)
			}
		})
	}
}

func TestTakeoverCountsTheRestOfAQoS0Burst(t *testing.T) {
	for _, yield := range []bool{false, true} {
		for qos, want := range []float64{36, 0} {
			run(t, func(r *rig) {
				reg := prometheus.NewRegistry()
				r.reg = reg
				r.burst(r.openBudgeted(), *pub("fleet", "x", byte(qos), 0), 40)
				if server, key := r.nodes[0].Server, (command.SessionKey{ClientID: "burst"}); yield {
					info, _ := server.Client(key)
					server.Yield(command.SessionRef{SessionKey: key, Epoch: info.Epoch}, false)
				} else {
					r.dial(mqtt.V311).MustSend(r.T, &mqtt.Connect{Version: mqtt.V311, ClientID: "burst"})
				}
				time.Sleep(10 * time.Second)
				if got := labelled(r.T, reg, "flotilla_messages_dropped_total")["taken_over"]; got != want {
					r.Errorf("QoS %d, yield %v: %v messages count as dropped, want %v", qos, yield, got, want)
				}
			})
		}
	}
}

func TestKickCountsTheRestOfAQoS0Burst(t *testing.T) {
	for qos, want := range []float64{36, 0} {
		run(t, func(r *rig) {
			reg := prometheus.NewRegistry()
			r.reg = reg
			r.burst(r.openBudgeted(), *pub("fleet", "x", byte(qos), 0), 40)
			server, key := r.nodes[0].Server, command.SessionKey{ClientID: "burst"}
			info, _ := server.Client(key)
			server.Kick(key, info.Epoch, mqtt.AdministrativeAction)
			time.Sleep(10 * time.Second)
			if got := labelled(r.T, reg, "flotilla_messages_dropped_total")["disconnected"]; got != want {
				r.Errorf("QoS %d: %v messages count as dropped, want %v", qos, got, want)
			}
		})
	}
}
