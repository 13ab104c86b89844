package admin

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// TestDashboardWithOneOfThree: who looks at the dashboard while two of three nodes are dead sees that it is
// not well, and no number that is not true.
func TestDashboardWithOneOfThree(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--set", "settings.shards=2"}})
	device.Offline(t, c.Nodes[0], "away", "a", 1)
	device.Connect(t, c.Nodes[0], "author", device.Transient).MustPublish(t, "a", "waits", 1)
	p := startPrometheus(t, c)
	shows := func(when string, want map[string]string) {
		t.Helper()
		waitSparingly(t, "the dashboard "+when, func(ctx context.Context) error {
			for _, pn := range readDashboard(t).Panels {
				text, ok := want[pn.Title]
				if pn.Type != "stat" || !ok {
					continue
				}
				var data struct {
					Result []struct{ Value [2]any }
				}
				expr := strings.ReplaceAll(pn.Targets[0].Expr, "$job", "flotilla")
				if err := p.get(ctx, "/api/v1/query", url.Values{"query": {expr}}, &data); err != nil {
					return err
				}
				got := "no data"
				if len(data.Result) > 0 {
					got = fmt.Sprint(data.Result[0].Value[1])
				}
				if got != text {
					return fmt.Errorf("%s: %s, want %s", pn.Title, got, text)
				}
			}
			return nil
		})
	}
	shows("of a cluster that is well", map[string]string{
		"Nodes not ready": "0", "Groups without a leader": "0", "Lowest failure tolerance": "1", "Messages waiting": "1",
	})
	if err := harness.KillAll(c.Nodes[1:]...); err != nil {
		t.Fatal(err)
	}
	shows("with one of three nodes", map[string]string{
		"Nodes not ready": "3", "Groups without a leader": "3", "Lowest failure tolerance": "0", "Messages waiting": "no data",
	})
	c.KillAll(t)
	shows("without any node", map[string]string{"Nodes not ready": "3", "Groups without a leader": "no data"})
}
