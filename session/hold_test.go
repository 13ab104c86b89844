package session_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// lacking runs a test on a node that can serve nobody until ready is set.
func lacking(t *testing.T, body func(r *rig, ready *atomic.Bool)) {
	var ready atomic.Bool
	runCfg(t, func(c *session.Config) {
		c.Lack = func() error {
			if ready.Load() {
				return nil
			}
			return session.ErrUnavailable
		}
	}, func(r *rig) {
		ready.Store(false)
		body(r, &ready)
	})
}

// A CONNECT goes on by itself when the lack ends, with all that came behind it.
func TestHeldConnectGoesOn(t *testing.T) {
	versions(t, func(t *testing.T, v mqtt.Version) {
		lacking(t, func(r *rig, ready *atomic.Bool) {
			c := r.dial(v)
			c.MustSend(t, &mqtt.Connect{Version: v, ClientID: "c", CleanStart: true})
			settle()
			c.MustSend(t, &mqtt.Pingreq{}, pub("t", "early", 1, 7))
			c.ExpectNothing(t, 4*time.Second)
			ready.Store(true)
			if ack := expect[*mqtt.Connack](r, c); ack.Code != mqtt.Success {
				t.Errorf("CONNACK %s", ack.Code)
			}
			expect[*mqtt.Pingresp](r, c)
			if a := expect[*mqtt.Puback](r, c); a.PacketID != 7 {
				t.Errorf("%+v", a)
			}
		})
	})
}

// When the lack lasts, the connection closes without a word: a CONNACK that refuses ends some clients for
// ever.
func TestHeldConnectCloses(t *testing.T) {
	versions(t, func(t *testing.T, v mqtt.Version) {
		lacking(t, func(r *rig, _ *atomic.Bool) {
			c := r.dial(v)
			start := time.Now()
			c.MustSend(t, &mqtt.Connect{Version: v, ClientID: "c", CleanStart: true})
			c.ExpectClosed(t)
			if d := time.Since(start); d < 5*time.Second || d > 6*time.Second {
				t.Errorf("closed after %v, want 5s", d)
			}
		})
	})
}

// What will not change is refused at once, whatever the node lacks.
func TestLackHidesNoRefusal(t *testing.T) {
	lacking(t, func(r *rig, _ *atomic.Bool) {
		c := r.dial(mqtt.V311)
		if err := c.SendRaw([]byte("\x10\x0c\x00\x04MQTT\x04\x00\x00\x00\x00\x00")); err != nil { // no id, and a session to keep
			t.Fatal(err)
		}
		if ack := expect[*mqtt.Connack](r, c); ack.Code != mqtt.ClientIdentifierNotValid {
			t.Errorf("CONNACK %s", ack.Code)
		}
	})
}

// A drain does not keep clients that could be served elsewhere.
func TestDrainEndsHeldConnect(t *testing.T) {
	lacking(t, func(r *rig, _ *atomic.Bool) {
		c := r.dial(mqtt.V5)
		c.MustSend(t, &mqtt.Connect{ClientID: "c", CleanStart: true})
		settle()
		start := time.Now()
		if err := r.nodes[0].Server.Drain(context.Background(), 100); err != nil {
			t.Fatal(err)
		}
		c.ExpectClosed(t)
		if d := time.Since(start); d > time.Second {
			t.Errorf("held for %v", d)
		}
	})
}

// Who has given up while its CONNECT was held does not take the session from its newer connection.
func TestHeldConnectOfClientThatLeft(t *testing.T) {
	lacking(t, func(r *rig, ready *atomic.Bool) {
		old := r.dial(mqtt.V5)
		old.MustSend(t, &mqtt.Connect{ClientID: "c"})
		settle()
		old.Close()
		ready.Store(true)
		c := r.client(mqtt.V5, "c", true)
		c.ExpectNothing(t, time.Second) // meanwhile the held one looks again
		c.MustSend(t, &mqtt.Pingreq{})
		expect[*mqtt.Pingresp](r, c)
		if s, _ := r.cl.Session("c"); s.Epoch != 1 {
			t.Errorf("the session had %d connections", s.Epoch)
		}
	})
}

// Clients whose shard does not answer leave their places to others, and are bounded themselves.
func TestSlowShardKeepsNobodyOut(t *testing.T) {
	runCfg(t, func(c *session.Config) { c.PendingConnects = 2 }, func(r *rig) {
		r.cl.Set(func(f *sessiontest.Faults) { f.Hang = true })
		var stuck []*sessiontest.Client
		for _, id := range []string{"a", "b", "c"} {
			c := r.dial(mqtt.V5)
			c.MustSend(t, &mqtt.Connect{ClientID: id, CleanStart: true})
			stuck = append(stuck, c)
		}
		r.dial(mqtt.V5).ExpectNothing(t, 1500*time.Millisecond) // meanwhile two of them give up their places, and one finds none to wait
		r.cl.Set(func(f *sessiontest.Faults) { f.Hang = false })
		for range 2 {
			r.dial(mqtt.V5) // say nothing, and hold places
		}
		r.open(mqtt.V5, "d")
		for _, c := range stuck {
			c.ExpectClosed(t)
		}
	})
}

