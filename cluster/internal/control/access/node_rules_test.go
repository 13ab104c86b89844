package access_test

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// Nobody announces the change here, so the jobs arrive before any review.
func TestNodeRulesLoseNoJob_I45(t *testing.T) {
	for name, tc := range map[string]struct{ embedded, users bool }{
		"file": {}, "file and cluster users": {users: true}, "embedder's authorizer": {embedded: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, path := &rig{TB: t, cfg: clustertest.Config(t, t.TempDir())}, filepath.Join(t.TempDir(), "acl.yaml")
			r.must(nil, os.WriteFile(path, []byte("rules:\n  - {deny: subscribe, topics: [jobs/secret]}\n"), 0o600))
			file, err := acl.Open(path, true)
			r.must(file, err)
			r.cfg.Settings.Shards, r.cfg.Logger, r.cfg.Session.Authorizer = 2, zap.NewNop(), file
			if tc.embedded {
				r.cfg.Session.Authorizer = struct{ session.Authorizer }{file}
			}
			r.start()
			t.Cleanup(func() { clustertest.Stop(t, r.n) })
			if tc.users {
				r.add("ann", "bob")
				r.rules("allow")
			}
			r.loseNoJob(t, func() {
				r.must(nil, os.WriteFile(path, []byte("rules:\n  - {deny: all, users: [ann], topics: [\"#\"]}\n"), 0o600))
				r.must(nil, file.Reload())
			})
		})
	}
}

// loseNoJob expects a dead letter for jobs/secret, and that bob gets all jobs once ann's permission is revoked.
func (r *rig) loseNoJob(t *testing.T, revoke func()) {
	ctx := t.Context()
	r.must(r.n.DeclareQueue(ctx, view.NewQueue{Name: "q", Filter: "jobs/#", QueueOptions: view.QueueOptions{DeliveryLimit: 1}}))
	var got clustertest.Inbox
	bob := r.dial("bob", mqttc.Options{OnMessage: got.OnMessage})
	clustertest.Subscribe(t, r.dial("ann", mqttc.Options{}), "$share/q/jobs/#", 1)
	oneDeadLetter := func() bool {
		page, _ := r.n.QueueMessages(ctx, view.QueueRef{Name: "q", Filter: "jobs/#", Dead: true}, view.Query{Limit: 10})
		return len(page.Items) == 1 && page.Items[0].Topic == "jobs/secret" && page.Items[0].Reason == "denied"
	}
	clustertest.Publish(t, bob, "jobs/secret", "x", 1)
	r.until("the dead letter", oneDeadLetter)

	revoke()
	var want []string
	for range 5 {
		clustertest.Publish(t, bob, "jobs/a", "x", 1)
		want = append(want, "jobs/a=x")
	}
	r.until("ann to leave and return her jobs", func() bool {
		s, ok, _ := r.n.Session(ctx, "ann", false)
		return ok && s.Connected && len(r.inEffect("ann")) == 0 && s.InboxDepth == 0
	})
	clustertest.Subscribe(t, bob, "$share/q/jobs/#", 1)
	got.WaitFor(t, want...)
	r.until("no further dead letter", oneDeadLetter)
}
