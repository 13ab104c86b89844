package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/router"
)

// From is a list of filters of the cluster, or another source.
type From struct {
	// Reads from an MQTT broker.
	MQTT *FromMQTT `yaml:"mqtt"`
	// Reads from Kafka as a consumer group.
	Kafka *FromKafka `yaml:"kafka"`
	// Consumes a queue of RabbitMQ, or of another broker for AMQP 0-9-1.
	AMQP *FromAMQP `yaml:"amqp"`
	// Filters are those of the cluster, or the topics of MQTT.
	Filters []string `yaml:"-"`
}

// FromMQTT reads another broker.
type FromMQTT struct {
	Broker `yaml:",inline"`
	// The topic filters. To remove one, change this key while the connector is running, or list it in `leave`.
	Topics []string `yaml:"topics"`
	// Uses a shared subscription. Otherwise the source is a single persistent session without an expiry, and
	// only one instance may run it.
	Share bool `yaml:"share"`
	// A fixed client ID, which needs one session and one instance. `check --online` does not use it.
	ClientID string `yaml:"client_id"`
}

// FromKafka reads Kafka as a consumer group.
type FromKafka struct {
	Kafka `yaml:",inline"`
	// The Kafka topics.
	Topics []string `yaml:"topics"`
	// The consumer group, by default `connector-NAME`. A new group starts at the oldest record.
	Group string `yaml:"group"`
}

// UnmarshalYAML has the form of the method that keeps the decoder strict about unknown keys.
func (f *From) UnmarshalYAML(decode func(any) error) error {
	var shape any
	if err := decode(&shape); err != nil {
		return err
	}
	switch shape := shape.(type) {
	case string:
		f.Filters = []string{shape}
		return nil
	case []any:
		return decode(&f.Filters)
	default:
		type keys From
		return decode((*keys)(f))
	}
}

// Shared reports whether the source is a shared subscription.
func (f *From) Shared() bool {
	return f.Kafka == nil && f.AMQP == nil && (f.MQTT == nil || f.MQTT.Share)
}

func (c *Connector) checkSource(k *checker) {
	f := &c.From
	if f.AMQP != nil {
		c.checkAMQPSource(k)
		return
	}
	if f.Kafka != nil {
		k.need(f.MQTT == nil, "from: give one source")
		k.need(!c.Retained, "retained: Kafka has no retained messages")
		k.need(len(c.Leave) == 0, "leave: Kafka has no filters")
		f.Kafka.check(k, "from.kafka")
		f.Kafka.Group = cmp.Or(f.Kafka.Group, c.Group())
		k.need(len(f.Kafka.Topics) > 0, "from.kafka.topics is missing")
		for _, topic := range f.Kafka.Topics {
			k.add("from.kafka.topics", CheckKafkaTopic(topic))
		}
		return
	}
	if f.MQTT != nil {
		f.MQTT.check(k, "from.mqtt")
		f.Filters = f.MQTT.Topics
		k.need(f.MQTT.Share || c.Sessions == 1, "sessions: more than one needs from.mqtt.share")
	}
	k.need(len(f.Filters) > 0, `from: give topic filters, for example [plant/+/alarm] or ["#"]`)
	for _, filter := range c.Leave {
		k.add(fmt.Sprintf("leave: %q", filter), router.CheckFilter(filter, 0, 0))
		k.need(!slices.Contains(f.Filters, filter), "leave: %q is still in from", filter)
	}
	for _, filter := range f.Filters {
		k.add(fmt.Sprintf("from: %q", filter), router.CheckFilter(filter, 0, 0))
		k.need(!strings.HasPrefix(filter, "$share/"), "from: %q: the connector adds $share itself", filter)
		k.need(f.MQTT != nil || !overlap(filter, c.DeadTopic()+"/#"),
			"from: %q matches the connector's own dead letters", filter)
	}
}
