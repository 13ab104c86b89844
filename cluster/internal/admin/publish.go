package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tracecontext"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Messages that operators publish. They are held to the limits of clients.

// BeginPublish publishes an operator's message. It returns when the order is fixed: a later publish comes
// behind this one. The returned function waits for the commit, as a PUBACK does. It gives a refusal for a
// message that a client could not publish either.
func (ad *Admin) BeginPublish(ctx context.Context, m *view.Message) func() (view.Published, error) {
	once := onceOf(ctx, m)
	limits := ad.tenantLimits(ctx)
	msg, err := ad.newTracedMessage(ctx, &limits, m)
	if _, unsupported := router.PublishTarget([]byte(m.Topic)); unsupported != nil {
		ad.server.LogRefusedPublish(view.TenantOf(ctx), "", m.Topic, unsupported)
	}
	if err == nil {
		err = ad.checkControlCharacters(msg)
	}
	if err == nil && router.IsDelayed(msg.Topic) {
		err = ad.prepareDelayed(ctx, msg.Topic)
	}
	if err == nil {
		err = ad.limits.Quotas.Pace(ctx, view.TenantOf(ctx), len(msg.Topic)+len(msg.Props)+len(msg.Payload))
	}
	if err != nil {
		return func() (view.Published, error) { return view.Published{}, err }
	}
	wait := ad.beginOnce(ctx, msg, once)
	return func() (view.Published, error) {
		out, err := wait()
		id := msg.ID
		switch {
		case err != nil:
			return out, err
		case once != nil && once.Conflict:
			return view.Published{}, view.Refuse(view.CodeInvalid,
				"this Idempotency-Key was already used for a different message on this topic: use a new key for each request")
		case once != nil && once.FirstAt != 0:
			id, out.Replayed = once.MessageID(once.FirstAt), true
		}
		out.ID = cmp.Or(m.Properties.User[terms.ID], id.String())
		return out, nil
	}
}

// StoresIdempotencyKeys reports whether BeginPublish may be called with view.Message.IdempotencyKey.
func (ad *Admin) StoresIdempotencyKeys() bool {
	return ad.groups.View().FeatureLevel >= local.FeatureCommands
}

// onceOf returns the idempotency key of a message, or nil. Its content leaves out the trace context, which differs
// between attempts.
func onceOf(ctx context.Context, m *view.Message) *gateway.Once {
	if m.IdempotencyKey == "" {
		return nil
	}
	key := sha256.Sum256([]byte(view.TenantOf(ctx) + "\x00" + m.Topic + "\x00" + m.IdempotencyKey))
	content, _ := json.Marshal(m) // it has only strings and numbers
	return &gateway.Once{Key: command.PublishKey{Hash: [16]byte(key[:]), Content: xxhash.Sum64(content)}}
}

func (ad *Admin) checkControlCharacters(m *command.Message) error {
	if !ad.Cfg.Session.RefuseControlCharacters {
		return nil
	}
	if found := mqtt.CheckControlCharacters(m.Topic, m.Props); found != nil {
		return view.Refuse(view.CodeInvalid, "topic %q: %v, and limits.refuse_control_characters is true", m.Topic, found)
	}
	return nil
}

// tenantLimits returns the limits for the clients of the tenant in ctx.
func (ad *Admin) tenantLimits(ctx context.Context) session.Limits {
	limits := ad.server.Limits()
	if t := ad.groups.View().Roster.Tenant(view.TenantOf(ctx)); t != nil && t.Limits[command.ClientPacketSize] > 0 {
		limits.MaxPacketSize = uint32(min(uint64(limits.MaxPacketSize), t.Limits[command.ClientPacketSize]))
	}
	return limits
}

func (ad *Admin) begin(ctx context.Context, m *command.Message) func() (view.Published, error) {
	return ad.beginOnce(ctx, m, nil)
}

func (ad *Admin) beginOnce(ctx context.Context, m *command.Message, once *gateway.Once) func() (view.Published, error) {
	if len(ad.groups.Lanes()) == 0 {
		return func() (view.Published, error) { return view.Published{}, local.ErrNoLeader }
	}
	m.PublishedAt = ad.Now()
	m.ID = ad.gateway.NewID(m.PublishedAt)
	publisher := session.Publisher(ad.gateway)
	if once != nil {
		m.ID, publisher = once.MessageID(m.PublishedAt), ad.gateway.WithKey(once)
	}
	ch := make(chan session.Outcome, 1)
	ad.server.SpanPublisher(publisher).Publish(ctx, view.TenantOf(ctx), m, func(o session.Outcome) { ch <- o })
	return func() (view.Published, error) {
		select {
		case o := <-ch:
			return ad.published(o)
		case <-ctx.Done():
			if len(ch) > 0 { // later messages of the request have used up its time
				return ad.published(<-ch)
			}
			return view.Published{}, context.Cause(ctx)
		}
	}
}

