package session_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const deliveryBytes, crowd, largeMessages = 1 << 20, 60, 3

// runBudget runs a test on a node with little memory for deliveries, all of which must be free in the end.
func runBudget(t *testing.T, fn func(*rig, *streamRig)) {
	runStream(t, func(r *rig, b *streamRig) {
		cfg := session.DefaultConfig()
		cfg.Ledger, b.metrics = resource.NewLedger(0, deliveryBytes, 0), prometheus.NewRegistry()
		b.Server = session.NewServer(cfg, b.Backend(), nil, b.metrics)
		fn(r, b)
		if err := b.Server.Stop(r.Context()); err != nil {
			r.Fatal(err)
		}
		time.Sleep(time.Second)
		if n := b.held(r); n != 0 {
			r.Errorf("%d bytes are held without a connection", n)
		}
	})
}

func (b *streamRig) held(r *rig) int {
	settle()
	all, err := b.metrics.Gather()
	for _, f := range all {
		if f.GetName() == "flotilla_delivery_memory_bytes" {
			return int(f.GetMetric()[0].GetGauge().GetValue())
		}
	}
	r.Fatal("the metric is missing: ", err)
	return 0
}

func largeMessage(prefix string, i int) command.Message {
	return command.Message{Topic: fmt.Appendf(nil, "%s/%d", prefix, i), QoS: 1, Payload: []byte(strings.Repeat(fmt.Sprint(i%10), 40_000))}
}

func (r *rig) take(c *sessiontest.Client, m command.Message) {
	r.Helper()
	c.MustSend(r.T, &mqtt.Puback{PacketID: c.ExpectPublish(r.T, string(m.Topic), string(m.Payload)).PacketID})
	settle()
}

// offerToCrowd offers large messages from a source to many new clients, which do not read them yet.
func (r *rig) offerToCrowd(b *streamRig, source string, pipe int, receiveMax uint16) (clients []*sessiontest.Client) {
	filter, stored := "large/#", source != "queue" && source != "clean"
	publish := func() {
		for i := range largeMessages {
			m := largeMessage("large", i)
			if m.Retain = stored; source == "stream" {
				filter, b.Partitions[0] = fromStart, append(b.Partitions[0], session.Delivery{Seq: uint64(i + 1), Msg: m})
			} else {
				r.cl.Publish(m)
			}
		}
	}
	if stored {
		publish()
	}
	for i := range crowd {
		c, connect := b.DialPipe(mqtt.V5, pipe), &mqtt.Connect{ClientID: sprint(i), ReceiveMaximum: receiveMax}
		if strings.HasSuffix(source, "queue") {
			connect.HasSessionExpiry, connect.SessionExpiry = true, 3600
		}
		c.Connect(r.T, connect)
		c.Subscribe(r.T, 1, filter)
		clients = append(clients, c)
		settle()
	}
	if !stored {
		publish()
	}
	settle()
	return clients
}

// drainCrowd lets all clients read concurrently. Each must get every message once, in order.
func (r *rig) drainCrowd(clients []*sessiontest.Client) {
	done := make(chan struct{})
	for _, c := range clients {
		go func() {
			defer func() { done <- struct{}{} }()
			for i := range largeMessages {
				got, err := c.Recv()
				p, ok := got.(*mqtt.Publish)
				if !ok || string(p.Payload) != string(largeMessage("large", i).Payload) {
					r.Errorf("message %d is missing: %T, %v", i, got, err)
					return
				}
				_ = c.Send(&mqtt.Puback{PacketID: p.PacketID}) // a failure shows in the next read
			}
		}()
	}
	for range clients {
		<-done
	}
}

