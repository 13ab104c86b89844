package config

import (
	"net"
	"regexp"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Defaults that commands name in their help.
const (
	DefaultPath      = "/etc/flotilla/connect.yaml"
	DefaultAdminAddr = "127.0.0.1:8090"
)

// Main is connect.yaml.
type Main struct {
	// The Flotilla cluster.
	Cluster Broker `yaml:"cluster"`
	// The name of this instance, by default the host name. Each instance that runs the same connectors needs a
	// different one.
	Instance string `yaml:"instance"`
	// Serves `/status`, `/metrics`, `/readyz` and `/livez` without authentication, and handles `skip`. `none`
	// disables it.
	AdminAddr string `yaml:"admin_addr"`
	// How long messages stay assigned to a disconnected instance before other instances get them.
	SessionExpiry Duration `yaml:"session_expiry"`

	Connectors []*Connector `yaml:"-"`
}

// Connector is one source, one rule and one target.
type Connector struct {
	// The connector's name, by default that of its file. Each topic filter gets the queue
	// `$share/connector-NAME/FILTER`.
	Name string `yaml:"name"`
	// A list of topic filters in the cluster, or another source. A message that matches two filters is processed
	// twice.
	From From `yaml:"from"`
	// How rules decode the payload: json, text, bytes, cbor, msgpack, protobuf or sparkplug.
	Payload rule.Format `yaml:"payload"`
	// The connector skips messages that do not meet this condition.
	Where *rule.Condition `yaml:"where"`
	// One target. For two targets, define two connectors.
	To To `yaml:"to"`

	Decoding `yaml:",inline"`

	// Former filters whose queues the connector deletes, with the messages in them.
	Leave []string `yaml:"leave"`
	// Sends the source's existing retained messages to the target, and preserves the retain flag of later ones.
	// The copy is made once for each queue if the target is a broker or the source is unshared, and otherwise at
	// each start. Needs one session and one instance, because the copy could overwrite another one's newer value.
	Retained bool `yaml:"retained"`
	// The number of parallel MQTT sessions, 1 to 64. Each has its own connection to the target, and limits its
	// in-flight window to 512 unacknowledged messages with Receive Maximum, even if the cluster would allow more.
	Sessions int `yaml:"sessions"`
	// How messages are distributed among sessions and instances: hash_topic, round_robin or sticky.
	Strategy string `yaml:"strategy"`
	// The number of queues for each filter, 1 to 64. If unset, the cluster's `share.partitions`.
	Partitions int `yaml:"partitions"`
	// How long the cluster keeps the queue when no instance is running: a time, or `forever`. If the cluster has set
	// `mqtt.max_session_expiry`, that is the limit.
	Keep Duration `yaml:"keep"`
	// A batch consists of the messages that arrived while the previous batch was being written.
	Batch Batch `yaml:"batch"`
	// The timeout for one attempt to write a batch.
	Timeout Duration `yaml:"timeout"`
	// The connector stops if it produces more dead letters than this within a minute, while the target stores
	// fewer messages than this. It keeps running if all the dead letters have the same topic and it has stored a
	// message from another topic in the last minute. Conflicts with a stored record of the same message ID do not
	// count. 0 means no limit.
	MaxDeadPerMinute int `yaml:"max_dead_per_minute"`
	// A directory for dead letters that are too large for the cluster. They are saved in the format of the `file`
	// target, without the reason. The `dead` commands do not read this directory.
	DeadDir string `yaml:"dead_dir"`

	Main *Main  `yaml:"-"`
	File string `yaml:"-"`
	// Digest changes with the connector's file, with connect.yaml and with their secrets.
	Digest string `yaml:"-"`
}

// Batch bounds what is stored at a time.
type Batch struct {
	// The maximum number of messages in a batch, and of `each` items in one request. At most 512.
	Messages int `yaml:"messages"`
	// The maximum size of a batch.
	Bytes Size `yaml:"bytes"`
	// How long to wait for a batch to fill, for targets that charge per request. If unset, there is no wait.
	Wait Duration `yaml:"wait"`
}

func defaultConnector() *Connector {
	return &Connector{
		Payload: rule.FormatJSON, Sessions: 1, Strategy: "hash_topic", Keep: Forever,
		Batch: Batch{Messages: 500, Bytes: 4 << 20}, Timeout: Duration(30 * time.Second),
		MaxDeadPerMinute: 100,
	}
}

// Group is the name of the connector's shares, and the start of its client ids.
func (c *Connector) Group() string { return "connector-" + c.Name }

// DeadTopic begins the topics of the connector's dead letters.
func (c *Connector) DeadTopic() string { return "$dead/" + c.Name }

// SourceBroker is the broker that the connector reads, nil for Kafka and AMQP.
func (c *Connector) SourceBroker() *Broker {
	switch {
	case c.From.Kafka != nil, c.From.AMQP != nil:
		return nil
	case c.From.MQTT != nil:
		return &c.From.MQTT.Broker
	default:
		return &c.Main.Cluster
	}
}

// TargetBroker is the broker that the connector publishes to, and what it publishes. Both are nil for other
// targets.
func (c *Connector) TargetBroker() (*Broker, *Publish) {
	switch {
	case c.To.MQTT != nil:
		return &c.To.MQTT.Broker, &c.To.MQTT.Publish
	case c.To.Cluster != nil:
		return &c.Main.Cluster, &c.To.Cluster.Publish
	default:
		return nil, nil
	}
}

// Uses reports whether an expression of the connector has a name.
func (c *Connector) Uses(name string) bool {
	uses := func(v *rule.Value) bool { return v.Uses(name) }
	return c.Where.Uses(name) || c.Each.Uses(name) || slices.ContainsFunc(c.To.given()[0].values(), uses)
}

// Warnings describes what is valid in a connector, but probably a mistake.
func (c *Connector) Warnings() (all []string) {
	for _, v := range c.To.given()[0].values() {
		all = append(all, v.Warnings()...)
	}
	slices.Sort(all)
	return all
}

var namePattern = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_-]{0,63}$`)

func (m *Main) check(k *checker) {
	k.need(m.Instance != "" && len(m.Instance) <= 128 && m.Instance == message.Line(m.Instance),
		"instance: give a name of at most 128 bytes")
	_, _, err := net.SplitHostPort(m.AdminAddr)
	k.need(err == nil || m.AdminAddr == "none", "admin_addr: %q is neither HOST:PORT nor none", m.AdminAddr)
	k.seconds("session_expiry", m.SessionExpiry)
	k.instance = m.Instance
	m.Cluster.check(k, "cluster")
	k.need(!m.Cluster.Old(), "cluster.version: connections to the cluster always use MQTT 5")
}

func (c *Connector) check(k *checker) {
	k.need(namePattern.MatchString(c.Name), "name: %q is not 1 to 64 letters, digits, - and _", c.Name)
	c.checkPayload(k)
	k.oneOf("strategy", c.Strategy, "hash_topic", "round_robin", "sticky")
	k.need(c.Sessions >= 1 && c.Sessions <= 64, "sessions: give 1 to 64")
	k.need(c.Partitions >= 0 && c.Partitions <= router.MaxPartitions, "partitions: give 1 to %d", router.MaxPartitions)
	k.need(c.Partitions == 0 || c.From.Shared(), "partitions: this source has no shared subscription")
	if c.Keep != Forever {
		k.seconds("keep", c.Keep)
	}
	k.need(c.Batch.Messages >= 1 && c.Batch.Messages <= 512, "batch.messages: give 1 to 512")
	k.need(c.Batch.Bytes > 0, "batch.bytes: give more than 0")
	k.need(c.Timeout > 0, "timeout: give more than 0")
	k.need(c.MaxDeadPerMinute >= 0, "max_dead_per_minute: give a number, or 0 for no limit")
	k.need(!c.Retained || c.Sessions == 1,
		"retained needs sessions: 1, or the copy could overwrite a newer value of another session")
	if c.DeadDir != "" {
		c.DeadDir = k.path(c.DeadDir)
	}
	c.checkSource(k)
	c.checkClientIDs(k)
	targets := c.To.given()
	if k.need(len(targets) == 1,
		"to: give one of postgres, mysql, clickhouse, mongodb, amqp, http, kafka, influx, file, mqtt, cluster, none") {
		targets[0].check(k)
		c.checkNames(k)
		k.need(c.From.Shared() || !c.Uses("client"), "client: this source does not identify the publisher")
	}
}
