package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// securityWarnings names security settings that have no effect, or less than they seem to have. Validate
// refuses those whose lack of effect would admit a client.
func (c *Config) securityWarnings() (all []string) {
	warn := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	if c.Admin.TLS.MinVersion == "1.3" && !c.Admin.TLS.Set() {
		warn("admin.tls.min_version has no effect: without admin.tls.cert the admin port is plain HTTP")
	}
	for i, w := range c.Webhooks {
		if w.CA != "" && w.URL.plaintext() {
			warn("webhooks[%d].ca has no effect, because the URL is not https", i)
		}
	}
	if !contains(c.Role, "gateway") {
		return all // the node has no clients, and may share its file with gateways
	}
	c.warnOfPorts(warn)
	c.warnOfUDP(warn)
	c.warnOfKafka(warn)
	c.warnOfLogins(warn)
	c.warnOfAuthorizer(warn)
	for i := range c.Auth.Chain {
		c.warnOfBackend(i, warn)
	}
	return all
}

func (c *Config) warnOfPorts(warn badFn) {
	ports := c.Ports()
	written := c.TLS.Set() || c.TLS.ClientCA != "" || c.TLS.MinVersion == "1.3" || c.TLS.CipherSuites != nil
	if written && !slices.ContainsFunc(ports, func(p Port) bool { return p.SharesCert }) {
		warn("no listener uses the top-level tls section: it applies to mqtts_addr, and to TLS listeners " +
			"without their own cert")
	}
	byCertificate := slices.ContainsFunc(c.Auth.Chain, func(b Backend) bool { return b.Type == BackendCertificate })
	for _, p := range ports {
		if p.TLS.Identity != "" && !byCertificate {
			warn("%s.identity has no effect: auth.chain has no backend of type certificate", p.Key)
		}
		c.warnOfWeakerPort(p, warn)
	}
}

// warnOfWeakerPort names a listener that inherits from the section tls, but admits clients which that section
// excludes. Earlier releases ignored such keys, so an upgrade opens the listener.
func (c *Config) warnOfWeakerPort(p Port, warn badFn) {
	if !p.SharesCert {
		return
	}
	const advice = "remove %s.%s, or confirm it by giving the listener its own cert and key"
	if c.TLS.ClientAuth == "require" && p.TLS.ClientAuth != "require" {
		warn("listener %s admits clients without a certificate, although tls.client_auth is require: "+advice,
			p.Name, p.Key, "client_auth")
	}
	if c.TLS.MinVersion == "1.3" && p.TLS.MinVersion != "1.3" {
		warn("listener %s admits TLS 1.2, although tls.min_version is 1.3: "+advice, p.Name, p.Key, "min_version")
	}
}

func (c *Config) warnOfBackend(i int, warn badFn) {
	b := &c.Auth.Chain[i]
	if b.CA != "" && (b.URL.plaintext() || b.JWKSURL.plaintext()) {
		warn("auth.chain[%d].ca has no effect, because the URL is not https", i)
	}
	if b.Type == BackendHTTP && len(b.Body) > 0 && !b.sends("${password}") && !b.sends("${cert_") {
		warn("auth.chain[%d].body has no ${password}, so the login service cannot check passwords", i)
	}
	if b.Cache+b.Stale > 0 && b.sends("${peerport}") {
		warn("auth.chain[%d]: cache and stale have no effect, because ${peerport} differs in each connection", i)
	}
	if b.Type == BackendCertificate && c.CertificateListeners(i) == nil {
		warn("auth.chain[%d] has no effect: no listener of its tenant requests client certificates", i)
	}
	for j := range i {
		switch earlier := &c.Auth.Chain[j]; {
		case earlier.sharesTokens(b) && earlier.ServedTenant() != b.ServedTenant():
			warn("auth.chain[%d] and auth.chain[%d] accept the same tokens for different tenants, so a client can "+
				"choose its tenant: give each tenant its own audience, or use tenant_claim", j, i)
		case b.Type == BackendCertificate && earlier.TenantField != "" && earlier.CA == "":
			warn("auth.chain[%d] has no effect: auth.chain[%d] handles every certificate first", i, j)
		}
	}
}

// sends reports whether any part of the request to a login service contains a text.
func (b *Backend) sends(text string) bool {
	parts := slices.AppendSeq(slices.AppendSeq([]string{string(b.URL)}, maps.Values(b.Body)), maps.Values(b.Headers))
	return strings.Contains(strings.Join(parts, " "), text)
}
