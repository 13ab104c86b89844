package session_test

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// refusalProtocol is one way in which a publish reaches the server.
type refusalProtocol struct {
	name    string
	version mqtt.Version // the MQTT-SN gateway translates to MQTT 5
	client  string       // empty without a connection
	device  bool
}

var refusalProtocols = []refusalProtocol{
	{name: "MQTT 3.1", version: mqtt.V31, client: "d"},
	{name: "MQTT 3.1.1", version: mqtt.V311, client: "d"},
	{name: "MQTT 5", version: mqtt.V5, client: "d"},
	{name: "MQTT-SN", version: mqtt.V5, client: "d", device: true},
	{name: "MQTT-SN without a connection", device: true},
}

// refusalReason is one reason to refuse a publish.
type refusalReason struct {
	name, label string
	code        mqtt.ReasonCode // Success if the outcome is unknown
	// closes labels the close of a connection on which no acknowledgement can carry the code.
	closes string
	// fatal means that the connection closes even if one could.
	fatal bool
	// backend means that the backend refuses the publish, and so writes the journal record.
	backend bool

	topic, payload string
	props          []byte
	retain         bool
	config         func(*session.Config)
	cause          func(*tableRig)
	// applies selects the cases in which the reason can occur. Nil selects all.
	applies func(*refusalCase) bool
}

var refusalReasons = []refusalReason{
	{
		name: "too many levels", label: "topic_invalid", code: mqtt.TopicNameInvalid, closes: "protocol",
		topic: "a/b/c/d/e", config: func(c *session.Config) { c.MaxTopicLevels = 4 },
	},
	{
		name: "topic too long", label: "topic_invalid", code: mqtt.TopicNameInvalid, closes: "protocol",
		topic: strings.Repeat("t", 65), config: func(c *session.Config) { c.MaxTopicBytes = 64 },
	},
	{name: "delayed topic", label: "topic_delayed", code: mqtt.TopicNameInvalid, closes: "refused", topic: "$delayed/soon/t"},
	{
		name: "delay too long", label: "delay_too_long", code: mqtt.TopicNameInvalid, closes: "refused", topic: "$delayed/5/t",
		cause: func(r *tableRig) { r.cl.Set(func(f *sessiontest.Faults) { f.MaxDelayS = 4 }) },
	},
	{name: "stream topic", label: "topic_stream", code: mqtt.TopicNameInvalid, closes: "refused", topic: "$stream/s"},
	{name: "foreign topic", label: "topic_foreign", code: mqtt.TopicNameInvalid, closes: "refused", topic: "$q/t"},
	{name: "exclusive topic", label: "topic_exclusive", code: mqtt.TopicNameInvalid, closes: "refused", topic: "$exclusive/t"},
	{name: "queue topic", label: "topic_queue", code: mqtt.TopicNameInvalid, closes: "refused", topic: "$queue/t"},
	{name: "broker topic", label: "denied", code: mqtt.NotAuthorized, closes: "refused", topic: "$SYS/t"},
	{
		name: "denied by cluster rules", label: "denied", code: mqtt.NotAuthorized, closes: "refused",
		cause: func(r *tableRig) { r.server.Enforce(fewer{prefix: "t", barred: "nobody"}) },
	},
	{
		name: "denied by an ACL file", label: "denied", code: mqtt.NotAuthorized, closes: "refused",
		config: func(c *session.Config) { c.Authorizer = fewer{prefix: "t", barred: "nobody"} },
	},
	{
		name: "user disabled", label: "denied", code: mqtt.NotAuthorized, closes: "auth", fatal: true,
		cause:   func(r *tableRig) { r.server.Enforce(fewer{barred: "d"}) },
		applies: (*refusalCase).connected, // Without a connection, the login fails instead.
	},
	{
		name: "invalid UTF-8", label: "payload_format", code: mqtt.PayloadFormatInvalid, closes: "protocol",
		payload: "\xff", props: []byte{byte(mqtt.PropPayloadFormat), 1},
		applies: func(tc *refusalCase) bool { return tc.protocol.version == mqtt.V5 && !tc.protocol.device },
	},
	{
		name: "retain not available", label: "other", code: mqtt.RetainNotSupported, closes: "protocol", fatal: true,
		retain: true, config: func(c *session.Config) { c.RetainAvailable = false },
	},
	{
		name: "QoS not supported", label: "other", code: mqtt.QoSNotSupported, closes: "protocol", fatal: true,
		config: func(c *session.Config) { c.MaxQoS = 0 }, applies: (*refusalCase).acknowledged,
	},
	{
		name: "packet too large", label: "too_large", code: mqtt.PacketTooLarge, closes: "protocol", fatal: true,
		payload: strings.Repeat("x", 1024), config: func(c *session.Config) { c.MaxPacketSize = 1024 },
	},
	{
		name: "client rate", label: "client_rate", code: mqtt.QuotaExceeded,
		config: func(c *session.Config) { c.ClientMessages = 1 },
		cause: func(r *tableRig) {
			for range 10 {
				_ = r.publishUnconnected(pub("earlier", "x", 0, 0)) // These use up the burst.
			}
		},
		applies: func(tc *refusalCase) bool { return !tc.connected() }, // A connection is throttled instead.
	},
	{
		name: "queue full", label: "inbox_full", code: mqtt.QuotaExceeded, closes: "refused", backend: true,
		cause:   func(r *tableRig) { r.cl.Set(func(f *sessiontest.Faults) { f.Refuse = mqtt.QuotaExceeded }) },
		applies: (*refusalCase).acknowledged,
	},
	{
		name: "no leader", label: "no_leader", closes: "unavailable", fatal: true, backend: true,
		cause:   func(r *tableRig) { r.cl.Set(func(f *sessiontest.Faults) { f.Unavailable = true }) },
		applies: (*refusalCase).acknowledged,
	},
}

