package config

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// ServedTenant returns the name of the only tenant that a backend serves, or "" if the credentials name it.
func (b *Backend) ServedTenant() string {
	if b.TenantClaim+b.TenantField != "" {
		return ""
	}
	return cmp.Or(b.Tenant, command.DefaultTenant)
}

// CertificateListeners returns the names of the listeners on which the certificate backend auth.chain[i]
// applies.
//
// A client chooses its listener and its user name, so only a CA can prove a tenant. A backend without ca whose
// tenant has a listener of its own therefore trusts that listener's CA and no other. It applies on a shared
// listener only if that has the same CA, and no backend of another tenant competes for the certificates.
func (c *Config) CertificateListeners(i int) (names []string) {
	b, ports := &c.Auth.Chain[i], c.Ports()
	tenant := b.ServedTenant()
	var ownCAs []string
	for _, p := range ports {
		if p.verifiesClients() && p.Tenant == tenant && tenant != "" && tenant != command.DefaultTenant {
			ownCAs = append(ownCAs, filepath.Clean(p.TLS.ClientCA))
		}
	}
	alone := !slices.ContainsFunc(c.Auth.Chain, func(other Backend) bool {
		return other.Type == BackendCertificate && other.ServedTenant() != tenant
	})
	for _, p := range ports {
		applies := tenant == "" || p.Tenant == tenant
		if p.Tenant == "" {
			applies = b.CA != "" || ownCAs == nil || alone && contains(ownCAs, filepath.Clean(p.TLS.ClientCA))
		}
		if applies && p.verifiesClients() {
			names = append(names, p.Name)
		}
	}
	return names
}

// checkChain refuses backends that conflict with an earlier one.
func (c *Config) checkChain(bad badFn) {
	for later := range c.Auth.Chain {
		for earlier := range later {
			if c.Auth.Chain[earlier].takesTokensOf(&c.Auth.Chain[later]) {
				bad("auth.chain[%d] is never used, because auth.chain[%d] has the same issuer and "+
					"audience: remove one of them", later, earlier)
			}
			if port := c.contestedListener(earlier, later); port != "" {
				bad("auth.chain[%d] and auth.chain[%d] accept the same certificates on listener %s for "+
					"different tenants, so a client could choose its tenant: set auth.chain[%d].ca, or give "+
					"each tenant its own listener", earlier, later, port, earlier)
			}
		}
	}
}

// takesTokensOf reports whether b decides about every token that a later backend would accept.
func (b *Backend) takesTokensOf(later *Backend) bool {
	if !b.sharesTokens(later) ||
		slices.ContainsFunc(later.Audiences(), func(a string) bool { return !contains(b.Audiences(), a) }) {
		return false
	}
	// A login that names no tenant goes to the first backend of its issuer, whichever tenant that serves.
	return b.TenantClaim != "" || contains([]string{b.ServedTenant(), command.DefaultTenant}, later.ServedTenant())
}

// sharesTokens reports whether two JWT backends accept the same token.
func (b *Backend) sharesTokens(other *Backend) bool {
	return b.Type == BackendJWT && other.Type == BackendJWT && b.Issuer == other.Issuer &&
		cmp.Or(b.AudienceClaim, "aud") == cmp.Or(other.AudienceClaim, "aud") &&
		slices.ContainsFunc(other.Audiences(), func(a string) bool { return contains(b.Audiences(), a) })
}

// contestedListener names a shared listener on which the user name would choose between two certificate
// backends, or returns "".
func (c *Config) contestedListener(earlier, later int) string {
	a, b := &c.Auth.Chain[earlier], &c.Auth.Chain[later]
	if a.Type != BackendCertificate || b.Type != BackendCertificate || a.CA != "" || a.TenantField != "" ||
		a.ServedTenant() == b.ServedTenant() {
		return ""
	}
	first, second := c.CertificateListeners(earlier), c.CertificateListeners(later)
	for _, p := range c.Ports() {
		if p.Tenant == "" && contains(first, p.Name) && contains(second, p.Name) {
			return p.Name
		}
	}
	return ""
}
