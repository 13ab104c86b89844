package config

import "testing"

func TestChainOnANetworkAddressDeniesByDefault(t *testing.T) {
	for name, row := range map[string]struct {
		edit func(*Config)
		want string
	}{
		"a network address": {func(*Config) {}, "deny"},
		"loopback":          {func(c *Config) { c.MQTTAddr = "127.0.0.1:1883" }, ""},
		"another listener":  {func(c *Config) { c.MQTTAddr, c.Listeners = None, []Listener{{Addr: ":1"}} }, "deny"},
		"no chain":          {func(c *Config) { c.Auth.Chain = nil }, ""},
		"an ACL file":       {func(c *Config) { c.Auth.ACL.File = "acl.yaml" }, ""},
		"allow":             {func(c *Config) { c.BootstrapACL = "allow" }, "allow"},
		"unset":             {func(c *Config) { c.BootstrapACL = "unset" }, ""},
	} {
		c := &Config{MQTTAddr: "0.0.0.0:1883", MQTTSAddr: None}
		c.Auth.Chain = []Backend{{Type: "builtin"}}
		if row.edit(c); c.BootstrapACLDefault() != row.want {
			t.Errorf("%s: got %q, want %q", name, c.BootstrapACLDefault(), row.want)
		}
	}
}