type refusalCase struct {
	reason   *refusalReason
	protocol refusalProtocol
	qos      byte
	drop     bool // Config.DropDenied
}

func (tc *refusalCase) connected() bool    { return tc.protocol.client != "" }
func (tc *refusalCase) acknowledged() bool { return tc.qos > 0 }

// TestRefusalTable checks that a refusal is reported in the same way for every protocol and QoS. Only the answer
// to the client depends on them.
func TestRefusalTable(t *testing.T) {
	for i := range refusalReasons {
		reason := &refusalReasons[i]
		for _, protocol := range refusalProtocols {
			for qos := range byte(3) {
				tc := &refusalCase{reason, protocol, qos, false}
				if qos > 0 && !tc.connected() || reason.applies != nil && !reason.applies(tc) {
					continue
				}
				name := fmt.Sprintf("%s/%s/QoS %d", reason.name, protocol.name, qos)
				runTableCase(t, name, cmp.Or(reason.topic, "t"), reason.config, tc.run)
				dropping := &refusalCase{reason, protocol, qos, true}
				runTableCase(t, name+"/drop", cmp.Or(reason.topic, "t"), dropping.dropDenied, dropping.run)
			}
		}
	}
}

func (tc *refusalCase) dropDenied(c *session.Config) {
	if c.DropDenied = true; tc.reason.config != nil {
		tc.reason.config(c)
	}
}

func (r *tableRig) publishUnconnected(p *mqtt.Publish) error {
	return r.server.PublishUnconnected(r.Context(), session.Meta{Listener: "sn", Transport: "sn"},
		session.UnconnectedPublish{Topic: string(p.Topic), Payload: p.Payload, Retain: p.Retain})
}

func (tc *refusalCase) run(r *tableRig) {
	var c *sessiontest.Client
	if !tc.protocol.device {
		c = r.open(tc.protocol.version, tc.protocol.client)
	} else if tc.connected() {
		c = r.device(mqtt.Connect{}).Client
	}
	settle()
	if tc.reason.cause != nil {
		tc.reason.cause(r)
	}
	r.begin()
	routed := r.cl.Published()
	p := pub(r.topic, cmp.Or(tc.reason.payload, "x"), tc.qos, uint16(tc.qos))
	p.Props, p.Retain = tc.reason.props, tc.reason.retain
	var refused *session.RefusedError
	if c != nil {
		c.MustSend(r.T, p)
		r.receiveAll(c)
	} else if errors.As(r.publishUnconnected(p), &refused) {
		r.notef("error %#x", byte(refused.Code))
	}
	r.check(append(tc.wantAnswer(), tc.wantReports()...))
	if r.cl.Published() != routed {
		r.Error("the refused message was routed")
	}
}

// wantAnswer returns what the client sees, and its counters if it stays connected.
func (tc *refusalCase) wantAnswer() (want factList) {
	reason, version := tc.reason, tc.protocol.version
	denied := reason.code == mqtt.NotAuthorized && !reason.fatal
	switch {
	case !tc.connected():
		want.addf("error %#x", byte(reason.code))
		return want
	case denied && tc.qos == 0: // The message is discarded silently.
	case denied && (version == mqtt.V31 || version == mqtt.V311 && tc.drop): // The client is not informed.
		want.addPacket(tc.ack(mqtt.Success))
		want.addf("metric messages_dropped{publish_denied} +1")
	case version == mqtt.V5 && tc.qos > 0 && !reason.fatal:
		want.addPacket(tc.ack(reason.code))
	default:
		if version == mqtt.V5 && reason.code.Failed() {
			want.addPacket(&mqtt.Disconnect{Code: reason.code})
		}
		want.addf("metric connections_closed{%s} +1", reason.closes)
		return append(want, "connection closed")
	}
	if denied {
		want.addf("client denied +1")
	}
	return append(want, "client in +1")
}

func (tc *refusalCase) ack(code mqtt.ReasonCode) mqtt.Packet {
	if tc.qos == 2 {
		return &mqtt.Pubrec{Code: code}
	}
	return &mqtt.Puback{Code: code}
}

// wantReports returns the metrics, the journal records and the span.
func (tc *refusalCase) wantReports() (want factList) {
	reason, client := tc.reason, tc.protocol.client
	if reason.code == mqtt.PacketTooLarge && tc.connected() {
		return nil // The codec stops at the fixed header, so there is no message to report.
	}
	want.addf("metric publish_received{%d} +1", tc.qos)
	want.addf("metric publish_refused{%s} +1", reason.label)
	want.addf("span publish client=%q qos=%d", client, tc.qos)
	if reason.code.Failed() {
		want.addf("span end %#x", byte(reason.code))
	} else {
		want.addf("span end with an error")
	}
	if !reason.backend {
		rec := journal.Record{Kind: journal.Published, Client: client, QoS: tc.qos, Code: byte(reason.code), Reason: reason.label}
		if reason.retain {
			rec.Flags = journal.Retain
		}
		want.addRecord(&rec)
	}
	if reason.code == mqtt.NotAuthorized {
		want.addf("metric acl_denied{publish} +1")
		want.addRecord(&journal.Record{Kind: journal.Denied, Client: client, Reason: "publish"})
	}
	return want
}
