package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// restoreStream restores a stream, publishes to it, and deletes it.
func restoreStream(o *operator, name string) error {
	stream := view.NewStream{Name: name, Filter: name + "/#", Partitions: 1}
	return inOrder(
		o.restorePart(name, view.ImportEntry{Stream: &view.ImportStream{NewStream: stream}}),
		o.restorePart(name, view.ImportEntry{Partition: &view.ImportPartition{
			Kind: view.ImportIntoStream, Name: name, Partitions: 1, Messages: []view.ImportMessage{{Number: 1, Topic: name + "/1", QoS: 1}},
		}}),
		o.restorePart(name, view.ImportEntry{Stream: &view.ImportStream{NewStream: stream, Finish: true}}),
		o.post(name+"/2"),
		o.step("", func(ctx context.Context, n *cluster.Node) error {
			page, err := n.StreamMessages(ctx, name, view.TimeRange{}, view.Query{Limit: 10})
			if err != nil {
				return err
			}
			var topics []string
			for _, m := range page.Items {
				topics = append(topics, m.Topic)
			}
			return o.expect("I42: the stream "+name, topics, name+"/1", name+"/2")
		}),
		o.step("DELETE /streams/{id}", func(ctx context.Context, n *cluster.Node) error { return n.DeleteStream(ctx, name) }),
	)
}

// queueHas returns a step that lists a queue into jobs, and checks their topics.
func (o *operator) queueHas(ref view.QueueRef, jobs *[]view.QueueMessage, want ...string) func() error {
	return o.step("", func(ctx context.Context, n *cluster.Node) error {
		page, err := n.QueueMessages(ctx, ref, view.Query{Limit: 10})
		if *jobs = page.Items; err != nil {
			return err
		}
		var topics []string
		for _, m := range page.Items {
			topics = append(topics, m.Topic)
		}
		return o.expect("I45: the queue "+ref.Name, topics, want...)
	})
}

// emptyQueue declares a queue, removes one job and then all, and deletes the queue.
func emptyQueue(o *operator, name string) error {
	ref := view.QueueRef{Name: name, Filter: name + "/#"}
	var jobs []view.QueueMessage
	return inOrder(
		func() error { return o.declare(name, ref.Filter, view.QueueOptions{}) },
		o.post(name+"/1"), o.post(name+"/2"), o.queueHas(ref, &jobs, name+"/1", name+"/2"),
		o.step("DELETE /shares/{id}/messages/{message}", func(ctx context.Context, n *cluster.Node) error {
			return n.RemoveQueueMessage(ctx, ref, jobs[0].ID)
		}),
		o.queueHas(ref, &jobs, name+"/2"),
		o.step("DELETE /shares/{id}/messages", func(ctx context.Context, n *cluster.Node) error { return errorOf(n.PurgeQueue(ctx, ref)) }),
		o.queueHas(ref, &jobs),
		o.step("DELETE /shares/{id}", func(ctx context.Context, n *cluster.Node) error { return n.EndShare(ctx, name, ref.Filter) }),
	)
}

// retryJobs restores a queue with a dead letter, and moves that back into the queue.
func retryJobs(o *operator, name string) error {
	ref := view.QueueRef{Name: name, Filter: name + "/#"}
	queue := view.NewQueue{Name: name, Filter: ref.Filter, Partitions: 1, QueueOptions: view.QueueOptions{DeliveryLimit: 1}}
	var jobs []view.QueueMessage
	return inOrder(
		o.restorePart(name, view.ImportEntry{Queue: &view.ImportQueue{NewQueue: queue}}),
		o.restorePart(name, view.ImportEntry{Partition: &view.ImportPartition{
			Kind: view.ImportIntoDeadLetters, Name: name, Filter: ref.Filter, Partitions: 1,
			Messages: []view.ImportMessage{{Number: 1, Topic: name + "/1", QoS: 1, Reason: "delivery_limit", Failures: 1}},
		}}),
		o.step("POST /shares/{id}/retry", func(ctx context.Context, n *cluster.Node) error {
			return errorOf(n.RetryDeadLetters(ctx, name, ref.Filter, ""))
		}),
		o.step("POST /shares/{id}/retry-now", func(ctx context.Context, n *cluster.Node) error { return errorOf(n.RetryNow(ctx, name, ref.Filter)) }),
		o.queueHas(ref, &jobs, name+"/1"),
	)
}

