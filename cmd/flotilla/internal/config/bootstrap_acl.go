package config

// BootstrapACLDefault returns the acl.default of a cluster that this node bootstraps, or "" to leave it unset. A node that
// checks the logins of other machines is no trial, so it denies. An ACL file has a default of its own.
func (c *Config) BootstrapACLDefault() string {
	switch {
	case c.BootstrapACL == "unset":
		return ""
	case c.BootstrapACL == "" && len(c.Auth.Chain) > 0 && c.Auth.ACL.File == "" && c.servesNetwork():
		return "deny"
	}
	return c.BootstrapACL
}

// servesNetwork reports whether other machines can reach a client listener.
func (c *Config) servesNetwork() bool {
	remote := func(a Addr) bool { return a.On() && !a.Loopback() }
	for i := range c.Listeners {
		if remote(c.Listeners[i].Addr) {
			return true
		}
	}
	return remote(c.MQTTAddr) || remote(c.MQTTSAddr)
}
