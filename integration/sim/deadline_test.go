package sim

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The tests in this file assert promised deadlines in simulated time, where no machine can be slow.

// dialQuiet connects without a keep alive, so that only the broker closes the connection.
func dialQuiet(ctx context.Context, w *World, m *machine, id string) (*mqttc.Client, error) {
	return mqttc.Dial(ctx, mqttc.Options{
		Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			return w.Hub.Node("host-"+id).Dial(ctx, m.id+":1883")
		},
		ClientID: id, SessionExpiry: 3600,
	})
}

func mustDialQuiet(t *testing.T, w *World, m *machine, id string) *mqttc.Client {
	t.Helper()
	c, err := dialQuiet(t.Context(), w, m, id)
	if err != nil {
		w.Close(false)
		t.Fatalf("connect %s to %s: %v", id, m.id, err)
	}
	return c
}

func closedWithin(t *testing.T, c *mqttc.Client, what string, limit time.Duration) {
	t.Helper()
	select {
	case <-c.Done():
	case <-time.After(limit):
		t.Errorf("%s: the connection is still open after %v", what, limit)
		c.Abort()
	}
}

func TestTakeoverClosesWithinASecond_I9(t *testing.T) {
	bubble(t, 91, func(t *testing.T, o Options) {
		w := formed(t, o)
		old := mustDialQuiet(t, w, w.nodes[0], "owner")
		for _, i := range []int{0, 1, 1, 2, 2, 0, 2, 1, 0} { // every pair of nodes
			next := mustDialQuiet(t, w, w.nodes[i], "owner")
			closedWithin(t, old, "takeover on "+w.nodes[i].id, time.Second)
			old = next
		}
		old.Abort()
		w.Close(true)
	})
}

func TestMinorityStopsWithinLeaseAndASecond_I26(t *testing.T) {
	const limit = leaseLost + time.Second
	// A node holds a CONNECT for as long as the default lease lasts, whatever the lease is.
	const connectLimit = 6 * time.Second
	for survivor := range 3 { // one of them is the control leader
		bubble(t, 92, func(t *testing.T, o Options) {
			w := formed(t, o)
			alone := w.nodes[survivor]
			c := mustDialQuiet(t, w, alone, "client")
			w.Crash(false, 0, w.nodes[(survivor+1)%3], w.nodes[(survivor+2)%3])
			closedWithin(t, c, "without a quorum", limit)
			if w.missing(alone) == nil {
				t.Errorf("%s is ready without a quorum", alone.id)
			}
			ctx, cancel := context.WithTimeout(t.Context(), connectLimit)
			defer cancel()
			var refused *mqttc.RefusedError
			if c, err := dialQuiet(ctx, w, alone, "client"); err == nil {
				t.Error("CONNECT was accepted without a quorum")
				c.Abort()
			} else if ctx.Err() != nil || errors.As(err, &refused) {
				t.Errorf("CONNECT without a quorum: %v, want a closed connection within %v", err, connectLimit)
			}
			w.Close(false)
		})
	}
}

// A SUBACK waits for every gateway that is up, so it is the last acknowledgement to resume after a crash.
func TestAcknowledgementsResumeInTime_I27(t *testing.T) {
	for victim := range 3 {
		bubble(t, 93, func(t *testing.T, o Options) {
			w := formed(t, o)
			dead, limit := w.nodes[victim], leaseLost+time.Second
			if dead == w.lead.latest(0) {
				limit = leaseLost + 3*heartbeat + 2*time.Second
			}
			c := mustDialQuiet(t, w, w.nodes[(victim+1)%3], "client")
			w.Crash(false, 0, dead)
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			if _, err := c.Subscribe(ctx, mqtt.SubscribeFilter{Filter: "after/crash", QoS: 1}); err != nil {
				t.Errorf("no SUBACK within %v of the crash of %s: %v", limit, dead.id, err)
			}
			if ack, err := c.Publish(ctx, &mqtt.Publish{Topic: []byte("after/crash"), QoS: 1}); err != nil || ack.Code.Failed() {
				t.Errorf("no PUBACK within %v of the crash of %s: %+v, %v", limit, dead.id, ack, err)
			}
			c.Abort()
			w.Close(false)
		})
	}
}
