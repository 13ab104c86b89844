package sn

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// The reasons that this package adds to flotilla_datagrams_dropped_total.
const (
	dropLength      = "length"        // the length field does not match the datagram or the packet type
	dropType        = "type"          // a reserved packet type
	dropMalformed   = "malformed"     // a reserved topic ID type
	dropForwarder   = "forwarder"     // an encapsulated packet, and sn.forwarders is off
	dropQoSMinusOne = "qos_minus_one" // QoS -1, and sn.qos_minus_one is off
	dropPaused      = "paused"        // the listener takes no new devices
	dropUnknownPeer = "unknown_peer"  // the peer has no connection
	dropUnexpected  = "unexpected"    // the packet does not fit the state of the connection
	dropDuplicate   = "duplicate"     // a retransmission whose original is in progress or complete
	dropQueueFull   = "queue_full"    // the peer sends faster than the node processes
	dropTopicID     = "topic_id"      // a PUBLISH whose topic ID names no topic
	dropRefused     = "refused"       // a PUBLISH that a setting forbids, or a QoS -1 message that was not published
)

// newRetransmissions returns the counter that all listeners of a node share. reg may be nil.
func newRetransmissions(reg prometheus.Registerer) prometheus.Counter {
	c := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "flotilla_sn_retransmissions_total",
		Help: "PUBLISH, PUBREL and REGISTER packets that were sent again because an MQTT-SN device did not accept them.",
	})
	if reg == nil {
		return c
	}
	var exists prometheus.AlreadyRegisteredError
	if errors.As(reg.Register(c), &exists) {
		if shared, ok := exists.ExistingCollector.(prometheus.Counter); ok {
			return shared
		}
	}
	return c
}
