package broker

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Probe logs in and checks what the broker announces. In the cluster, it also checks the ACL.
func (s *Sink) Probe(ctx context.Context) error {
	visitor := New(s.connector)
	defer visitor.Close()
	visitor.publisher.ClientID = "" // client_id would disconnect a running connector, so it is the last resort
	err := visitor.connect(ctx)
	if id := s.publisher.ClientID; id != "" && link.MayBlameClientID(err) {
		visitor = New(s.connector)
		defer visitor.Close()
		err = visitor.connect(ctx)
	} else if id != "" {
		sink.Unverified(ctx, "the client ID, because using it would disconnect a running connector")
	}
	if err != nil {
		return err
	}
	connack, err := visitor.publisher.Connect(ctx)
	if err != nil {
		return err
	}
	if connack.RetainUnavailable && s.connector.Retained && s.keys.Retain == nil {
		sink.Advise(ctx, "%s does not support retained messages, so they will become dead letters", s.broker.URL)
	}
	visitor.Close() // the user may have only one connection left
	if s.connector.To.Cluster != nil {
		return s.probeCluster(ctx)
	}
	sink.Unverified(ctx, "the permission to publish and the size limit, which only a message can test")
	if s.publisher.ClientID == "" {
		link.ProbeNodes(ctx, s.broker, s.connector.Group())
	}
	return nil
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
		return link.ProbePublish(ctx, c, s.connector.Name, topic)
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
		err = errors.Join(err, s.probeFilter(ctx, c, filter, len(filters) == 1))
	}
	return err
}

// probeFilter tests the topic that the rule computes for a message of a filter. With a wildcard, a denial is no
// failure, because the ACL may list the real devices. Nor is it one if another filter may work.
func (s *Sink) probeFilter(ctx context.Context, c *mqttc.Client, filter string, only bool) error {
	sample := strings.NewReplacer("+", "example", "#", "example").Replace(filter)
	topic, err := s.keys.Topic.Name(rule.NewInput(&message.Message{Topic: sample}, s.connector.Payload), sample)
	if err == nil {
		err = router.CheckTopic([]byte(topic), 0, 0)
	}
	if err == nil {
		err = link.ProbePublish(ctx, c, s.connector.Name, topic)
	}
	switch {
	case sample == filter && (err == nil || only) || c.Err() != nil || ctx.Err() != nil:
		return err
	case err != nil:
		sink.Advise(ctx, "a message of %s would become a dead letter: %v", sample, err)
	}
	sink.Unverified(ctx, "the permission to publish the messages of %s, apart from one example", filter)
	return nil
}