// published says in words what a PUBACK would have said.
func (ad *Admin) published(o session.Outcome) (view.Published, error) {
	if o.Err != nil {
		return view.Published{}, o.Err
	}
	if !o.Code.Failed() {
		return view.Published{ReasonCode: byte(o.Code), Reason: o.Code.String()}, nil
	}
	if o.Reason == local.DropStateFull {
		return view.Published{}, view.Refuse(view.CodeLimitExceeded,
			"the cluster has no memory for new retained topics and deduplication IDs: see the alarm state_full")
	}
	if o.Reason == local.DropDiskLow {
		return view.Published{}, fmt.Errorf("the publish was refused and not stored, because a disk is short of space: %w", view.ErrStorageFull)
	}
	err := local.ErrNoLeader
	switch o.Code {
	case mqtt.QuotaExceeded, mqtt.MessageRateTooHigh:
		err = view.ErrLimitExceeded
	case mqtt.TopicNameInvalid, mqtt.PayloadFormatInvalid, mqtt.PacketTooLarge, mqtt.RetainNotSupported, mqtt.QoSNotSupported:
		err = view.ErrInvalid
	}
	return view.Published{}, fmt.Errorf("the publish was refused: %s (0x%02x): %w", o.Code, byte(o.Code), err)
}

// newTracedMessage is newMessage with the trace context of the request, if this node exports spans. The context
// travels in user properties, because the nodes that deliver a message derive their spans from it. It is left
// out if the message would be refused with it.
func (ad *Admin) newTracedMessage(ctx context.Context, l *session.Limits, m *view.Message) (*command.Message, error) {
	if ad.Cfg.Session.Spans == nil {
		return newMessage(l, m)
	}
	if user, ok := tracecontext.Inject(ctx, m.Properties.User); ok {
		traced := *m
		traced.Properties.User = user
		if msg, err := newMessage(l, &traced); err == nil {
			return msg, nil
		}
	}
	return newMessage(l, m)
}

// newMessage checks a message against the limits of clients and converts it. A refusal names the setting
// behind the limit, for the caller of the API.
func newMessage(l *session.Limits, m *view.Message) (*command.Message, error) {
	bad := func(format string, args ...any) (*command.Message, error) {
		return nil, view.Refuse(view.CodeInvalid, format, args...)
	}
	if err := router.CheckTopic([]byte(m.Topic), l.MaxTopicBytes, 0); err != nil {
		return bad("topic %q: %v", m.Topic, err)
	}
	target, err := router.PublishTarget([]byte(m.Topic))
	if err == nil { // as for clients, the levels of $delayed/SECONDS/ do not count
		err = router.CheckTopic(target, 0, l.MaxTopicLevels)
	}
	if err != nil {
		return bad("topic %q: %v", m.Topic, err)
	}
	payload := []byte(m.Payload)
	if m.PayloadBase64 != "" {
		var err error
		if payload, err = base64.StdEncoding.DecodeString(m.PayloadBase64); err != nil {
			return bad("payload_base64 is not base64")
		}
	}
	props, err := messageProps(&m.Properties)
	if err != nil {
		return bad("properties: %v", err)
	}
	packet := mqtt.Publish{Topic: []byte(m.Topic), Payload: payload, QoS: m.QoS, Props: props, HasExpiry: m.Properties.ExpiryS != nil}
	size := mqtt.PublishSize(mqtt.V5, &packet)
	switch {
	case session.BrokerTopic(target):
		return bad("topic %q is reserved for the broker", m.Topic)
	case m.QoS > l.MaxQoS:
		return bad("qos is %d: the setting mqtt.max_qos allows at most %d", m.QoS, l.MaxQoS)
	case m.Retain && !l.RetainAvailable:
		return bad("retain is true: the setting mqtt.retain_available turns retained messages off")
	case m.Properties.PayloadIsUTF8 && !utf8.Valid(payload):
		return bad("properties.payload_is_utf8 is true, but the payload is not UTF-8")
	case size > int(l.MaxPacketSize):
		return bad("the message has %d bytes with its topic and properties: the setting mqtt.max_packet_size allows at most %d", size, l.MaxPacketSize)
	}
	out := &command.Message{Topic: []byte(m.Topic), Payload: payload, Props: props, QoS: m.QoS, Retain: m.Retain}
	if s := m.Properties.ExpiryS; s != nil {
		out.HasExpiry, out.Expiry = true, *s
	}
	return out, nil
}

// messageProps are the properties as they stand in a packet.
func messageProps(p *view.Properties) ([]byte, error) {
	m := mqtt.MessageProps{PayloadIsUTF8: p.PayloadIsUTF8, ContentType: p.ContentType, ResponseTopic: p.ResponseTopic}
	if p.CorrelationBase64 != "" {
		var err error
		if m.Correlation, err = base64.StdEncoding.DecodeString(p.CorrelationBase64); err != nil {
			return nil, fmt.Errorf("correlation_data_base64: %w", err)
		}
	}
	for _, k := range slices.Sorted(maps.Keys(p.User)) {
		m.UserProperties = append(m.UserProperties, mqtt.UserProperty{Key: k, Value: p.User[k]})
	}
	return m.Append(nil)
}

// checkTopic checks a topic against the current settings.
func (ad *Admin) checkTopic(topic string) error {
	l := ad.server.Limits()
	if err := router.CheckTopic([]byte(topic), l.MaxTopicBytes, l.MaxTopicLevels); err != nil {
		return fmt.Errorf("topic %q: %w: %w", topic, err, view.ErrInvalid)
	}
	return nil
}

// checkFilter checks a filter against the current settings.
func (ad *Admin) checkFilter(filter string) error {
	l := ad.server.Limits()
	if err := router.CheckFilter(filter, l.MaxTopicBytes, l.MaxTopicLevels); err != nil {
		return fmt.Errorf("filter %q: %w: %w", filter, err, view.ErrInvalid)
	}
	return nil
}
