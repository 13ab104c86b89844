package view

import (
	"context"
	"time"
)

// The defaults and limits of a live trace.
const (
	TraceDefaultDuration = 5 * time.Minute
	TraceMaxDuration     = time.Hour
	TraceDefaultBytes    = 16 << 20
	TraceMinBytes        = 1 << 10
	TraceMaxBytes        = 256 << 20
	TraceMaxPayloadBytes = 16 << 10
)

// TraceQuery describes a live trace. It needs at least one of Client, Topic and Address, and a packet must
// match all that are set.
type TraceQuery struct {
	// Client is a client ID, Topic a topic filter, and Address an IP address or a CIDR block.
	Client, Topic, Address string
	// PayloadBytes is how much of each payload is shown. 0 hides payloads.
	PayloadBytes int
	// Duration is the time after which the trace ends. 0 means TraceDefaultDuration.
	Duration time.Duration
	// MaxBytes is the size of the JSON records at which the trace ends. 0 means TraceDefaultBytes.
	MaxBytes int64
}

// TraceStream is a running trace.
type TraceStream interface {
	// Next waits for records. It returns none when ctx ends. The first record has the type TraceStarted.
	// After a record of type TraceEnded, Next must not be called again.
	Next(ctx context.Context) []TraceRecord
	// Close ends the trace on all nodes.
	Close()
}

// The types of a TraceRecord.
const (
	TraceStarted     = "started"      // the trace runs on the nodes that the record lists
	TracePacketSeen  = "packet"       // a packet from or to a client
	TraceClosed      = "closed"       // a connection has ended
	TraceDropped     = "dropped"      // a node has dropped records because the reader is too slow
	TraceNodeMissing = "node_missing" // a node does not take part
	TraceNodeJoined  = "node_joined"  // a node takes part from now on, or again
	TraceHeartbeat   = "heartbeat"    // nothing has happened for a while
	TraceEnded       = "ended"        // the last record
)

// The reasons of a record of type TraceEnded.
const (
	TraceEndDuration = "duration"
	TraceEndSize     = "size"
	TraceEndRevoked  = "revoked"
	TraceEndShutdown = "shutdown"
)

// TraceRecord is one line of a live trace or a topic watch.
type TraceRecord struct {
	Type       string       `json:"type" enum:"started,packet,closed,dropped,node_missing,node_joined,heartbeat,ended,messages,retained,retained_end" doc:"Only a topic watch has the last three."`
	At         time.Time    `json:"at" doc:"The time on the node that made the record."`
	Node       string       `json:"node,omitempty" doc:"The node that the record is about."`
	Tenant     string       `json:"tenant,omitempty" doc:"Absent for the default tenant, and if the tenant is not known."`
	Client     string       `json:"client,omitempty" doc:"Client ID."`
	Peer       string       `json:"peer,omitempty" doc:"The client's address and port."`
	Connection uint64       `json:"connection,omitempty" doc:"Identifies the connection within the node's process."`
	Direction  string       `json:"direction,omitempty" enum:"in,out" doc:"in: from the client. out: put into the client's send buffer."`
	Packet     *TracePacket `json:"packet,omitempty"`
	Reason     string       `json:"reason,omitempty" doc:"For closed, the kind of cause. For ended: duration, size, revoked or shutdown. For retained_end: complete, limit, or failed, after which the node tries again."`
	Message    string       `json:"message,omitempty" doc:"An explanation for people."`
	Nodes      []string     `json:"nodes,omitempty" doc:"For started, the nodes that take part."`
	Dropped    uint64       `json:"dropped,omitempty" doc:"For dropped, the records that are missing here. For ended, the sum of these."`
	Values     []TopicValue `json:"values,omitempty" doc:"For messages and retained."`
}

// TracePacket is a decoded MQTT packet without its secrets.
type TracePacket struct {
	Type       string         `json:"type" doc:"The packet type, such as PUBLISH."`
	Bytes      int            `json:"bytes" doc:"Size on the wire."`
	PacketID   uint16         `json:"packet_id,omitempty"`
	Dup        bool           `json:"dup,omitempty"`
	ReasonCode *byte          `json:"reason_code,omitempty" doc:"The MQTT 5 reason code, or its equivalent for older versions."`
	Reason     string         `json:"reason,omitempty" doc:"The name of the reason code."`
	Message    *TraceMessage  `json:"message,omitempty" doc:"The message of a PUBLISH, or the will of a CONNECT."`
	Filters    []TraceFilter  `json:"filters,omitempty" doc:"Of SUBSCRIBE and UNSUBSCRIBE."`
	Results    []string       `json:"results,omitempty" doc:"Of SUBACK and UNSUBACK: the result for each filter."`
	Fields     map[string]any `json:"fields,omitempty" doc:"Other flags and properties of the packet, by name."`
}

// TraceMessage is an application message in a trace.
type TraceMessage struct {
	Topic         string `json:"topic"`
	QoS           byte   `json:"qos"`
	Retain        bool   `json:"retain"`
	PayloadBytes  int    `json:"payload_bytes" doc:"Size of the whole payload."`
	Payload       string `json:"payload,omitempty" doc:"The beginning of the payload, if it was requested and is UTF-8."`
	PayloadBase64 string `json:"payload_base64,omitempty" doc:"The beginning of the payload, if it was requested and is not UTF-8."`
	Truncated     bool   `json:"truncated,omitempty" doc:"The payload was requested, and only a part of it, or nothing, is shown."`
}

// TraceFilter is a topic filter in a trace.
type TraceFilter struct {
	Filter            string `json:"filter"`
	QoS               *byte  `json:"qos,omitempty" doc:"Absent in UNSUBSCRIBE."`
	NoLocal           bool   `json:"no_local,omitempty"`
	RetainAsPublished bool   `json:"retain_as_published,omitempty"`
	RetainHandling    byte   `json:"retain_handling,omitempty"`
}
