package sim

import (
	"context"
	"fmt"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The knobs change a queue and a stream of their own.
const (
	pausedQueue, pausedTopic = operatorName + "paused", "paused"
	dedupQueue, dedupStream  = operatorName + "dedup", operatorName + "dedup"
)

// containerKnobs are options of queues and streams.
func containerKnobs() []*knob {
	return []*knob{
		{key: "paused queue", values: []string{"running", "paused"}, percent: 20, probe: probePause,
			prepare: func(o *operator) error { return o.declare(pausedQueue, pausedTopic, view.QueueOptions{}) },
			set: func(o *operator, value string) error {
				route := choose(value == "paused", "POST /shares/{id}/pause", "POST /shares/{id}/resume")
				return o.call(route, func(ctx context.Context, n *cluster.Node) error {
					return n.PauseQueue(ctx, pausedQueue, pausedTopic, value == "paused")
				})
			}},
		{key: "deduplication of a queue", values: []string{"0", "3600"}, percent: 20,
			prepare: func(o *operator) error { return o.declare(dedupQueue, "dedup/queue/#", view.QueueOptions{}) },
			set: setWindow("PATCH /shares/{id}", func(ctx context.Context, n *cluster.Node, window *uint32) error {
				return errorOf(n.ChangeQueue(ctx, dedupQueue, "dedup/queue/#", view.QueueChange{DedupWindowS: window}))
			}),
			probe: probeWindow("dedup/queue", func(ctx context.Context, n *cluster.Node) (topics []string, _ error) {
				page, err := n.QueueMessages(ctx, view.QueueRef{Name: dedupQueue, Filter: "dedup/queue/#"}, view.Query{Limit: 1000})
				for _, m := range page.Items {
					topics = append(topics, m.Topic)
				}
				return topics, err
			})},
		{key: "deduplication of a stream", values: []string{"0", "3600"}, percent: 20,
			prepare: func(o *operator) error { return o.createStream(dedupStream, "dedup/stream/#") },
			set: setWindow("PATCH /streams/{id}", func(ctx context.Context, n *cluster.Node, window *uint32) error {
				return errorOf(n.ChangeStream(ctx, dedupStream, view.StreamChange{DedupWindowS: window}))
			}),
			probe: probeWindow("dedup/stream", func(ctx context.Context, n *cluster.Node) (topics []string, _ error) {
				page, err := n.StreamMessages(ctx, dedupStream, view.TimeRange{}, view.Query{Limit: 1000})
				for _, m := range page.Items {
					topics = append(topics, m.Topic)
				}
				return topics, err
			})},
	}
}

func (o *operator) declare(name, filter string, options view.QueueOptions) error {
	return o.call("POST /shares", func(ctx context.Context, n *cluster.Node) error {
		return errorOf(n.DeclareQueue(ctx, view.NewQueue{Name: name, Filter: filter, Partitions: 1, QueueOptions: options}))
	})
}

func (o *operator) createStream(name, filter string) error {
	return o.call("POST /streams", func(ctx context.Context, n *cluster.Node) error {
		return errorOf(n.CreateStream(ctx, view.NewStream{Name: name, Filter: filter, Partitions: 1}))
	})
}

// probePause publishes a job. If a worker gets it, the queue has run since.
func probePause(o *operator) (value string) {
	payload, got := fmt.Sprint(o.w.hist.now()), make(chan struct{}, 1)
	opt := mqttc.Options{OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) {
		if string(p.Payload) == payload && len(got) == 0 {
			got <- struct{}{}
		}
	}}
	_ = o.visit(opt, func(ctx context.Context, mc *mqttc.Client) error {
		_, err := mc.Subscribe(ctx, mqtt.SubscribeFilter{Filter: "$share/" + pausedQueue + "/" + pausedTopic, QoS: 1})
		if err == nil {
			_, err = mc.Publish(ctx, &mqtt.Publish{Topic: []byte(pausedTopic), Payload: []byte(payload), QoS: 1})
		}
		select {
		case <-got:
			value = "running"
		case <-mc.Done():
		case <-ctx.Done():
		}
		return err
	}) // a job that does not come proves nothing
	return value
}

func setWindow(route string, change func(context.Context, *cluster.Node, *uint32) error) func(*operator, string) error {
	return func(o *operator, value string) error {
		window, err := strconv.ParseUint(value, 10, 32)
		if err != nil {
			return err
		}
		return o.call(route, func(ctx context.Context, n *cluster.Node) error { return change(ctx, n, new(uint32(window))) })
	}
}

// probeWindow returns a probe that publishes one flotilla-id twice, and counts the stored copies.
func probeWindow(prefix string, list func(context.Context, *cluster.Node) (topics []string, _ error)) func(*operator) string {
	return func(o *operator) string {
		topic, copies := topicName(prefix, o.w.hist.now()), 0
		props, err := (&mqtt.MessageProps{UserProperties: []mqtt.UserProperty{{Key: "flotilla-id", Value: "same"}}}).Append(nil)
		if err != nil {
			o.w.Failf("encode properties: %v", err)
		}
		p := mqtt.Publish{Topic: []byte(topic), Props: props}
		err = inOrder(func() error { return o.publish("", p, p) }, o.step("", func(ctx context.Context, n *cluster.Node) error {
			topics, err := list(ctx, n)
			for _, t := range topics {
				if t == topic {
					copies++
				}
			}
			return err
		}))
		if err != nil {
			return ""
		}
		return map[int]string{0: "a loss", 1: "3600", 2: "0"}[min(copies, 2)]
	}
}