// backlogged is a connection whose input has waited in the listen backlog.
type backlogged struct {
	net.Conn
	idle time.Duration
}

func (b backlogged) Waited() (time.Duration, bool) { return b.idle, false }

func TestAbandonedConnectTakesNoSession_I15(t *testing.T) {
	for name, tc := range map[string]struct {
		accepted, idle time.Duration
		then           mqtt.Packet
		waits          bool
		newest         bool // the other connection is the older one
		epoch          uint64
	}{
		"accepted while the node started":  {accepted: time.Second, epoch: 1},
		"in the listen backlog":            {idle: time.Second, epoch: 1},
		"given up with a DISCONNECT":       {idle: time.Second, then: &mqtt.Disconnect{}, epoch: 1},
		"the client still waits":           {idle: time.Second, then: &mqtt.Pingreq{}, waits: true, epoch: 2},
		"the client publishes and closes":  {idle: time.Second, then: pub("t", "x", 0, 0), newest: true, epoch: 2},
		"it publishes, closes and returns": {idle: time.Second, then: pub("t", "x", 0, 0), epoch: 1},
		"not delayed":                      {epoch: 2},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(r *rig) {
				near, far := sessiontest.Pipe(64 << 10)
				old := sessiontest.NewClient(near, mqtt.V311)
				old.MustSend(t, &mqtt.Connect{ClientID: "c"})
				if tc.then != nil {
					old.MustSend(t, tc.then)
				}
				if !tc.waits {
					old.Close()
				}
				r.durable(mqtt.V311, "c")
				if tc.newest {
					time.Sleep(2 * tc.idle)
				}
				r.nodes[0].Server.Serve(backlogged{far, tc.idle}, session.Meta{AcceptedAt: time.Now().Add(-tc.accepted)})
				time.Sleep(time.Second)
				if s, _ := r.cl.Session("c"); s.Epoch != tc.epoch {
					t.Errorf("the session had %d connections, want %d", s.Epoch, tc.epoch)
				}
				if tc.waits {
					expect[*mqtt.Connack](r, old)
					expect[*mqtt.Pingresp](r, old)
				}
			})
		})
	}
}

func TestHeldConnectOfADeviceThatPublishesAndCloses(t *testing.T) {
	lacking(t, func(r *rig, ready *atomic.Bool) {
		device := r.dial(mqtt.V311)
		device.MustSend(t, &mqtt.Connect{ClientID: "c"})
		time.Sleep(time.Second)
		device.MustSend(t, pub("t", "x", 0, 0))
		device.Close()
		ready.Store(true)
		time.Sleep(time.Second)
		if s, _ := r.cl.Session("c"); s.Epoch != 1 {
			t.Errorf("the session had %d connections, want 1", s.Epoch)
		}
	})
}

func TestHeldConnectWithItsPublishInOneSegment(t *testing.T) {
	lacking(t, func(r *rig, ready *atomic.Bool) {
		near, far := sessiontest.Pipe(64 << 10)
		device := sessiontest.NewClient(near, mqtt.V311)
		device.MustSend(t, &mqtt.Connect{ClientID: "c"})
		device.MustSend(t, pub("t", "x", 0, 0))
		device.Close()
		r.nodes[0].Server.Serve(far, session.Meta{AcceptedAt: time.Now()})
		time.Sleep(time.Second)
		ready.Store(true)
		time.Sleep(time.Second)
		if s, _ := r.cl.Session("c"); s.Epoch != 1 {
			t.Errorf("the session had %d connections, want 1", s.Epoch)
		}
	})
}

func TestBrieflyHeldConnectGivenUpWithADisconnect_I15(t *testing.T) {
	lacking(t, func(r *rig, ready *atomic.Bool) {
		old := r.dial(mqtt.V311)
		old.MustSend(t, &mqtt.Connect{ClientID: "c"})
		time.Sleep(200 * time.Millisecond)
		old.MustSend(t, &mqtt.Disconnect{})
		old.Close()
		ready.Store(true)
		time.Sleep(time.Second)
		if s, _ := r.cl.Session("c"); s.Epoch != 0 {
			t.Errorf("the session had %d connections, want 0", s.Epoch)
		}
	})
}
