package mosquittoconf

import (
	"fmt"
	"math"
	"path/filepath"
	"strconv"
)

// The ranges of Flotilla's settings.
const (
	minSize       = 1 << 10
	maxPacketSize = 256 << 20
)

func (c *converter) convertLimits() {
	b := c.broker.last
	for name, key := range map[string]string{"queue_qos0_messages": "inbox.qos0_offline", "retain_available": "mqtt.retain_available"} {
		if d := b[name]; d != nil {
			c.config.carry(d, "settings."+key, d.on())
		}
	}
	if d := b["max_keepalive"]; d.on() {
		c.config.carry(d, "settings.mqtt.max_keepalive", fmt.Sprintf("%ds", d.number))
		d.report(Carried, "it limits only MQTT 5 clients")
	}
	for name, note := range map[string]string{
		"queue_qos0_messages": "nothing is queued for a subscription with QoS 0: subscribe with QoS 1 or 2",
		"max_inflight_bytes":  "only the number of messages in flight is limited",
		"global_max_clients":  "a tenant's quota.sessions limits sessions",
		"memory_limit":        "a node needs more memory than Mosquitto: see limits.memory_high_watermark",
	} {
		if b[name].on() {
			b[name].report(NoEquivalent, "%s", note)
		}
	}
	b["sys_interval"].report(NoEffect, "$SYS is always published every 10 s")
	if d := b["sys_interval"]; !d.is("10") {
		d.report(NoEquivalent, "")
	}
	c.convertQueues()
	c.convertPacketSize()
	c.convertConnections()
	c.lowestOfListeners("max_qos", 2, "settings.mqtt.max_qos")
	c.lowestOfListeners("max_topic_alias", 10, "settings.mqtt.topic_alias_maximum")
	c.convertBehavior()
	if b["persistence"].on() {
		dir, file := "", "mosquitto.db"
		if d := b["persistence_location"]; d != nil {
			dir = d.value
		}
		if d := b["persistence_file"]; d != nil {
			file = d.value
		}
		if c.Version == v16 { // it adds no separator
			dir, file = "", dir+file
		}
		c.Database = c.path(filepath.Join(dir, file))
	}
}

// convertBehavior selects what Mosquitto does without any directive.
func (c *converter) convertBehavior() {
	c.config.carry(c.byDefault("(denied clients stay connected)", ""), "auth.denied_publish", "drop")
	c.config.carry(c.byDefault("(no control characters)", ""), "limits.refuse_control_characters", true)
	d := c.byDefault("(long topics, many subscriptions)", "")
	c.config.carry(d, "settings.mqtt.max_topic_bytes", math.MaxUint16)
	c.config.carry(d, "settings.mqtt.max_topic_levels", 201)
	c.config.carry(d, "settings.mqtt.max_subscriptions", 1<<30)
	d = c.byDefault("(unlimited retained messages)", "")
	c.config.carry(d, "settings.retained.max_messages", 0)
	c.config.carry(d, "settings.retained.max_payload", 0)
}

// numberOr returns a directive of the broker, or its default.
func (c *converter) numberOr(name string, fallback int64) *Directive {
	d := c.broker.last[name]
	if d == nil {
		d = c.byDefault(name, strconv.FormatInt(fallback, 10))
		d.number = fallback
	}
	return d
}

func (c *converter) convertQueues() {
	d := c.numberOr("max_inflight_messages", 20)
	if d.File == "" { // each acknowledgement takes longer here, so the same window would let subscribers fall behind
		d.report(NoEffect, "Flotilla's larger window applies: set mqtt.max_inflight if devices need a small one")
	} else {
		c.config.carry(d, "settings.mqtt.max_inflight", max(d.number, 0))
	}
	queued := int64(1000)
	if c.Version == v16 {
		queued = 100
	}
	// These numbers are never copied, because Flotilla also counts topics, properties and messages in flight.
	const onDisk = "queues are on disk, and have no limit unless you set %s"
	c.numberOr("max_queued_messages", queued).report(NoEffect, onDisk, "inbox.max_messages")
	c.broker.last["max_queued_bytes"].report(NoEffect, onDisk, "inbox.max_bytes")

	if d = c.numberOr("persistent_client_expiration", math.MaxUint32); d.File == "" {
		d.value = "never"
	}
	c.config.carry(d, "settings.mqtt.max_session_expiry", fmt.Sprintf("%ds", min(d.number, math.MaxUint32)))
}

func (c *converter) convertPacketSize() {
	size := int64(maxPacketSize)
	if c.Version == v21 {
		size = 2_000_000
	}
	d := c.numberOr("max_packet_size", size)
	if size = maxPacketSize; d.on() {
		size = min(size, d.number)
	}
	if payload := c.broker.last["message_size_limit"]; payload.on() && payload.number < size {
		d.report(NoEffect, "message_size_limit is lower")
		d, size = payload, payload.number
		d.report(NoEquivalent, "the limit now includes the topic and the properties, and a larger packet closes the connection")
	}
	if size < minSize {
		d.report(NoEquivalent, "the lowest limit is %d bytes", minSize)
	}
	c.config.carry(d, "settings.mqtt.max_packet_size", max(size, minSize))
}

// convertConnections sets the node's limit, which covers all listeners together.
func (c *converter) convertConnections() {
	var total int64
	limited := true
	for _, l := range c.listeners {
		if d := l.last["max_connections"]; d.on() {
			total += d.number
		} else {
			limited = false
			d.report(NoEffect, "only the file descriptors limit connections")
		}
	}
	if d := c.broker.last["global_max_connections"]; d.on() && (!limited || d.number < total) {
		total, limited = d.number, true
		c.config.carry(d, "limits.connections", total)
	}
	for _, l := range c.listeners {
		d := l.last["max_connections"]
		if d.on() && limited {
			c.config.carry(d, "limits.connections", total)
		}
		if d.on() && len(c.listeners) > 1 {
			d.report(NoEquivalent, "a node can limit only the connections of all listeners together")
		}
	}
}

// lowestOfListeners converts a limit of each listener into a setting of the cluster.
func (c *converter) lowestOfListeners(name string, fallback int64, key string) {
	lowest, highest := int64(math.MaxInt64), int64(0)
	for _, l := range c.listeners {
		n := fallback
		if d := l.last[name]; d != nil {
			n = d.number
		}
		lowest, highest = min(lowest, n), max(highest, n)
	}
	for _, l := range c.listeners {
		if d := l.last[name]; d != nil {
			c.config.carry(d, key, lowest)
			if lowest != highest {
				d.report(NoEquivalent, "the lowest limit applies to all listeners")
			}
		}
	}
}
