package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// knobs returns everything that the operator of a run may change. operated_test.go lists the rest, with the reasons.
func knobs() []*knob {
	return slices.Concat(connectionKnobs(), storageKnobs(), accessKnobs(), containerKnobs())
}

// connectionKnobs are the settings of connections. The CONNACK announces most of them.
func connectionKnobs() []*knob {
	return []*knob{
		{key: "mqtt.max_packet_size", values: []string{"16777216", "65536"}, percent: 12, group: "packet size", probe: announcedPacketSize},
		{key: "mqtt.max_qos", values: []string{"2", "1"}, percent: 6, harsh: true, probe: announced(func(a *mqtt.Connack) any {
			if a.HasMaximumQoS {
				return a.MaximumQoS
			}
			return 2
		})},
		{key: "mqtt.retain_available", values: []string{"true", "false"}, percent: 6, harsh: true,
			probe: announced(func(a *mqtt.Connack) any { return !a.RetainUnavailable })},
		{key: "mqtt.receive_maximum", values: []string{"64", "5"}, percent: 12, probe: announced(func(a *mqtt.Connack) any { return a.ReceiveMaximum })},
		{key: "mqtt.topic_alias_maximum", values: []string{"32", "2"}, percent: 12, group: "aliases",
			probe: announced(func(a *mqtt.Connack) any { return a.TopicAliasMaximum })},
		{key: "mqtt.no_topic_aliases", values: []string{"-", operatorName + "*"}, percent: 12, group: "aliases",
			probe: announced(func(a *mqtt.Connack) any { return choose(a.TopicAliasMaximum == 0, operatorName+"*", "-") })},
		{key: "mqtt.max_keepalive", values: []string{"0s", "1m0s"}, percent: 12, probe: announced(func(a *mqtt.Connack) any { return seconds(a.ServerKeepAlive) })},
		{key: "mqtt.max_session_expiry", values: []string{"720h0m0s", "6s"}, percent: 35, harsh: true,
			boot:  func(s *cluster.Settings) { s.MaxSessionExpiry = 6 * time.Second },
			probe: announced(func(a *mqtt.Connack) any { return seconds(a.SessionExpiry) })},
		{key: "mqtt.max_topic_bytes", values: []string{"1024", "300"}, percent: 12,
			probe: subscribes(mqtt.TopicFilterInvalid, "300", "1024", strings.Repeat("x", 400))},
		{key: "mqtt.max_topic_levels", values: []string{"128", "16"}, percent: 12,
			probe: subscribes(mqtt.TopicFilterInvalid, "16", "128", strings.Repeat("x/", 20))},
		{key: "mqtt.max_subscriptions", values: []string{"10000", "4"}, percent: 25,
			boot:  func(s *cluster.Settings) { s.MaxSubscriptions = 4 },
			probe: subscribes(mqtt.QuotaExceeded, "4", "10000", "x/1", "x/2", "x/3", "x/4", "x/5")},
		{key: "mqtt.max_inflight", values: []string{"0", "8"}, percent: 12},
		{key: "mqtt.slow_after", values: []string{"30s", "1s"}, percent: 12},
		{key: "mqtt.client_events", values: []string{"false", "true"}, percent: 12, boot: func(s *cluster.Settings) { s.ClientEvents = true }},
		{key: "failover.auto", values: []string{"true", "false"}, percent: 12},
	}
}