// cancelDelayed publishes a delayed message, and cancels it by its topic.
func cancelDelayed(o *operator, name string) error {
	has := func(want ...string) func() error {
		return o.step("", func(ctx context.Context, n *cluster.Node) error {
			page, err := n.SelectDelayed(ctx, view.DelayedSelector{Filter: name}, view.Query{Limit: 10})
			if err != nil || page.Next != "" {
				return errors.Join(err, errors.New("the list is incomplete"))
			}
			var topics []string
			for _, m := range page.Items {
				topics = append(topics, m.Topic)
			}
			return o.expect("I46: the list of delayed messages", topics, want...)
		})
	}
	return inOrder(
		func() error { return o.publish("", mqtt.Publish{Topic: []byte("$delayed/3000/" + name)}) }, has(name),
		o.step("DELETE /delayed", func(ctx context.Context, n *cluster.Node) error {
			out, err := n.CancelSelectedDelayed(ctx, view.DelayedSelector{Filter: name}, "", false)
			if err == nil && out.NextCursor != "" {
				err = errors.New("the cancellation is incomplete")
			}
			return err
		}),
		has(),
	)
}

// recreateTenant creates a tenant with a stream, publishes to that and reads it. It then removes the tenant, or only
// the stream. seen has the payload of each position so far, which must never mean another message (I43).
func (o *operator) recreateTenant(round string, seen map[uint64]string) error {
	const tenant, stream = "plant", "events"
	remove := o.step("DELETE /tenants/{id}", func(ctx context.Context, n *cluster.Node) error { return errorOf(n.Access.RemoveTenant(ctx, tenant)) })
	if len(seen) > 0 && o.rng.IntN(3) == 0 {
		remove = o.step("DELETE /streams/{id}", func(ctx context.Context, n *cluster.Node) error { return n.DeleteStream(ctx, stream) })
	}
	return inOrder(
		func() error { return errorOf(o.ensureTenant(tenant)) },
		func() error { return o.createStream(stream, "#") },
		func() error {
			return o.publish(tenant+":"+tenantUser, mqtt.Publish{Topic: []byte("event"), Payload: []byte(round)})
		},
		func() error { return o.readPositions(tenant+":"+tenantUser, stream, seen) },
		remove,
	)
}

// readPositions reads a stream from its start, and compares each position with seen.
func (o *operator) readPositions(user, stream string, seen map[uint64]string) error {
	opt := mqttc.Options{Username: user, OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) {
		props, _ := mqtt.ParseMessageProps(p.Props) // the stream workload checks the properties
		for _, u := range props.UserProperties {
			var position uint64
			if _, err := fmt.Sscan(u.Value, &position); err != nil || u.Key != "stream-position" || len(p.Payload) == 0 {
				continue
			}
			if earlier, ok := seen[position]; ok && earlier != string(p.Payload) {
				o.w.Failf("I43: position %d of the stream %s has meant the messages %s and %s", position, stream, earlier, p.Payload)
			}
			seen[position] = string(p.Payload)
		}
	}}
	return o.visit(opt, func(ctx context.Context, mc *mqttc.Client) error {
		_, err := mc.SubscribePacket(ctx, &mqtt.Subscribe{
			Filters: []mqtt.SubscribeFilter{{Filter: "$stream/" + stream, QoS: 1}}, UserProps: []mqtt.UserProperty{{Key: "stream-offset", Value: "earliest"}},
		})
		o.pause(mc.Done(), 100*time.Millisecond, 200*time.Millisecond)
		return err
	})
}
