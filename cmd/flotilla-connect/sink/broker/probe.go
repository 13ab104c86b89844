package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/link"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/message"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/rule"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/sink"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

type takeoverKey struct{}

// WithTakeover returns a context in which Probe logs in with client_id, and so disconnects a running connector.
func WithTakeover(ctx context.Context) context.Context {
	return context.WithValue(ctx, takeoverKey{}, true)
}

// Probe logs in and checks what the broker announces. In the cluster, it also checks the ACL.
func (s *Sink) Probe(ctx context.Context) error {
	visitor := New(s.connector)
	defer visitor.Close()
	if ctx.Value(takeoverKey{}) == nil {
		visitor.publisher.ClientID = ""
	}
	err := visitor.connect(ctx)
	if visitor.publisher.ClientID != s.publisher.ClientID {
		const hint = "--takeover uses client_id, but disconnects a running connector"
		if err != nil {
			return fmt.Errorf("%w (with a random client ID; %s)", err, hint)
		}
		sink.Unverified(ctx, "the client ID; %s", hint)
	}
	if err != nil {
		return err
	}
	connack, err := visitor.publisher.Connect(ctx)
	switch {
	case err != nil:
		return err
	case connack.RetainUnavailable && s.connector.Retained && s.keys.Retain == nil:
		return sink.Refuse(fmt.Errorf("retained: %s does not support retained messages", s.broker.URL))
	case s.connector.To.Cluster != nil:
		return s.probeCluster(ctx)
	}
	sink.Unverified(ctx, "the permission to publish and the size limit, which only a message can test")
	if s.publisher.ClientID != "" {
		return nil
	}
	return link.ProbeNodes(ctx, s.broker, s.connector.Group())
}

func (s *Sink) probeCluster(ctx context.Context) error {
	c, err := link.Visit(ctx, s.broker, s.connector.Group(), mqttc.Options{SessionExpiry: s.delay})
	if err != nil {
		return err
	}
	defer func() {
		_ = c.Write(&mqtt.Disconnect{HasSessionExpiry: true}) // otherwise the empty session expires after the delay
		link.Leave(c, mqtt.Success)
	}()
	if err := s.checkDelay(c.Connack()); err != nil {
		return err
	}
	if topic, constant := s.keys.Topic.Constant(); constant {
		return link.ProbePublish(ctx, c, topic)
	}
	filters := s.connector.From.Filters
	if from := s.connector.From.Kafka; from != nil {
		filters = from.Topics
	}
	others := []string{
		"payload", "id", "time", "client", "user", "username", "qos", "retain", "properties", "item", "index",
	}
	if len(filters) == 0 || slices.ContainsFunc(others, s.keys.Topic.Uses) {
		sink.Unverified(ctx, "the permission to publish, because the topic depends on the message")
		return nil
	}
	for _, filter := range filters {
		err = errors.Join(err, s.probeFilter(ctx, c, filter))
	}
	return err
}

// probeFilter tests the topic that the rule computes for a message of a filter. With a wildcard, a denial is no
// failure, because the ACL may list the real devices.
func (s *Sink) probeFilter(ctx context.Context, c *mqttc.Client, filter string) error {
	sample := strings.NewReplacer("+", "example", "#", "example").Replace(filter)
	topic, err := s.keys.Topic.Name(rule.NewInput(&message.Message{Topic: sample}, s.connector.Payload), sample)
	if err == nil {
		err = router.CheckTopic([]byte(topic), 0, 0)
	}
	if err == nil {
		err = link.ProbePublish(ctx, c, topic)
	}
	switch {
	case sample == filter || c.Err() != nil || ctx.Err() != nil:
		return err
	case err != nil:
		sink.Advise(ctx, "a message of %s would become a dead letter: %v", sample, err)
	}
	sink.Unverified(ctx, "the permission to publish the messages of %s, apart from one example", filter)
	return nil
}
