package trace

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// maxItems bounds each list of a record: filters, results, user properties and subscription identifiers.
const maxItems = 32

// bareAckBytes is the size of a CONNACK or an UNSUBACK before MQTT 5. Those of MQTT 5 are always longer. The
// server fills in these packets alike for all versions, and the codec leaves out what a version lacks.
const bareAckBytes = 4

// decode turns an event into a record that shares no memory with it. The caller sets the time and the node.
func decode(e *session.TapEvent, payloadBytes int) view.TraceRecord {
	r := view.TraceRecord{Client: text(e.ClientID, maxNameBytes), Connection: e.Conn}
	if e.Tenant != "" {
		r.Tenant = command.TenantName(e.Tenant)
	}
	if e.Peer != nil {
		r.Peer = e.Peer.String()
	}
	if e.Type == 0 {
		r.Type, r.Reason, r.Message = view.TraceClosed, e.Cause, text(e.Detail, maxNameBytes)
		return r
	}
	d := decoder{TracePacket: &view.TracePacket{Type: e.Type.String(), Bytes: e.Size}, payloadBytes: payloadBytes}
	r.Type, r.Direction, r.Packet = view.TracePacketSeen, "in", d.TracePacket
	if e.Out {
		r.Direction = "out"
	}
	switch e.Type {
	case mqtt.TypePublish:
		d.publish(&e.Publish)
	case mqtt.TypePuback, mqtt.TypePubrec, mqtt.TypePubrel, mqtt.TypePubcomp:
		d.PacketID = e.Ack.PacketID
		d.reason(e.Ack.Code, e.Ack.ReasonString)
		d.userProperties(e.Ack.UserProps, false)
	case mqtt.TypeConnect:
		d.text("listener", e.Listener)
		d.text("transport", e.Transport)
	}
	d.packet(e.Packet)
	return r
}

// decoder fills in one packet. It names each field that it shows, so a new field of the codec stays hidden.
type decoder struct {
	*view.TracePacket
	payloadBytes int
}

func (d decoder) set(name string, value any, present bool) {
	if !present {
		return
	}
	if d.Fields == nil {
		d.Fields = map[string]any{}
	}
	d.Fields[name] = value
}

func (d decoder) text(name, value string) {
	if value != "" {
		d.set(name, text(value, maxValueBytes), true)
	}
}

func (d decoder) reason(code mqtt.ReasonCode, reasonString string) {
	n := byte(code)
	d.ReasonCode, d.Reason = &n, code.String()
	d.text("reason_string", reasonString)
}

// firstItems returns the items of a list that a record shows, and notes how many it leaves out.
func firstItems[T any](d decoder, name string, list []T) []T {
	d.set(name+"_omitted", len(list)-maxItems, len(list) > maxItems)
	return list[:min(len(list), maxItems)]
}

// userProperties lists the names of user properties. Their values are either application data or, outside of
// messages, often credentials.
func (d decoder) userProperties(props []mqtt.UserProperty, values bool) {
	var list []string
	for _, p := range firstItems(d, "user_properties", props) {
		name, value := text(p.Key, maxValueBytes), hidden
		if values && !namesSecret(name) {
			value = text(p.Value, maxValueBytes)
		}
		list = append(list, name+"="+value)
	}
	d.set("user_properties", list, list != nil)
}

func (d decoder) packet(packet mqtt.Packet) {
	switch p := packet.(type) {
	case *mqtt.Connect:
		d.connect(p)
	case *mqtt.Connack:
		d.connack(p)
	case *mqtt.Subscribe:
		d.PacketID = p.PacketID
		for _, f := range firstItems(d, "filters", p.Filters) {
			d.Filters = append(d.Filters, view.TraceFilter{
				Filter: text(f.Filter, maxNameBytes), QoS: &f.QoS,
				NoLocal: f.NoLocal, RetainAsPublished: f.RetainAsPublished, RetainHandling: f.RetainHandling,
			})
		}
		d.set("subscription_id", p.SubscriptionID, p.SubscriptionID != 0)
		d.userProperties(p.UserProps, false)
	case *mqtt.Unsubscribe:
		d.PacketID = p.PacketID
		for _, f := range firstItems(d, "filters", p.Filters) {
			d.Filters = append(d.Filters, view.TraceFilter{Filter: text(f, maxNameBytes)})
		}
		d.userProperties(p.UserProps, false)
	case *mqtt.Suback:
		d.results(p.PacketID, p.Codes, p.ReasonString, true)
	case *mqtt.Unsuback:
		if d.PacketID = p.PacketID; d.Bytes != bareAckBytes {
			d.results(p.PacketID, p.Codes, p.ReasonString, false)
		}
	case *mqtt.Disconnect:
		d.reason(p.Code, p.ReasonString)
		d.set("session_expiry_s", p.SessionExpiry, p.HasSessionExpiry)
		d.text("server_reference", p.ServerReference)
		d.userProperties(p.UserProps, false)
	case *mqtt.Auth:
		d.reason(p.Code, "")
		d.text("auth_method", p.AuthMethod)
		d.userProperties(p.UserProps, false)
	}
}

func (d decoder) results(id uint16, codes []mqtt.ReasonCode, reasonString string, grants bool) {
	d.PacketID = id
	for _, code := range firstItems(d, "results", codes) {
		result := code.String()
		if grants && !code.Failed() {
			result = fmt.Sprintf("Granted QoS %d", byte(code))
		}
		d.Results = append(d.Results, result)
	}
	d.text("reason_string", reasonString)
}

