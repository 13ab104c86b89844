package security

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/bench"
)

// BenchmarkAuthorizer reports the delivery rate of a node with a warm authorizer cache, as a ratio to that of a node
// without any ACL. Each iteration measures both, in alternating order, and the result is the median. The target is
// 0.95. Run it with -benchtime 7x.
func BenchmarkAuthorizer(b *testing.B) {
	const pairs = 16
	var requests atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusNoContent)
	}))
	b.Cleanup(s.Close)
	flags := []string{"--set", "auth.authorizer.url=" + s.URL, "--set", "auth.authorizer.cache=1h"}
	nodes := [2]*harness.Node{
		harness.Start(b, harness.Options{Nodes: 1}).Nodes[0], harness.Start(b, harness.Options{Nodes: 1, Flags: flags}).Nodes[0],
	}
	for qos := range byte(2) {
		b.Run(fmt.Sprint("qos", qos), func(b *testing.B) {
			rate := func(n *harness.Node) float64 {
				cfg := bench.DefaultConfig()
				cfg.URLs, cfg.QoS, cfg.Durable = []string{n.MQTTAddr()}, qos, qos > 0
				cfg.Publishers, cfg.Subscribers, cfg.Topics = pairs, pairs, pairs
				cfg.Duration, cfg.Drain = 2*time.Second, time.Second
				r, err := bench.PubSub(b.Context(), "pubsub", cfg)
				if err != nil || r.Received == 0 || r.Refused > 0 {
					b.Fatalf("%+v, %v", r, err)
				}
				return r.RateOut
			}
			rate(nodes[0])
			rate(nodes[1])
			requests.Store(0)
			var ratios []float64
			for first := 0; b.Loop(); first = 1 - first {
				var rates [2]float64
				rates[first] = rate(nodes[first])
				rates[1-first] = rate(nodes[1-first])
				b.Logf("%.0f messages/s without the authorizer, %.0f with it", rates[0], rates[1])
				ratios = append(ratios, rates[1]/rates[0])
			}
			// Each round has new client IDs, so it includes the first request of each client.
			if got, want := int(requests.Load()), 2*pairs*len(ratios); got != want {
				b.Fatalf("%d requests to the authorizer, want %d", got, want)
			}
			slices.Sort(ratios)
			b.ReportMetric(ratios[len(ratios)/2], "ratio")
		})
	}
}
