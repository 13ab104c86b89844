package local

import (
	"testing"
	"time"
)

// TestConfigValidate: what would harm the cluster or the node is refused at the start.
func TestConfigValidate(t *testing.T) {
	ok := DefaultConfig()
	if err := ok.Validate(); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*Config){
		"lease below 3T+1s (I27)": func(c *Config) { c.Lease.LostAfter = 4 * time.Second },
		"renew too rare":          func(c *Config) { c.Lease.Renew = 3 * time.Second },
		"wildcard, no advertise":  func(c *Config) { c.ClusterAddr, c.InsecureCluster = "0.0.0.0:7400", true },
		"beyond loopback, no TLS": func(c *Config) { c.ClusterAddr, c.AdvertiseAddr = "10.0.0.1:7400", "10.0.0.1:7400" },
		"no shards":               func(c *Config) { c.Settings.Shards = 0 },
		"unknown role":            func(c *Config) { c.Roles = []string{"boss"} },
		"two clusters possible":   func(c *Config) { c.BootstrapExpect, c.Join = 2, []string{"a:1", "b:1", "c:1", "d:1"} },
		"expect without join":     func(c *Config) { c.BootstrapExpect = 3 },
		"entry too large":         func(c *Config) { c.Raft.EntryMax = 1 << 20 },
		"session limits":          func(c *Config) { c.Session.MaxSubscriptions = 0 },
	} {
		c := DefaultConfig()
		change(&c)
		if err := c.Validate(); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
