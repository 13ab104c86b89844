package queue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Probe subscribes as the connector would, but with another client ID and another share name. So it takes no
// message from the connector, and its queues end with its connection. The ACL reads the share name up to its first dot.
func Probe(ctx context.Context, connector *config.Connector) error {
	c, err := link.Visit(ctx, connector.SourceBroker(), connector.Group(), mqttc.Options{})
	from := connector.From.MQTT
	if from != nil && from.ClientID != "" {
		if err != nil {
			return fmt.Errorf("%w (the check does not use client_id, to leave its session alone)", err)
		}
		sink.Unverified(ctx, "the client ID, because a login with it would take over the connector's session")
	}
	if err != nil {
		return err
	}
	defer link.Leave(c, mqtt.Success)
	if err := probeFilters(ctx, c, *connector); err != nil {
		return err
	}
	if connector.Partitions > 0 {
		sink.Unverified(ctx, "whether a queue exists with another number of partitions; see flotilla share ls")
	}
	if connector.RequestRebirth {
		sink.Unverified(ctx, "the permission to publish rebirth requests")
	}
	if connector.Retained && c.Connack().RetainUnavailable {
		sink.Advise(ctx, "retained has no effect, because the source does not support retained messages")
	}
	if from == nil {
		return New(connector, 0, nil, zap.NewNop()).probeNotes(ctx, c)
	}
	sink.Unverified(ctx, "whether the broker keeps the session, and delivers all that it lets the user subscribe to")
	link.ProbeNodes(ctx, &from.Broker, connector.Group())
	return nil
}

func probeFilters(ctx context.Context, c *mqttc.Client, trial config.Connector) (err error) {
	trial.Name, trial.Keep, trial.Retained = fmt.Sprintf("%s.check.%08x", trial.Name, rand.Uint32()), 0, false
	s := New(&trial, 0, nil, zap.NewNop())
	if trial.From.Shared() {
		err = s.negotiate(ctx, c)
	} else {
		_, err = s.join(ctx, c)
	}
	switch suback, refused := errors.AsType[*link.SubackError](sink.CauseOfRefusal(err)); {
	case refused && slices.Contains(suback.Codes, mqtt.QuotaExceeded):
		sink.Advise(ctx, "the source is at a limit, so the connector works only if its queues exist: %v", err)
	case trial.From.MQTT != nil && (refused && mayBeACL(suback.Codes) || err != nil && c.Err() != nil):
		sink.Advise(ctx, "the source will refuse the connector, unless its ACL names the client ID or share: %v", err)
	default:
		return err
	}
	return nil
}

// mayBeACL includes the only failure code of MQTT 3.1.1.
func mayBeACL(codes []mqtt.ReasonCode) bool {
	return slices.Contains(codes, mqtt.NotAuthorized) || slices.Contains(codes, mqtt.UnspecifiedError)
}

// probeNotes only warns of a missing permission, because the connector runs without it.
func (s *Source) probeNotes(ctx context.Context, c *mqttc.Client) error {
	_, err := link.Subscribe(ctx, c, mqtt.SubscribeFilter{Filter: s.notePrefix() + "+", RetainHandling: retainedNever})
	if err == nil {
		err = link.ProbePublish(ctx, c, s.connector.Name, s.recordTopic())
	}
	if err == nil && c.Connack().RetainUnavailable {
		err = sink.Refuse(errors.New("the cluster has retained messages disabled"))
	}
	if !sink.IsRefusal(err) {
		return err
	}
	sink.Advise(ctx, "a restart will forget former filters, and copies of retained messages: %v", err)
	return nil
}
