package health

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func TestIdleGatewayGetsAHint(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		others, clients int
		state, role     string
		uptime          time.Duration
		want            string
	}{
		"idle":         {150, 0, "ready", "gateway", time.Hour, "mean of 100 clients (n3)"},
		"half":         {125, 50, "ready", "gateway", time.Hour, ""},
		"just started": {150, 0, "ready", "gateway", 9 * time.Minute, ""},
		"drained":      {150, 0, "drained", "gateway", time.Hour, ""},
		"down":         {150, 0, "down", "gateway", time.Hour, ""},
		"store":        {150, 0, "ready", "store", time.Hour, ""},
		"few clients":  {14, 0, "ready", "gateway", time.Hour, ""},
	} {
		busy := view.Node{State: "ready", Roles: []string{"gateway"}, Clients: c.others, StartedAt: &now}
		third := view.Node{ID: "n3", State: c.state, Roles: []string{c.role}, Clients: c.clients, StartedAt: new(now.Add(-c.uptime))}
		if got := spreadHints([]view.Node{busy, busy, third}, now); !mentionsOnly(got, c.want) {
			t.Errorf("%s: the hints are %q, want %q", name, got, c.want)
		}
	}
}
