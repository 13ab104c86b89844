package admin_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestAuditLogSurvivesACrash(t *testing.T) { clustertest.Simulate(t, testAuditLogSurvivesACrash) }

func testAuditLogSurvivesACrash(t *testing.T) {
	cfg := clustertest.MemberConfig(t, "n1")
	n := clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n)
	n.RecordAudit(view.LocalAuditEntry("n1", view.AuditChange, "reload", "", nil))
	clustertest.WaitFor(t, time.Minute, "the fsync", func() string {
		if err := n.Audit.Flush(t.Context()); err != nil {
			return err.Error()
		}
		return ""
	})
	n.Kill()
	n = clustertest.Start(t, cfg)
	defer n.Kill()
	if page, err := n.AuditLog(t.Context(), view.Query{Limit: 10}); err != nil || len(page.Items) != 1 {
		t.Errorf("%+v, %v", page, err)
	}
}
