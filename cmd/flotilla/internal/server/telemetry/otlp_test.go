package telemetry

import (
	"bytes"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/protobuf/proto"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// otlpReceiver is an OTLP/HTTP server with TLS that requires a token.
type otlpReceiver struct {
	config Config
	reject int64 // spans of each request

	mu    sync.Mutex
	spans []*tracepb.Span // with the attributes of their resource
	raw   []byte          // all headers and bodies
}

func newOTLPReceiver(t *testing.T, reject int64) *otlpReceiver {
	rc := &otlpReceiver{reject: reject}
	server := httptest.NewTLSServer(rc)
	t.Cleanup(server.Close)
	dir := t.TempDir()
	rc.config = Config{
		Endpoint: server.URL, CA: filepath.Join(dir, "ca.pem"), HeadersFile: filepath.Join(dir, "headers"),
		ServiceName: "broker", SampleRatio: 1, MaxSpans: 2000,
	}
	for path, content := range map[string][]byte{
		rc.config.CA:          pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
		rc.config.HeadersFile: []byte("x-scope=a\r\nauthorization = Basic%20dG9rZW4=\r\n"),
	} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return rc
}

func (rc *otlpReceiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request collectorpb.ExportTraceServiceRequest
	body, err := io.ReadAll(r.Body)
	if err != nil || r.URL.Path != "/v1/traces" || r.Header.Get("Authorization") != "Basic dG9rZW4=" ||
		proto.Unmarshal(body, &request) != nil {
		http.Error(w, "bad request", http.StatusBadRequest)
		return
	}
	rc.mu.Lock()
	rc.raw = append(fmt.Append(rc.raw, r.Header), body...)
	for _, resource := range request.GetResourceSpans() {
		for _, s := range resource.GetScopeSpans()[0].GetSpans() {
			s.Attributes = append(s.Attributes, resource.GetResource().GetAttributes()...)
			rc.spans = append(rc.spans, s)
		}
	}
	rc.mu.Unlock()
	answer, _ := proto.Marshal(&collectorpb.ExportTraceServiceResponse{
		PartialSuccess: &collectorpb.ExportTracePartialSuccess{RejectedSpans: rc.reject},
	})
	w.Header().Set("Content-Type", "application/x-protobuf")
	_, _ = w.Write(answer)
}

func text(s *tracepb.Span, key string) string {
	i := slices.IndexFunc(s.GetAttributes(), func(a *commonpb.KeyValue) bool { return a.GetKey() == key })
	if i < 0 {
		return ""
	}
	return s.GetAttributes()[i].GetValue().GetStringValue()
}

// tree describes the publish span of a topic and its children.
func (rc *otlpReceiver) tree(topic string) (root *tracepb.Span, description string) {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	for _, s := range rc.spans {
		if s.GetName() == "publish" && text(s, "messaging.destination.name") == topic {
			root = s
		}
	}
	var all []string
	for _, s := range rc.spans {
		child := bytes.Equal(s.GetParentSpanId(), root.GetSpanId()) && bytes.Equal(s.GetTraceId(), root.GetTraceId())
		if s == root || child && s.GetTraceState() == root.GetTraceState() {
			all = append(all, strings.TrimRight(fmt.Sprintf("%s@%s/%s/%s", s.GetName(), text(s, "service.instance.id"),
				text(s, "messaging.client.id"), text(s, "flotilla.outcome")), "/"))
		}
	}
	slices.Sort(all)
	return root, strings.Join(all, " ")
}

func (rc *otlpReceiver) await(t *testing.T, topic, want string) (root *tracepb.Span) {
	t.Helper()
	clustertest.WaitFor(t, time.Minute, "the spans of "+topic, func() string {
		var got string
		if root, got = rc.tree(topic); got != want {
			return fmt.Sprintf("got %q, want %q", got, want)
		}
		return ""
	})
	return root
}

func start(t *testing.T, r *Recorder, n Node) {
	t.Helper()
	stop, err := r.Start(n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
}

func (rc *otlpReceiver) recorder(t *testing.T) *Recorder {
	t.Helper()
	r, err := New(rc.config)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestTraceAcrossNodes(t *testing.T) {
	rc := newOTLPReceiver(t, 0)
	nodes, configs := clustertest.Form(t, 3, func(cfg *cluster.Config) {
		cfg.Settings.Shards, cfg.Drain.LBDelay, cfg.Session.Spans = 1, 0, rc.recorder(t)
	})
	for i, n := range nodes {
		start(t, configs[i].Session.Spans.(*Recorder),
			Node{ID: n.ID(), ClusterID: n.ClusterID, Log: zap.NewNop(), Metrics: prometheus.NewRegistry()})
	}
	dial := func(node int, id string, clean bool, onMessage func(*mqttc.Client, *mqtt.Publish)) *mqttc.Client {
		c := clustertest.Dial(t, nodes[node], id, clean, onMessage)
		t.Cleanup(c.Abort)
		return c
	}
	received := make(chan []byte, 16)
	pub := dial(0, "pub", false, nil)
	clustertest.Subscribe(t, dial(1, "kept", false, func(_ *mqttc.Client, p *mqtt.Publish) {
		if string(p.Topic) == "t/parent" { // the QoS 0 message may arrive first
			received <- bytes.Clone(p.Props)
		}
	}), "t/#", 2)
	clustertest.Subscribe(t, dial(2, "clean", true, nil), "t/#", 2)
	clustertest.Subscribe(t, dial(2, "member", true, nil), "$share/g/t/#", 1)

	sent := props(t, "traceparent", sampledParent, "tracestate", "a=1", "note", "confidential")
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("t/parent"), Payload: []byte("confidential"), QoS: 1, Props: sent})
	clustertest.Publish(t, pub, "t/qos0", "x", 0)
	clustertest.Publish(t, pub, "t/qos2", "x", 2)
	clustertest.Publish(t, pub, "t/large", strings.Repeat("x", 600<<10), 1)
	clustertest.Publish(t, pub, "nobody", "x", 1)
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("retained"), Payload: []byte("x"), QoS: 1, Retain: true})
	clustertest.Subscribe(t, dial(1, "late", true, nil), "retained", 1)
	clustertest.Subscribe(t, dial(2, "late-kept", false, nil), "retained", 1)

	const acknowledged = "commit@n1 deliver@n2/kept/acknowledged deliver@n3/clean/acknowledged " +
		"deliver@n3/member/acknowledged publish@n1/pub/accepted"
	root := rc.await(t, "t/parent", acknowledged)
	if hex.EncodeToString(root.GetTraceId()) != exampleTrace || hex.EncodeToString(root.GetParentSpanId()) != exampleSpan ||
		root.GetTraceState() != "a=1" || text(root, "service.name") != "broker" {
		t.Errorf("the publish span does not continue the trace: %v", root)
	}
	if got := <-received; !bytes.Equal(got, sent) {
		t.Errorf("the subscriber got the properties %q, want %q", got, sent)
	}
	if root := rc.await(t, "t/qos2", acknowledged); len(root.GetParentSpanId()) != 0 {
		t.Errorf("a message without a traceparent has a parent: %v", root)
	}
	rc.await(t, "t/large", acknowledged)
	rc.await(t, "t/qos0", "deliver@n2/kept/sent deliver@n3/clean/sent deliver@n3/member/sent publish@n1/pub")
	rc.await(t, "nobody", "publish@n1/pub/no_subscribers")
	rc.await(t, "retained", "commit@n1 deliver@n2/late/acknowledged deliver@n3/late-kept/acknowledged "+
		"publish@n1/pub/no_subscribers")
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if bytes.Contains(rc.raw, []byte("confidential")) {
		t.Error("a span contains the payload or a user property")
	}
}

