package config

// Admin configures the HTTP API.
type Admin struct {
	AllowAnonymous   bool      `key:"allow_anonymous" help:"Allow the admin API to serve callers without authentication on a non-loopback address, or on a node with auth.chain. Unlike the top-level allow_anonymous, this does not affect MQTT listeners."`
	TLS              AdminTLS  `key:"tls"`
	Auth             []string  `key:"auth" help:"Authentication methods for the admin API: any of api_key, mtls and oidc. If any is set, the API rejects unauthenticated requests."`
	OIDC             AdminOIDC `key:"oidc"`
	MetricsAuth      bool      `key:"metrics_auth" help:"Whether /metrics requires authentication when the rest of the admin API does."`
	PublicNames      bool      `key:"metrics_public_names" help:"Show client IDs and shared subscriptions in /metrics even if admin.metrics_auth is false. Otherwise their labels are then hashes."`
	Socket           bool      `key:"socket" help:"Serve the admin API on the Unix socket admin.sock in data_dir, where root and the node's own user are administrators without a key. Only on Linux, and not on an ephemeral gateway."`
	BootstrapKeyFile string    `key:"bootstrap_key_file" reload:"file" help:"File with an API key, or its hash, that has the admin role on this node only. Use it to create the first API key."`
}

// AdminTLS is the TLS of admin_addr.
type AdminTLS struct {
	Cert       string `key:"cert" reload:"file" help:"PEM file with the certificate chain of the admin API. Setting it enables HTTPS."`
	Key        string `key:"key" reload:"file" help:"PEM file with the private key of the admin API's certificate."`
	MinVersion string `key:"min_version" oneof:"1.2 1.3" help:"Lowest TLS version that the admin API accepts."`
	ClientCA   string `key:"client_ca" reload:"file" help:"PEM file with the CA certificates that verify operators' client certificates. A certificate's organizational unit (OU), flotilla-ROLE, selects the role."`
}

// Set says whether there is a certificate.
func (t *AdminTLS) Set() bool { return t.Cert != "" || t.Key != "" }

// AdminAnonymous says whether the API may listen beyond loopback: that is
// accepted, or authentication is configured.
func (c *Config) AdminAnonymous() bool {
	return c.AllowAnonymous || c.Admin.AllowAnonymous || len(c.Admin.Auth) > 0 || c.Admin.BootstrapKeyFile != ""
}

// AdminClosedByChain reports whether auth.chain closes the admin port: a node that checks its clients must not let every
// local program create users.
func (c *Config) AdminClosedByChain() bool {
	return len(c.Auth.Chain) > 0 && !c.AllowAnonymous && !c.Admin.AllowAnonymous
}

func (c *Config) checkAdmin(bad badFn) {
	a := &c.Admin
	if (a.TLS.Cert == "") != (a.TLS.Key == "") {
		bad("admin.tls.cert and admin.tls.key must be set together")
	}
	c.checkOIDC(bad)
	mtls := false
	for _, way := range a.Auth {
		switch way {
		case "api_key", "oidc":
		case "mtls":
			mtls = true
		default:
			bad("admin.auth %q is unknown: use api_key, mtls or oidc", way)
		}
	}
	switch {
	case mtls && (a.TLS.ClientCA == "" || !a.TLS.Set()):
		bad("admin.auth mtls needs admin.tls.cert, admin.tls.key and admin.tls.client_ca")
	case !mtls && a.TLS.ClientCA != "":
		bad("admin.tls.client_ca is set, but the admin API does not request client certificates: add mtls " +
			"to admin.auth")
	case a.TLS.ClientCA != "" && !a.TLS.Set():
		bad("admin.tls.client_ca needs admin.tls.cert and admin.tls.key")
	}
}

// AdminInTheClear says that API keys would cross a network unprotected.
func (c *Config) AdminInTheClear() bool {
	return c.AdminAddr.On() && !c.AdminAddr.Loopback() && !c.Admin.TLS.Set() && (len(c.Admin.Auth) > 0 || c.Admin.BootstrapKeyFile != "")
}
