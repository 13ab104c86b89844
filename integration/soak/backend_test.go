package soak

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const deliveryLimit = 3

func (s *soak) startConsumers() {
	s.command("stream", "create", "telemetry", "--filter", "telemetry/#", "--max-age", "3m", "--partitions", "2")
	s.command("share", "create", "group", "--stream", "telemetry", "--from", "earliest")
	s.command("share", "create", "jobs", "--filter", "jobs/#", "--prefetch", "8", "--ack-timeout", "2s",
		"--delivery-limit", fmt.Sprint(deliveryLimit), "--dead-letter-rejected")
	s.readTelemetry("workers", 4, "$share/workers/telemetry/#")
	s.readTelemetry("group", 2, "$share/group/telemetry/#")
	s.readTelemetry("reader", 1, "$stream/telemetry@earliest")
	var runs sync.Map
	for i := range 3 {
		c := newClient(fmt.Sprint("job-worker-", i), i, "$share/jobs/jobs/#")
		c.ManualAck = true
		c.OnMessage = func(conn *mqttc.Client, p *mqtt.Publish) {
			n := s.decode(p.Payload).N
			count, _ := runs.LoadOrStore(n, new(atomic.Int32))
			s.runJob(conn, p, n, count.(*atomic.Int32).Add(1))
		}
		s.consume(c)
	}
}

func (s *soak) readTelemetry(consumer string, clients int, filter string) {
	for i := range clients {
		c := newClient(fmt.Sprint(consumer, "-", i), i, filter)
		c.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) {
			m := s.decode(p.Payload)
			s.telemetry.receive(consumer, m.N)
			if consumer == "workers" {
				s.delivery.Add(time.Since(m.Sent))
			}
		}
		s.consume(c)
	}
}

// consume keeps a consumer connected. One that has moved returns to its own node, so that all quarters are alike.
func (s *soak) consume(c *client) {
	home := s.cluster.Nodes[c.home%len(s.cluster.Nodes)].MQTTAddr()
	s.keepConnected(c, func(conn *mqttc.Client) {
		for s.idle(conn, 2*s.outage) {
			if c.URL != home {
				return
			}
		}
	})
	s.awaitReady(c)
}

// runJob fails some jobs in each of the ways that a worker can. All of them succeed in a later run.
func (s *soak) runJob(conn *mqttc.Client, p *mqtt.Publish, n int, run int32) {
	switch {
	case n%100 == 1 && run == 1, n%500 == 2 && run <= deliveryLimit: // These time out.
	case n%100 == 3 && run == 1:
		_ = conn.Ack(p.QoS, p.PacketID, mqtt.UnspecifiedError)
	case n%500 == 50 && run == 1:
		conn.Abort()
	default:
		s.jobs.receive("workers", n)
		_ = conn.Ack(p.QoS, p.PacketID, mqtt.Success)
	}
}

func (s *soak) retryDeadLetters() {
	out, code := harness.Command(s.tb, s.cluster.Nodes[0], "share", "messages", "jobs", "--dead", "-o", "name")
	if code != 0 {
		s.tb.Errorf("list the dead letters: %s", out)
	} else if out != "" {
		s.deadLetters += strings.Count(out, "\n")
		s.command("share", "retry", "jobs")
	}
}

func (s *soak) startBackend() {
	s.produce("jobs", 0, 100*time.Millisecond, func(conn *mqttc.Client) { s.send(conn, s.jobs, 1, "jobs/report", 1) })
	s.produce("commands", 1, 200*time.Millisecond, func(conn *mqttc.Client) {
		s.send(conn, s.commands, 1, fmt.Sprintf("cmd/%d/set", rand.N(s.devices)), 2)
	})
	s.produce("broadcasts", 2, s.period/2, func(conn *mqttc.Client) { s.send(conn, s.broadcasts, s.devices, "fleet/cmd", 1) })
}

func (s *soak) produce(id string, home int, interval time.Duration, send func(*mqttc.Client)) {
	s.keepConnected(newClient(id, home), func(conn *mqttc.Client) {
		for s.idle(conn, interval) {
			if !s.quiet.Load() {
				send(conn)
			}
		}
	})
}
