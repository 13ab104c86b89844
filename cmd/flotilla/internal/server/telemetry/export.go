package telemetry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/outbound"
)

const (
	// maxQueued limits the spans that have ended and are not yet exported. A span has at most about 4 KiB. When
	// the queue is full, new spans are dropped and counted.
	maxQueued = 4096
	// batchDelay is how long a span waits for others to share its request.
	batchDelay = time.Second
	// exportTimeout limits one batch, with its retries.
	exportTimeout = 10 * time.Second
	// stopTimeout limits the export of the last spans.
	stopTimeout = 500 * time.Millisecond
	// warnInterval is the minimum time between two warnings.
	warnInterval = time.Minute
)

// pipeline is the SDK's tracer with its exporter.
type pipeline struct {
	tracer    trace.Tracer
	clusterID func() string
	limited   prometheus.Counter
	provider  *sdktrace.TracerProvider
	exporter  *exporter
	client    *http.Client
}

func newPipeline(service string, to receiver, n Node) (*pipeline, error) {
	client := outbound.NewClient(to.roots)
	checked, wrapped := &transport{next: client.Transport}, *client
	wrapped.Transport = checked
	otlp, err := otlptracehttp.New(context.Background(),
		otlptracehttp.WithEndpointURL(to.url), otlptracehttp.WithHeaders(to.headers),
		otlptracehttp.WithHTTPClient(&wrapped), otlptracehttp.WithMaxResponseSize(64<<10),
		otlptracehttp.WithRetry(otlptracehttp.RetryConfig{
			Enabled: true, InitialInterval: time.Second, MaxInterval: 4 * time.Second, MaxElapsedTime: exportTimeout,
		}))
	if err != nil {
		return nil, fmt.Errorf("create the OTLP exporter: %w", err)
	}
	p := assemble(service, otlp, n)
	p.client, p.exporter.transport, p.exporter.secrets = client, checked, redactor(to.headers)
	return p, nil
}

// assemble builds a pipeline that ends in out.
func assemble(service string, out sdktrace.SpanExporter, n Node) *pipeline {
	dropped := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "flotilla_otel_spans_dropped_total",
		Help: "Spans of sampled messages that were not exported, by reason: rate_limit, queue_full or export_failed.",
	}, []string{"reason"})
	e := &exporter{
		transport: &transport{}, secrets: redactor(nil),
		SpanExporter: out, log: n.Log, failed: dropped.WithLabelValues("export_failed"),
		partial: regexp.MustCompile(`^OTLP partial success: (?s:.*)\((\d+) spans rejected\)$`),
		exported: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "flotilla_otel_spans_exported_total", Help: "Spans that the OTLP receiver has accepted.",
		}),
	}
	e.lifetime, e.abort = context.WithCancel(context.Background())
	n.Metrics.MustRegister(dropped, e.exported, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "flotilla_otel_spans_queued", Help: "Spans that wait for their export.",
	}, func() float64 { return float64(e.queued.Load()) }))
	batcher := sdktrace.NewBatchSpanProcessor(e, sdktrace.WithMaxQueueSize(maxQueued),
		sdktrace.WithBatchTimeout(batchDelay), sdktrace.WithExportTimeout(exportTimeout))
	provider := sdktrace.NewTracerProvider(
		sdktrace.WithSpanProcessor(&queue{SpanProcessor: batcher, queued: &e.queued, full: dropped.WithLabelValues("queue_full")}),
		sdktrace.WithSampler(sdktrace.AlwaysSample()), // the recorder starts only spans that it has sampled
		sdktrace.WithIDGenerator(idGenerator{}),
		sdktrace.WithResource(resource.NewWithAttributes(semconv.SchemaURL,
			semconv.ServiceName(clip(service)), semconv.ServiceVersion(n.Version), semconv.ServiceInstanceID(n.ID))))
	return &pipeline{
		tracer:    provider.Tracer("github.com/flotilla-mqtt/flotilla", trace.WithSchemaURL(semconv.SchemaURL)),
		clusterID: n.ClusterID, limited: dropped.WithLabelValues("rate_limit"), provider: provider, exporter: e,
	}
}

// stop exports the last spans, unless the receiver is known to fail, and waits for the SDK's goroutine.
func (p *pipeline) stop() {
	if p.exporter.failing.Load() {
		p.exporter.abort()
	}
	timer := time.AfterFunc(stopTimeout, p.exporter.abort)
	_ = p.provider.Shutdown(context.Background()) // it fails only if its context ends
	timer.Stop()
	p.exporter.abort()
	if p.client != nil {
		p.client.CloseIdleConnections()
	}
}

// queue drops spans before the SDK's queue is full, because the SDK does not say how many it drops.
type queue struct {
	sdktrace.SpanProcessor
	queued *atomic.Int64
	full   prometheus.Counter
}

func (q *queue) OnEnd(s sdktrace.ReadOnlySpan) {
	if q.queued.Add(1) > maxQueued {
		q.queued.Add(-1)
		q.full.Inc()
		return
	}
	q.SpanProcessor.OnEnd(s)
}

// exporter counts and logs the results of the SDK's exporter.
type exporter struct {
	sdktrace.SpanExporter
	log              *zap.Logger
	exported, failed prometheus.Counter
	transport        *transport
	secrets          *strings.Replacer
	// partial matches the SDK's error for a partial success, whose type is not exported.
	partial *regexp.Regexp
	// lifetime ends when the node no longer waits for the receiver.
	lifetime context.Context
	abort    context.CancelFunc
	queued   atomic.Int64
	failing  atomic.Bool

	// Only the SDK's goroutine uses these.
	warnedAt time.Time
	warned   bool // the last log line was a warning
	lost     int  // spans since that line
}

// ExportSpans never returns an error, because the SDK would print it to standard error.
func (e *exporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	defer e.queued.Add(-int64(len(spans)))
	e.transport.accepted.Store(false)
	err := e.lifetime.Err()
	if err == nil {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(e.lifetime, cancel)()
		err = e.SpanExporter.ExportSpans(ctx, spans)
	}
	lost := e.rejected(err, len(spans))
	e.failing.Store(lost == len(spans))
	e.report(err, lost)
	e.failed.Add(float64(lost))
	e.exported.Add(float64(len(spans) - lost))
	return nil
}

// rejected returns how many spans of a batch an error stands for.
func (e *exporter) rejected(err error, batch int) int {
	if err == nil {
		return 0
	}
	for cause := err; cause != nil; cause = errors.Unwrap(cause) {
		if m := e.partial.FindStringSubmatch(cause.Error()); m != nil {
			n, _ := strconv.Atoi(m[1]) // the largest int after an overflow
			return min(n, batch)
		}
	}
	if e.transport.accepted.Load() {
		return 0
	}
	return batch
}

// report logs a failure at most once per warnInterval, and the first success after a warning.
func (e *exporter) report(err error, lost int) {
	e.lost += lost
	switch {
	case lost > 0 && (e.warnedAt.IsZero() || time.Since(e.warnedAt) >= warnInterval):
		e.log.Warn("spans could not be exported and were dropped", zap.String("event", "otel.export_failed"),
			zap.Int("spans", e.lost), zap.String("err", clip(e.secrets.Replace(err.Error()))))
		e.warnedAt, e.warned, e.lost = time.Now(), true, 0
	case lost == 0 && e.warned:
		e.log.Info("spans are exported again", zap.String("event", "otel.export_recovered"))
		e.warned = false
	}
}