func TestEnvironmentHasNoEffect(t *testing.T) {
	rc := newOTLPReceiver(t, 0)
	for name, value := range map[string]string{
		"OTEL_EXPORTER_OTLP_ENDPOINT": "http://127.0.0.1:1", "OTEL_EXPORTER_OTLP_PROTOCOL": "http/json",
		"OTEL_RESOURCE_ATTRIBUTES": "from=environment", "OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT": "0",
	} {
		t.Setenv(name, value)
	}
	core, logs := observer.New(zap.WarnLevel)
	r, metrics := rc.recorder(t), prometheus.NewRegistry()
	start(t, r, Node{ID: "n1", ClusterID: func() string { return "c" }, Log: zap.New(core), Metrics: metrics})
	if logs.FilterMessageSnippet("OTEL_*").Len() != 1 {
		t.Errorf("the log has %v", logs.All())
	}
	cut := message("a", "x")
	cut.Topic = []byte("a" + strings.Repeat("ü", maxTextBytes)) // the limit falls inside a character
	r.publish(cut)
	r.publish(message("a", "x"))
	if root := rc.await(t, "plant/1", "publish@n1/a"); text(root, "from") != "" {
		t.Errorf("the span has an attribute from the environment: %v", root)
	}
	rc.await(t, string(cut.Topic[:maxTextBytes-1]), "publish@n1/a")
}

func TestPartialSuccessIsCounted(t *testing.T) {
	r, metrics := newOTLPReceiver(t, 1).recorder(t), prometheus.NewRegistry()
	start(t, r, Node{ID: "n1", ClusterID: func() string { return "c" }, Log: zap.NewNop(), Metrics: metrics})
	f := newFixture(t, 1, 2000)
	for _, publisher := range []string{"a", "b", "c"} {
		f.publish(message(publisher, "x"))
	}
	f.running.Load().stop()
	if err := r.running.Load().exporter.ExportSpans(t.Context(), f.spans); err != nil { // one request
		t.Fatal(err)
	}
	if ok, failed := metric(t, metrics, "exported_total", ""), metric(t, metrics, "dropped_total", "export_failed"); ok != 2 || failed != 1 {
		t.Errorf("%d spans count as exported and %d as dropped, want 2 and 1", ok, failed)
	}
}