// storageKnobs are the settings of queues and of stored messages. The checker knows what those without a probe allow.
func storageKnobs() []*knob {
	large := make([]byte, 2048)
	return []*knob{
		{key: "inbox.max_messages", values: []string{"0", "10"}, percent: 60, harsh: true, group: "queue",
			boot: func(s *cluster.Settings) { s.InboxMaxMessages = 10 }},
		{key: "inbox.max_bytes", values: []string{"0", "3072"}, percent: 40, harsh: true, group: "queue",
			boot: func(s *cluster.Settings) { s.InboxMaxBytes = 3072 }},
		{key: "inbox.overflow", values: []string{"drop_oldest", "refuse"}, percent: 30, boot: func(s *cluster.Settings) { s.InboxOverflow = "refuse" }},
		{key: "inbox.qos0_offline", values: []string{"false", "true"}, percent: 12, boot: func(s *cluster.Settings) { s.InboxQoS0Offline = true }},
		{key: "inbox.broadcast_threshold", values: []string{"64", "1", "0"}, percent: 25},
		{key: "delayed.max_delay", values: []string{"0s", "1h0m0s"}, percent: 12, group: "delayed",
			probe: publishes(mqtt.TopicNameInvalid, "1h0m0s", "0s", mqtt.Publish{Topic: []byte("$delayed/7200/x")})},
		{key: "retained.max_payload", values: []string{"16777216", "1024"}, percent: 15, group: "retained",
			boot:  func(s *cluster.Settings) { s.RetainedMaxPayload = 1024 },
			probe: publishes(mqtt.QuotaExceeded, "1024", "16777216", mqtt.Publish{Topic: []byte("x"), Retain: true, Payload: large})},
		{key: "retained.max_messages", values: []string{"1000000", "4"}, percent: 15, harsh: true, group: "retained",
			boot: func(s *cluster.Settings) { s.RetainedMaxMessages = 4 }},
		{key: "retained.expiry", values: []string{"0s", "1h0m0s"}, percent: 15, boot: func(s *cluster.Settings) { s.RetainedExpiry = time.Hour }},
		{key: "share.strategy", values: []string{"round_robin", "sticky", "hash_topic"}, percent: 40, needsStreams: true},
		{key: "share.return_after", values: []string{"30s", "2s"}, percent: 40, needsStreams: true},
		{key: "share.partitions", values: []string{"1", "3"}, percent: 15},
	}
}

func choose(first bool, a, b string) string {
	if first {
		return a
	}
	return b
}

// announced returns a probe that reads a value from the CONNACK of a persistent session.
func announced(read func(*mqtt.Connack) any) func(*operator) string {
	return func(o *operator) (value string) {
		_ = o.visit(mqttc.Options{SessionExpiry: checker.Never, KeepAlive: time.Hour}, func(_ context.Context, mc *mqttc.Client) error {
			value = fmt.Sprint(read(new(mc.Connack())))
			return nil
		}) // without a connection there is no value
		return value
	}
}

func announcedPacketSize(o *operator) string {
	return announced(func(a *mqtt.Connack) any { return a.MaximumPacketSize })(o)
}

// verdict returns the value that a reason code shows, or "" if it has another cause.
func verdict(code, refusal mqtt.ReasonCode, refusing, accepting string) string {
	switch {
	case code == refusal:
		return refusing
	case code.Failed():
		return ""
	}
	return accepting
}

// subscribes returns a probe whose last filter one value refuses and the other accepts.
func subscribes(refusal mqtt.ReasonCode, refusing, accepting string, filters ...string) func(*operator) string {
	return func(o *operator) (value string) {
		var list []mqtt.SubscribeFilter
		for _, f := range filters {
			list = append(list, mqtt.SubscribeFilter{Filter: f, QoS: 1})
		}
		_ = o.visit(mqttc.Options{SessionExpiry: 1}, func(ctx context.Context, mc *mqttc.Client) error {
			codes, err := mc.Subscribe(ctx, list...)
			if err == nil && !slices.ContainsFunc(codes[:len(codes)-1], mqtt.ReasonCode.Failed) {
				value = verdict(codes[len(codes)-1], refusal, refusing, accepting)
			}
			return err
		}) // without an answer there is no value
		return value
	}
}

// publishes returns a probe whose message one value refuses and the other accepts.
func publishes(refusal mqtt.ReasonCode, refusing, accepting string, p mqtt.Publish) func(*operator) string {
	return func(o *operator) string {
		code, err := o.publishCode("", p)
		if err != nil {
			return ""
		}
		return verdict(code, refusal, refusing, accepting)
	}
}
