package server

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

// No message is published, so only the reload can start the review.
func TestReloadEndsRevokedSubscriptions_I32(t *testing.T) {
	cfg, path := clustertest.Config(t, t.TempDir()), filepath.Join(t.TempDir(), "acl.yaml")
	allow := func(topics string) {
		if err := os.WriteFile(path, []byte("rules:\n  - {allow: all, topics: ["+topics+"]}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	allow("jobs, news")
	p := &process{lg: zap.NewNop(), users: &Users{}, reloaded: newReloadMetric(prometheus.NewRegistry())}
	if err := p.users.authorize(&cfg.Session, &config.ACL{File: path}); err != nil {
		t.Fatal(err)
	}
	cfg.Settings.Shards, cfg.Logger = 1, p.lg
	p.node = clustertest.Start(t, cfg)
	t.Cleanup(func() { clustertest.Stop(t, p.node) })
	clustertest.WaitReady(t, p.node)
	c := clustertest.Dial(t, p.node, "worker", false, nil)
	clustertest.Subscribe(t, c, "$share/q/jobs", 1)
	clustertest.Subscribe(t, c, "news", 1)

	allow("news")
	p.reload(t.Context())
	testkit.Eventually(t, time.Minute, "the worker to have one subscription suspended", func() error {
		s, _, _ := p.node.Session(t.Context(), "worker", false)
		subs, _ := p.node.Subscriptions(t.Context(), view.Query{Client: "worker", Limit: 2}) // they are sorted by filter
		return testkit.True(s.Connected && len(subs.Items) == 2 && subs.Items[0].SuspendedAt != nil && subs.Items[1].SuspendedAt == nil)
	})
}
