package session_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// probedConn records what the session asks of TCP.
type probedConn struct {
	net.Conn
	silence, probe atomic.Int64
}

func (c *probedConn) AllowSilence(d time.Duration) { c.silence.Store(int64(d)) }
func (c *probedConn) ProbeAfter(d time.Duration)   { c.probe.Store(int64(d)) }

func TestOnlyAClientWithoutKeepAliveIsProbed(t *testing.T) {
	for keepAlive, want := range map[uint16][2]time.Duration{1200: {30 * time.Minute, 0}, 0: {0, 2 * time.Hour}} {
		run(t, func(r *rig) {
			near, far := sessiontest.Pipe(1 << 10)
			nc := &probedConn{Conn: far}
			r.nodes[0].Server.Serve(nc, session.Meta{})
			sessiontest.NewClient(near, mqtt.V311).Connect(r.T, &mqtt.Connect{ClientID: "c", KeepAlive: keepAlive})
			settle()
			if got := [2]time.Duration{time.Duration(nc.silence.Load()), time.Duration(nc.probe.Load())}; got != want {
				r.Errorf("keep alive %d: silence and probe %v, want %v", keepAlive, got, want)
			}
		})
	}
}

// A large receive buffer hides from TCP that the client reads. Its acknowledgements show it.
func TestAClientThatAcknowledgesIsNotCutAsStalled(t *testing.T) {
	run(t, func(r *rig) {
		c := r.nodes[0].DialPipe(mqtt.V311, 4<<10)
		c.Connect(r.T, &mqtt.Connect{ClientID: "c"})
		c.Subscribe(r.T, 1, "t")
		var ids []uint16
		for range 20 {
			r.arrive("t", false)
			ids = append(ids, expect[*mqtt.Publish](r, c).PacketID)
		}
		large := strings.Repeat("x", 16<<10)
		r.cl.Publish(command.Message{Topic: []byte("t"), Payload: []byte(large), QoS: 1})
		for _, id := range ids {
			time.Sleep(15 * time.Second)
			c.MustSend(r.T, &mqtt.Puback{PacketID: id})
		}
		c.ExpectPublish(r.T, "t", large)
	})
}

func TestAHalfClosedClientGetsItsAcknowledgements(t *testing.T) {
	run(t, func(r *rig) {
		c := r.open(mqtt.V311, "c")
		r.cl.Set(func(f *sessiontest.Faults) { f.Hold = true })
		c.MustSend(r.T, pub("t", "x", 1, 7))
		if err := c.NC.(*sessiontest.PipeConn).CloseWrite(); err != nil {
			r.Fatal(err)
		}
		settle()
		r.cl.ReleaseAll()
		expect[*mqtt.Puback](r, c)
		c.ExpectClosed(r.T)
	})
}

// pacedTenant lets a publish pass every 200 ms.
type pacedTenant struct{ session.Quotas }

func (p pacedTenant) Enter(context.Context, *session.Identity) (session.Seat, error) { return p, nil }
func (pacedTenant) Limits() *[command.LimitCount]uint64                              { return new([command.LimitCount]uint64) }
func (pacedTenant) Count(int, int)                                                   {}
func (pacedTenant) Subscribe(_ context.Context, n int) int                           { return n }
func (pacedTenant) Leave()                                                           {}
func (pacedTenant) Take(int) func(context.Context) error {
	return func(context.Context) error { time.Sleep(200 * time.Millisecond); return nil }
}

func TestAThrottledClientGetsOnePingrespInTime(t *testing.T) {
	for name, limit := range map[string]func(*session.Config){
		"client": func(c *session.Config) { c.ClientMessages = 5 },
		"tenant": func(c *session.Config) { c.Quotas = pacedTenant{} },
	} {
		runCfg(t, limit, func(r *rig) {
			c := r.dial(mqtt.V311)
			c.Connect(r.T, &mqtt.Connect{ClientID: "c", CleanStart: true, KeepAlive: 60})
			for range 100 {
				c.MustSend(r.T, pub("t", strings.Repeat("\xc0\x00", 100), 0, 0)) // the payload looks like pings
			}
			for range 2 {
				c.ExpectNothing(r.T, 3*time.Second)
				c.MustSend(r.T, &mqtt.Pingreq{})
				if p, err := c.RecvWithin(time.Second); err != nil || p.Type() != mqtt.TypePingresp {
					r.Fatalf("%s: %v, %v", name, p, err)
				}
			}
			c.ExpectNothing(r.T, 30*time.Second)
			if n := r.cl.Published(); n != 100 {
				r.Errorf("%s: %d of 100 were published", name, n)
			}
			c.MustSend(r.T, &mqtt.Pingreq{})
			expect[*mqtt.Pingresp](r, c)
		})
	}
}

func TestMaxInflightBoundsClientsBeforeV5(t *testing.T) {
	versions(t, func(t *testing.T, v mqtt.Version) {
		runCfg(t, func(c *session.Config) { c.MaxInflight = 2 }, func(r *rig) {
			c, _ := r.durable(v, "c")
			c.Subscribe(r.T, 1, "t")
			for range 3 {
				r.arrive("t", false)
			}
			first := expect[*mqtt.Publish](r, c)
			expect[*mqtt.Publish](r, c)
			if v != mqtt.V5 {
				c.ExpectNothing(r.T, time.Second)
				c.MustSend(r.T, &mqtt.Puback{PacketID: first.PacketID})
			}
			expect[*mqtt.Publish](r, c)
		})
	})
}
