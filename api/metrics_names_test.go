package api

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

func TestOpenMetricsRevealNoClientIDOrFilter(t *testing.T) {
	reg := prometheus.NewRegistry()
	reg.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "lag", ConstLabels: prometheus.Labels{"client_id": "private", "share": "private", "state": "offline"},
	}))
	for i, access := range []Access{{OpenMetrics: true}, {OpenMetrics: true, PublicNames: true}, {}} {
		hidden := i == 0
		s, err := newServer(Options{Node: apitest.New(), NodeID: "n1", Gatherer: reg, Access: access})
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewServer(s.Handler())
		_, body := call(t, "GET", server.URL+"/metrics", "")
		server.Close()
		if text := string(body); strings.Contains(text, "private") == hidden || !strings.Contains(text, "offline") {
			t.Errorf("with %+v:\n%s", access, text)
		}
	}
}