func (d decoder) connect(p *mqtt.Connect) {
	d.set("version", p.Version.String(), true)
	d.set("clean_start", p.CleanStart, true)
	d.set("keep_alive_s", p.KeepAlive, true)
	d.set("bridge", true, p.Bridge)
	d.set("user", hidden, p.HasUsername)
	d.set("user", text(recording.UserName(p.Username), maxValueBytes), p.Username != "")
	d.set("password", hidden, p.HasPassword)
	d.text("auth_method", p.AuthMethod)
	d.set("session_expiry_s", p.SessionExpiry, p.HasSessionExpiry)
	d.set("receive_maximum", p.ReceiveMaximum, limited(p.ReceiveMaximum))
	d.set("topic_alias_maximum", p.TopicAliasMaximum, p.TopicAliasMaximum != 0)
	d.set("maximum_packet_size", p.MaximumPacketSize, p.MaximumPacketSize != 0)
	d.userProperties(p.UserProps, false)
	if w := p.Will; w != nil {
		d.message([]byte(w.Topic), w.Payload, len(w.Payload), w.QoS, w.Retain)
		d.set("will_delay_s", w.Delay, w.Delay != 0)
		d.set("will_expiry_s", w.Expiry, w.HasExpiry)
	}
}

// limited reports whether a Receive Maximum differs from the default.
func limited(receiveMaximum uint16) bool { return receiveMaximum != 0 && receiveMaximum != 65535 }

func (d decoder) connack(p *mqtt.Connack) {
	d.reason(p.Code, p.ReasonString)
	d.set("session_present", p.SessionPresent, !p.Code.Failed())
	if d.Bytes == bareAckBytes {
		code, ok := p.Code.ReturnCode()
		d.set("return_code", code, ok)
		return
	}
	d.set("session_expiry_s", p.SessionExpiry, p.HasSessionExpiry)
	d.set("receive_maximum", p.ReceiveMaximum, limited(p.ReceiveMaximum))
	d.set("maximum_qos", p.MaximumQoS, p.HasMaximumQoS)
	d.set("retain_available", false, p.RetainUnavailable)
	d.set("maximum_packet_size", p.MaximumPacketSize, p.MaximumPacketSize != 0)
	d.set("topic_alias_maximum", p.TopicAliasMaximum, p.TopicAliasMaximum != 0)
	d.set("server_keep_alive_s", p.ServerKeepAlive, p.HasServerKeepAlive)
	d.text("assigned_client_id", p.AssignedClientID)
	d.text("server_reference", p.ServerReference)
	d.text("auth_method", p.AuthMethod)
	d.userProperties(p.UserProps, true)
}

func (d decoder) publish(p *mqtt.Publish) {
	d.PacketID, d.Dup = p.PacketID, p.Dup
	d.message(p.Topic, p.Payload, len(p.Payload)+p.ContentSize, p.QoS, p.Retain)
	d.set("topic_alias", p.TopicAlias, p.TopicAlias != 0)
	d.set("expiry_s", p.Expiry, p.HasExpiry)
	if len(p.SubscriptionIDs) > 0 {
		d.set("subscription_ids", slices.Clone(firstItems(d, "subscription_ids", p.SubscriptionIDs)), true)
	}
	if len(p.Props) == 0 {
		return
	}
	props, _ := mqtt.ParseMessageProps(p.Props) // the codec checked them when the message arrived
	d.set("payload_is_utf8", true, props.PayloadIsUTF8)
	d.text("content_type", props.ContentType)
	d.text("response_topic", props.ResponseTopic)
	d.userProperties(props.UserProperties, d.payloadBytes > 0)
	if data := props.Correlation; data != nil && d.payloadBytes > 0 {
		shown := recording.WithoutJWT(string(data[:min(len(data), maxValueBytes)]))
		d.text("correlation_data_hex", hex.EncodeToString([]byte(shown)))
	} else {
		d.set("correlation_data_hex", hidden, data != nil)
	}
}

// message shows the beginning of a payload. payload is empty if the payload is in a file: reading it would
// block the client.
func (d decoder) message(topic, payload []byte, size int, qos byte, retain bool) {
	m := &view.TraceMessage{Topic: text(topic, maxNameBytes), QoS: qos, Retain: retain, PayloadBytes: size}
	if d.Message = m; d.payloadBytes == 0 {
		return
	}
	m.Truncated = min(len(payload), d.payloadBytes) < size
	if start := wholeRunes(payload, d.payloadBytes); len(start) > 0 && utf8.Valid(start) {
		m.Payload = recording.WithoutJWT(string(start))
		return
	}
	start := payload[:min(len(payload), d.payloadBytes)]
	m.PayloadBase64 = base64.StdEncoding.EncodeToString([]byte(recording.WithoutJWT(string(start))))
}

// sizeOf estimates the memory of a record, in bytes.
func sizeOf(r *view.TraceRecord) int {
	const fixed, perItem = 512, 64
	n := fixed + len(r.Client) + len(r.Message)
	for i := range r.Values {
		v := &r.Values[i]
		n += perItem + len(v.Topic) + len(v.Client) + len(v.Payload) + len(v.PayloadBase64)
	}
	p := r.Packet
	if p == nil {
		return n
	}
	if m := p.Message; m != nil {
		n += len(m.Topic) + len(m.Payload) + len(m.PayloadBase64)
	}
	n += perItem * (len(p.Filters) + len(p.Results) + len(p.Fields))
	for i := range p.Filters {
		n += len(p.Filters[i].Filter)
	}
	for _, value := range p.Fields {
		switch v := value.(type) {
		case string:
			n += len(v)
		case []string:
			for _, s := range v {
				n += perItem + len(s)
			}
		}
	}
	return n
}
