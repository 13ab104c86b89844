package telemetry

import (
	"cmp"
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The attributes for which the semantic conventions have no name.
const (
	attrTenant     = attribute.Key("flotilla.tenant")
	attrOutcome    = attribute.Key("flotilla.outcome")
	attrQoS        = attribute.Key("messaging.mqtt.qos")
	attrRetain     = attribute.Key("messaging.mqtt.retain")
	attrDup        = attribute.Key("messaging.mqtt.dup")
	attrReasonCode = attribute.Key("messaging.mqtt.reason_code")
)

// maxTextBytes limits each text that a client or the receiver chooses.
const maxTextBytes = 512

// Recorder implements session.SpanRecorder. It records nothing before Start.
type Recorder struct {
	cfg      Config
	receiver receiver
	limits   limits
	running  atomic.Pointer[pipeline]
}

// Node describes the node whose spans are recorded.
type Node struct {
	ID, Version string
	// ClusterID must return the same value on all nodes, once they serve clients.
	ClusterID func() string
	Log       *zap.Logger
	Metrics   prometheus.Registerer
}

// New reads the files that a configuration names. It contacts nothing. Its errors begin with the key.
func New(cfg Config) (*Recorder, error) {
	to, err := readReceiver(&cfg)
	if err != nil {
		return nil, err
	}
	return &Recorder{cfg: cfg, receiver: to, limits: limits{maxSpans: uint64(cfg.MaxSpans)}}, nil
}

// Start begins to record and export spans. stop exports what is left, for at most stopTimeout.
func (r *Recorder) Start(n Node) (stop func(), err error) {
	if names := dropEnvironment(); len(names) > 0 {
		n.Log.Warn("OTEL_* environment variables have no effect; use the otel section of the configuration",
			zap.String("event", "config.warning"), zap.Strings("variables", names))
	}
	p, err := newPipeline(r.cfg.ServiceName, r.receiver, n)
	if err != nil {
		return nil, err
	}
	r.running.Store(p)
	n.Log.Info("exporting spans", zap.String("event", "otel.started"), zap.String("endpoint", r.receiver.url))
	return func() {
		r.running.Store(nil)
		p.stop()
	}, nil
}

// StartPublish implements session.SpanRecorder.
func (r *Recorder) StartPublish(tenant string, m *command.Message) session.PublishSpan {
	from, sampled := sample(m, r.cfg.SampleRatio)
	p := r.running.Load()
	if !sampled || p == nil {
		return nil
	}
	spans := 1 + uint64(min(m.QoS, 1)) // with the commit
	if !r.limits.publish(tenant, m, spans) {
		p.limited.Add(float64(spans))
		return nil
	}
	key := fingerprint(tenant, m, from)
	own := idsOf(p.clusterID(), key, from)
	if r.limits.repeated(key) {
		own.spanID = trace.SpanID{} // a span ID must be unique, so this one is random
	}
	ctx := context.WithValue(from.context(from.ids, m.Props), idsKey{}, own)
	attrs := append(attributes("publish", tenant, m.Publisher, m), semconv.MessagingOperationTypeProcess,
		attrQoS.Int(int(m.QoS)), attrRetain.Bool(m.Retain))
	_, span := p.tracer.Start(ctx, "publish", trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(attrs...))
	return &publishSpan{tracer: p.tracer, span: span, commits: m.QoS > 0, retained: m.Retain}
}

// StartDelivery implements session.SpanRecorder.
func (r *Recorder) StartDelivery(tenant string, m *command.Message, d session.SpanDelivery) session.DeliverySpan {
	from, sampled := sample(m, r.cfg.SampleRatio)
	p := r.running.Load()
	if !sampled || p == nil {
		return nil
	}
	key := fingerprint(tenant, m, from)
	if ok, limited := r.limits.delivery(tenant, m, key); !ok {
		if limited {
			p.limited.Inc()
		}
		return nil
	}
	ctx := from.context(idsOf(p.clusterID(), key, from), m.Props)
	attrs := append(attributes("deliver", tenant, d.ClientID, m), semconv.MessagingOperationTypeSend,
		attrQoS.Int(int(d.QoS)), attrRetain.Bool(d.Retain), attrDup.Bool(d.Dup))
	// The conventions reserve the kind PRODUCER for a span whose context the message carries.
	_, span := p.tracer.Start(ctx, "deliver", trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(attrs...))
	return deliverySpan{span}
}

// attributes returns what the spans of publishes and deliveries have in common.
func attributes(operation, tenant, client string, m *command.Message) []attribute.KeyValue {
	attrs := append(make([]attribute.KeyValue, 0, 10),
		semconv.MessagingSystemKey.String("mqtt"), semconv.MessagingOperationName(operation),
		semconv.MessagingDestinationName(clip(m.Topic)), semconv.MessagingMessageBodySize(payloadSize(m)))
	if client != "" {
		attrs = append(attrs, semconv.MessagingClientID(clip(client)))
	}
	if tenant != "" {
		attrs = append(attrs, attrTenant.String(command.TenantName(tenant)))
	}
	return attrs
}

// clip shortens a text to valid UTF-8. One invalid string would make a whole request impossible to encode.
func clip[T string | []byte](text T) string {
	return strings.ToValidUTF8(string(text[:min(len(text), maxTextBytes)]), "")
}

type publishSpan struct {
	tracer            trace.Tracer
	span              trace.Span
	commits, retained bool
	routed            atomic.Pointer[time.Time]
}

func (s *publishSpan) Routed() {
	now := time.Now()
	s.routed.Store(&now)
}

func (s *publishSpan) End(o *session.Outcome) {
	if o == nil {
		s.span.End()
		return
	}
	routed := s.routed.Load()
	now := time.Now()
	switch {
	case o.Err != nil: // its text may name internal addresses
		fail(s.span, "unknown", "the outcome is unknown, so the publisher got no acknowledgement")
	case o.Code.Failed():
		fail(s.span, "refused", cmp.Or(o.Reason, o.Code.String()))
	case o.Code == mqtt.NoMatchingSubscribers:
		outcome := "no_subscribers"
		if o.NoTargets == session.SubscribersOffline {
			outcome = "subscribers_offline"
		}
		s.span.SetAttributes(attrOutcome.String(outcome))
		if routed = cmp.Or(routed, &now); !s.retained {
			routed = nil // nothing was stored
		}
	default:
		s.span.SetAttributes(attrOutcome.String("accepted"))
		routed = cmp.Or(routed, &now) // the outcome can arrive before Routed
	}
	if o.Err == nil {
		s.span.SetAttributes(attrReasonCode.Int(int(o.Code)))
	}
	if s.commits && routed != nil {
		_, commit := s.tracer.Start(trace.ContextWithSpan(context.Background(), s.span), "commit", trace.WithTimestamp(*routed))
		if o.Err != nil || o.Code.Failed() {
			commit.SetStatus(codes.Error, "")
		}
		commit.End(trace.WithTimestamp(now))
	}
	s.span.End()
}

type deliverySpan struct{ span trace.Span }

func (s deliverySpan) End(how session.DeliveryEnd, code mqtt.ReasonCode) {
	switch how {
	case session.DeliveryRejected:
		s.span.SetAttributes(attrReasonCode.Int(int(code)))
		fail(s.span, string(how), code.String())
	case session.DeliveryTimedOut:
		fail(s.span, string(how), "the subscriber has not acknowledged the message yet")
	case session.DeliveryDisconnected:
		fail(s.span, string(how), "the connection closed before the acknowledgement")
	default:
		s.span.SetAttributes(attrOutcome.String(string(how)))
	}
	s.span.End()
}

func fail(span trace.Span, outcome, description string) {
	span.SetAttributes(attrOutcome.String(outcome), semconv.ErrorTypeKey.String(outcome))
	span.SetStatus(codes.Error, description)
}
