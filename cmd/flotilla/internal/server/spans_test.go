package server

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

func TestTheEnvironmentDoesNotTurnSpansOn(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.1:1")
	c := config.Default()
	if r, err := openSpans(&c); r != nil || err != nil {
		t.Errorf("the default configuration gives the recorder %v and the error %v", r, err)
	}
}

func TestANodeExportsTheSpanOfAnAPIPublish(t *testing.T) {
	var exported atomic.Bool
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); bytes.Contains(body, []byte("plant/1")) && r.Header.Get("X-Key") == "secret" {
			exported.Store(true)
		}
	}))
	defer receiver.Close()
	c, nodeConfig := config.Default(), clustertest.Config(t, t.TempDir())
	c.OTel.Endpoint, c.OTel.Headers, c.OTel.SampleRatio = config.URL(receiver.URL), "x-key=secret", 1
	nodeConfig.Settings.Shards = 1
	node, stopSpans, err := startNode(t.Context(), &c, nodeConfig, prometheus.NewRegistry())
	if err != nil {
		t.Fatal(err)
	}
	defer stopSpans()
	defer clustertest.Stop(t, node)
	clustertest.WaitReady(t, node)
	if _, err := node.BeginPublish(t.Context(), &view.Message{Topic: "plant/1", QoS: 1})(); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitFor(t, time.Minute, "the span", func() string {
		if exported.Load() {
			return ""
		}
		return "the receiver does not have it"
	})
}
