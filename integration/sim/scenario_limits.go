package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// addFullQueue gives all session queues a low limit with the policy refuse. An MQTT 3.1.1 publisher fills the queue
// of a stalled subscriber, and keeps publishing while it drains. No message may overtake a refused one (I4).
func addFullQueue(l *Workload) {
	const limit = 32 << 10
	w := l.w
	w.changeSetting("inbox.overflow", "refuse")
	w.changeSetting("inbox.max_bytes", fmt.Sprint(limit))
	s := l.addResident("s-orders", "orders")
	s.qos = 1
	l.addResident("s-receipts", "receipts")
	uplink := func(change func(from, to string)) {
		for _, m := range w.nodes {
			change("host-"+s.name, m.id)
		}
	}
	p := w.newPublisher("shop", "orders", 2, 0)
	p.version = mqtt.V311
	l.inRounds(p, 2*time.Second, func(mc *mqttc.Client) {
		uplink(w.Hub.Cut)
		p.padding = limit / 2
		p.send(mc)
		p.send(mc)
		p.pause(mc.Done(), 100*time.Millisecond, 300*time.Millisecond)
		uplink(w.Hub.Heal)
		p.pause(nil, 0, 6*time.Millisecond)
		// The close after a refusal has to wait for the acknowledgement of this message.
		p.topic, p.retain, p.padding = "receipts", true, 0
		p.send(mc)
		p.topic, p.retain = "orders", false
		for range 6 {
			p.send(mc)
			p.pause(mc.Done(), 0, 8*time.Millisecond)
		}
	})
}

// addLimits lowers the in-flight limits and the publish rates until the clients reach them.
func addLimits(l *Workload) {
	s := l.w.newSubscriber("s-limited", "q/+/p2-2", 2)
	s.version = mqtt.V311
	l.subs = append(l.subs, s)
	l.w.changeSetting("mqtt.receive_maximum", fmt.Sprint(2+s.rng.IntN(6)))
	l.w.changeSetting("mqtt.max_inflight", fmt.Sprint(1+s.rng.IntN(4)))
	s.setLimit("client.messages", 15)
	s.setLimit("quota.messages", 150)
}

// addQuotas adds an operator who lowers a storage quota below its usage from time to time. A refused message must
// not arrive (I7), and an acknowledged one must (I1).
func addQuotas(l *Workload) {
	p := l.w.newPublisher("p-quota", topicName("q", 2, "p-quota"), 2, 0)
	p.version = mqtt.V311
	l.inRounds(p, time.Second, func(mc *mqttc.Client) { p.send(mc); p.send(mc) })
	c := l.w.newClient("quota-operator")
	l.repeat(func(int) {
		if c.pause(l.stop, time.Second, 6*time.Second) {
			quota := []string{"quota.inbox_bytes", "quota.retained_bytes"}[c.rng.IntN(2)]
			begin := l.w.hist.now()
			c.setLimit(quota, 1)
			c.pause(l.stop, time.Second, 2*time.Second)
			c.setLimit(quota, 0)
			if quota == "quota.retained_bytes" {
				l.w.rec.Add(checker.Event{Kind: checker.RetainedFull, T: begin, End: l.w.hist.now()})
			}
		}
	})
}

// setLimit changes a limit of the default tenant.
func (c *client) setLimit(name string, value uint64) {
	c.administer("set "+name, func(ctx context.Context, n *cluster.Node) error {
		_, err := n.Access.ChangeTenant(ctx, "default", view.TenantChange{Limits: map[string]uint64{name: value}})
		return err
	})
}

// administer tries a request on random nodes until it succeeds.
func (c *client) administer(what string, request func(context.Context, *cluster.Node) error) {
	err := c.w.until(readyLimit, func() error {
		nodes := c.w.runningNodes()
		if len(nodes) == 0 {
			return errDead
		}
		ctx, cancel := context.WithTimeout(context.Background(), askLimit)
		defer cancel()
		return request(ctx, nodes[c.rng.IntN(len(nodes))])
	})
	if err != nil {
		c.w.Failf("I27: %s: %v", what, err)
	}
}

// addLargePayloads adds a publisher that sends a few payloads in parts, each followed by a small one.
func addLargePayloads(l *Workload) {
	l.addResident("s-large", "large")
	l.retained = append(l.retained, "large")
	p := l.w.newPublisher("large", "large", 1, 0)
	p.qos, p.retain = byte(1+p.rng.IntN(2)), p.rng.IntN(2) == 0
	l.inRounds(p, 6*time.Second, func(mc *mqttc.Client) {
		if p.seq < 6 {
			for _, p.padding = range []int{command.LargePayload, 0} {
				p.send(mc)
			}
		}
	})
}
