package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// ProbeNodes logs in at each node of a broker that has several. A node that fails is only reported, because
// the connector uses the others.
func ProbeNodes(ctx context.Context, b *config.Broker, group string) {
	if len(b.URLs) < 2 {
		return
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
			sink.Advise(ctx, "the connector cannot use the node %v", err)
		} else if err != nil {
			sink.Unverified(ctx, "the node %v", err)
		}
	}
}

// MayBlameClientID reports whether a failed login might succeed with another client ID. Hubs that tie the ID to
// the credentials use various reason codes, or just close the connection.
func MayBlameClientID(err error) bool {
	if refused, ok := errors.AsType[*mqttc.RefusedError](sink.CauseOfRefusal(err)); ok {
		return refused.Code != mqtt.UnsupportedProtocolVersion
	}
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}

// ProbePublish tests the permission to publish to a topic of the Flotilla cluster. It sends a payload that is
// declared as UTF-8 but is not: a node checks the topic and the ACL first, and then refuses the payload.
func ProbePublish(ctx context.Context, c *mqttc.Client, connector, topic string) error {
	text := mqtt.MessageProps{PayloadIsUTF8: true}
	props, err := text.Append(nil)
	if err != nil {
		return err
	}
	// Another broker may deliver such a payload, so it must first refuse one on a topic that nothing reads.
	trial := "$connect/" + connector + "/$check/payload"
	p := &mqtt.Publish{QoS: 1, Topic: []byte(trial), Payload: []byte{0xff}, Props: props}
	ack, err := c.Publish(ctx, p)
	if err != nil || ack.Code != mqtt.PayloadFormatInvalid {
		sink.Unverified(ctx, "the permission to publish to %s, because the cluster denies %s or is not Flotilla",
			topic, trial)
		return ctx.Err()
	}
	p = &mqtt.Publish{QoS: 1, Topic: []byte(topic), Payload: p.Payload, Props: props}
	if ack, err = c.Publish(ctx, p); err != nil {
		return fmt.Errorf("publish to %s: %w", topic, err)
	}
	if ack.Code == mqtt.PayloadFormatInvalid {
		return nil
	}
	return Failure(p, ack.Code)
}
