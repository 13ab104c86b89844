package link

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/config"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/sink"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// ProbeNodes logs in at each node of a broker that has several. A node that is down is only reported, because
// the connector uses the others.
func ProbeNodes(ctx context.Context, b *config.Broker, group string) (refusals error) {
	if len(b.URLs) < 2 {
		return nil
	}
	failures := make([]error, len(b.URLs))
	var probes sync.WaitGroup
	for i := range b.URLs {
		node := *b
		node.URLs = b.URLs[i : i+1]
		probes.Go(func() { failures[i] = Probe(ctx, &node, group) })
	}
	probes.Wait()
	for _, err := range failures {
		if sink.IsRefusal(err) {
			refusals = errors.Join(refusals, err)
		} else if err != nil {
			sink.Unverified(ctx, "the node %v", err)
		}
	}
	return refusals
}

// ProbePublish tests the permission to publish to a topic of the Flotilla cluster. It sends a payload that is
// declared as UTF-8 but is not: a node checks the topic and the ACL first, and then refuses the payload.
func ProbePublish(ctx context.Context, c *mqttc.Client, topic string) error {
	text := mqtt.MessageProps{PayloadIsUTF8: true}
	props, err := text.Append(nil)
	if err != nil {
		return err
	}
	// Another broker may deliver such a payload, so the first one goes to a topic that nothing reads.
	p := &mqtt.Publish{QoS: 1, Topic: []byte("$connect/$check"), Payload: []byte{0xff}, Props: props}
	ack, err := c.Publish(ctx, p)
	if err == nil && !ack.Code.Failed() {
		sink.Unverified(ctx, "the permission to publish to %s, because the cluster is not Flotilla", topic)
		return nil
	}
	if err == nil {
		p = &mqtt.Publish{QoS: 1, Topic: []byte(topic), Payload: p.Payload, Props: props}
		ack, err = c.Publish(ctx, p)
	}
	if err != nil {
		return fmt.Errorf("publish to %s: %w", topic, err)
	}
	if ack.Code == mqtt.PayloadFormatInvalid {
		return nil
	}
	return Failure(p, ack.Code)
}
