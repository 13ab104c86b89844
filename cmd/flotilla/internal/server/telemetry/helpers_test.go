package telemetry

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	exampleTrace  = "4bf92f3577b34da6a3ce929d0e0e4736"
	exampleSpan   = "00f067aa0ba902b7"
	sampledParent = "00-" + exampleTrace + "-" + exampleSpan + "-01"
)

// props encodes user properties, given as names and values.
func props(t testing.TB, pairs ...string) []byte {
	t.Helper()
	var m mqtt.MessageProps
	for pair := range slices.Chunk(pairs, 2) {
		m.UserProperties = append(m.UserProperties, mqtt.UserProperty{Key: pair[0], Value: pair[1]})
	}
	b, err := m.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func message(publisher, payload string) *command.Message {
	return &command.Message{
		Topic: []byte("plant/1"), Payload: []byte(payload), Publisher: publisher, PublishedAt: time.Now().UnixMilli(),
	}
}

// fixture is a running recorder that exports to memory.
type fixture struct {
	*Recorder
	metrics *prometheus.Registry
	logs    *observer.ObservedLogs

	mu     sync.Mutex
	spans  []sdktrace.ReadOnlySpan
	answer func(context.Context) error // nil accepts everything
}

func newFixture(t testing.TB, ratio float64, maxSpans int) *fixture {
	t.Helper()
	r, err := New(Config{Endpoint: "http://127.0.0.1:1", SampleRatio: ratio, MaxSpans: maxSpans})
	if err != nil {
		t.Fatal(err)
	}
	core, logs := observer.New(zap.InfoLevel)
	f := &fixture{Recorder: r, metrics: prometheus.NewRegistry(), logs: logs}
	p := assemble("flotilla", f, Node{ID: "n1", ClusterID: func() string { return "c" }, Log: zap.New(core), Metrics: f.metrics})
	r.running.Store(p)
	t.Cleanup(p.stop)
	return f
}

func (f *fixture) answerWith(answer func(context.Context) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.answer = answer
}

func (f *fixture) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	f.mu.Lock()
	answer := f.answer
	if answer == nil {
		f.spans = append(f.spans, spans...)
	}
	f.mu.Unlock()
	if answer == nil {
		return nil
	}
	return answer(ctx)
}

func (*fixture) Shutdown(context.Context) error { return nil }

// take returns the spans that were exported since the last call. It must run in a synctest bubble.
func (f *fixture) take() []sdktrace.ReadOnlySpan {
	time.Sleep(2 * batchDelay)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	spans := f.spans
	f.spans = nil
	return spans
}

// expect compares the spans from take with a sorted list of NAME/CLIENT/OUTCOME.
func (f *fixture) expect(t *testing.T, want string) {
	t.Helper()
	var got []string
	for _, s := range f.take() {
		got = append(got, strings.TrimRight(s.Name()+"/"+attr(s, "messaging.client.id")+"/"+attr(s, attrOutcome), "/"))
	}
	slices.Sort(got)
	if strings.Join(got, " ") != want {
		t.Errorf("spans:\n got %s\nwant %s", strings.Join(got, " "), want)
	}
}

func attr(s sdktrace.ReadOnlySpan, key attribute.Key) string {
	for _, a := range s.Attributes() {
		if a.Key == key {
			return a.Value.AsString()
		}
	}
	return ""
}

// publish records a QoS 0 publish, and reports whether it got a span.
func (r *Recorder) publish(m *command.Message) bool {
	span := r.StartPublish("", m)
	if span != nil {
		span.End(nil)
	}
	return span != nil
}

// metric returns the value of flotilla_otel_spans_NAME.
func metric(t testing.TB, reg *prometheus.Registry, name, reason string) int {
	t.Helper()
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "flotilla_otel_spans_"+name && (reason == "" || m.GetLabel()[0].GetValue() == reason) {
				return int(m.GetCounter().GetValue() + m.GetGauge().GetValue())
			}
		}
	}
	t.Fatalf("there is no metric %s %s", name, reason)
	return 0
}
