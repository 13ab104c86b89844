package failover

import (
	"context"
	"errors"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/integration/traffic"
)

// planBroadcasts enables broadcast logs for all filters, or disables them. It adds the subscribers that will use
// them to the end of the plan, and returns their number.
func planBroadcasts(t *testing.T, c *harness.Cluster, p *traffic.Plan, enabled bool) int {
	t.Helper()
	threshold, absent := "0", []traffic.Library(nil)
	if enabled {
		threshold, absent = "1", []traffic.Library{traffic.Raw3, traffic.Raw}
	}
	harness.MustCommand(t, c.Nodes[0], "settings", "set", "inbox.broadcast_threshold", threshold)
	p.Subscribers = append(p.Subscribers, absent...)
	return len(absent)
}

// leaveToLogs takes subscribers offline, and waits until broadcast logs have entries.
func (r *ward) leaveToLogs(absent []*traffic.Person) {
	r.t.Helper()
	for _, p := range absent {
		p.Leave()
	}
	harness.Wait(r.t, harness.Patience, "entries in broadcast logs", func(ctx context.Context) error {
		for _, p := range absent {
			p.Drop() // it may have been connecting
		}
		m, err := r.c.Metrics(ctx)
		if err == nil && m.Sum("flotilla_broadcast_log_entries") == 0 {
			return errors.New("there are none")
		}
		return err
	})
}
