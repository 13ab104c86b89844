package cluster

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// TestLoadBalancersAreWaitedFor: one listener that others can reach is enough for drain.lb_delay.
func TestLoadBalancersAreWaitedFor(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*local.Config)
		skip   bool
	}{
		"all on loopback":  {func(*local.Config) {}, true},
		"admin is off":     {func(c *local.Config) { c.AdminAddr = "none" }, true},
		"mqtt beyond":      {func(c *local.Config) { c.MQTTAddr = "0.0.0.0:0" }, false},
		"admin beyond":     {func(c *local.Config) { c.AdminAddr = "0.0.0.0:8080" }, false},
		"a further beyond": {func(c *local.Config) { c.Listeners = []transport.ClientConfig{{Name: "lb", Addr: "0.0.0.0:0"}} }, false},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := local.DefaultConfig()
			cfg.DataDir, cfg.ClusterAddr, cfg.MQTTAddr = t.TempDir(), "127.0.0.1:0", "127.0.0.1:0"
			c.change(&cfg)
			n, err := Start(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer n.Kill()
			if n.onlyLoopback() != c.skip {
				t.Errorf("skipped: %v", !c.skip)
			}
		})
	}
}