func TestMemoryOfStalledReadersIsBounded(t *testing.T) {
	for _, source := range []string{"queue", "stream", "retained", "retained through the queue", "clean"} {
		t.Run(source, func(t *testing.T) {
			runBudget(t, func(r *rig, b *streamRig) {
				healthy, _ := r.durable(mqtt.V5, "healthy")
				healthy.Subscribe(r.T, 1, "own/#")
				clients, began := r.offerToCrowd(b, source, 128, 0), time.Now()
				if n := b.held(r); n > deliveryBytes || n < 40_000 {
					r.Errorf("the stalled readers hold %d bytes", n)
				}
				for _, m := range []command.Message{onTopic("own/small"), largeMessage("own", 1), largeMessage("own", 2)} {
					r.cl.Publish(m)
					r.take(healthy, m)
				}
				if d := time.Since(began); d > 0 {
					r.Errorf("the healthy reader waited for %v", d)
				}
				r.drainCrowd(clients)
			})
		})
	}
}

func TestMemoryOfPagesIsFreedWhileTheWindowIsFull(t *testing.T) {
	for _, source := range []string{"stream", "retained"} {
		runBudget(t, func(r *rig, b *streamRig) {
			clients := r.offerToCrowd(b, source, 1<<20, 1)
			time.Sleep(time.Minute)
			if n := b.held(r); n > deliveryBytes/3 {
				r.Errorf("%s: clients that acknowledge nothing hold %d bytes", source, n)
			}
			r.drainCrowd(clients)
		})
	}
}

func TestMemoryOfDeadReadersGoesToANewOne(t *testing.T) {
	runBudget(t, func(r *rig, b *streamRig) {
		r.offerToCrowd(b, "queue", 128, 0)
		late, _ := r.durable(mqtt.V5, "late")
		late.Subscribe(r.T, 1, "own/#")
		r.cl.Publish(largeMessage("own", 1))
		r.take(late, largeMessage("own", 1))
		if labelled(r.T, b.metrics, "flotilla_connections_closed_total")["slow"] == 0 {
			r.Error("no dead reader was disconnected")
		}
	})
}

func TestMemoryOfCleanSessionsIsBounded(t *testing.T) {
	for qos, reason := range []string{"qos0_slow", "slow"} {
		runBudget(t, func(r *rig, b *streamRig) {
			stalled, healthy := b.DialPipe(mqtt.V5, 128), r.open(mqtt.V5, "healthy")
			stalled.Connect(r.T, &mqtt.Connect{ClientID: "stalled", CleanStart: true})
			stalled.Subscribe(r.T, byte(qos), "large/#")
			healthy.Subscribe(r.T, 1, "large/#")
			for i := range 20 {
				r.cl.Publish(largeMessage("large", i))
				r.take(healthy, largeMessage("large", i))
				time.Sleep(200 * time.Millisecond)
				if n := b.held(r); n > deliveryBytes/2 {
					r.Fatalf("QoS %d: %d bytes are held", qos, n)
				}
			}
			if labelled(r.T, b.metrics, "flotilla_messages_dropped_total")[reason] == 0 {
				r.Errorf("no drop was counted as %s", reason)
			}
		})
	}
}

func TestWaitForAdmissionIsNotIdleness(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		cfg := session.DefaultConfig()
		cfg.Ledger, cfg.Admission, b.metrics = resource.NewLedger(0, deliveryBytes, 0), admission.New(), prometheus.NewRegistry()
		b.Server = session.NewServer(cfg, b.Backend(), nil, b.metrics)
		defer func() { _ = b.Server.Stop(r.Context()); time.Sleep(time.Second) }()
		c := b.DialPipe(mqtt.V5, 1<<20)
		c.Connect(r.T, &mqtt.Connect{ClientID: "c", CleanStart: true, ReceiveMaximum: 1})
		c.Subscribe(r.T, 1, "large/#")
		cfg.Admission.TryAcquire(admission.Publish, 1<<15)
		c.MustSend(r.T, pub("result", "x", 1, 1))
		settle()
		for i := range 9 {
			r.cl.Publish(largeMessage("large", i))
		}
		r.take(c, largeMessage("large", 0))
		time.Sleep(2 * time.Second)
		if labelled(r.T, b.metrics, "flotilla_connections_closed_total")["slow"] != 0 {
			r.Error("a client that acknowledged every delivery was closed")
		}
	})
}
