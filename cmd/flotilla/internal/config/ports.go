package config

import (
	"cmp"
	"fmt"
	"slices"
)

// Port is an enabled client listener, with the settings that it inherits.
type Port struct {
	// Name is the listener's name in logs and metrics.
	Name string
	// Key is where its TLS settings stand: tls, or listeners[N].tls.
	Key string
	// Tenant is the only tenant that it serves, or "" for all.
	Tenant string
	// TLS is the zero value on a plaintext listener.
	TLS TLS
	// SharesCert says that it serves the certificate of the section tls.
	SharesCert bool
	// AllowAnonymous and UsernameAsClientID are the listener's own values, or else those of the section auth.
	AllowAnonymous, UsernameAsClientID bool
}

// Ports returns all client listeners that are enabled.
func (c *Config) Ports() (all []Port) {
	if c.MQTTAddr.On() {
		all = append(all, Port{Name: "mqtt"})
	}
	if c.MQTTSAddr.On() {
		all = append(all, Port{Name: "mqtts", Key: "tls", TLS: c.TLS, SharesCert: true})
	}
	for i := range all {
		all[i].AllowAnonymous, all[i].UsernameAsClientID = c.Auth.AllowAnonymous, c.Auth.UsernameAsClientID
	}
	for i := range c.Listeners {
		l := &c.Listeners[i]
		p := Port{Name: l.Name, Key: fmt.Sprintf("listeners[%d].tls", i), Tenant: l.Tenant}
		p.AllowAnonymous = l.AllowAnonymous.Or(c.Auth.AllowAnonymous)
		p.UsernameAsClientID = !l.Kafka() && l.UsernameAsClientID.Or(c.Auth.UsernameAsClientID)
		if l.TLS.On {
			p.TLS, p.SharesCert = l.TLS.inherit(&c.TLS).forProtocol(l.Protocol), !l.TLS.Set()
		}
		all = append(all, p)
	}
	return all
}

// inherit completes a listener's section that has no certificate: each key that it leaves out comes from base.
func (t TLS) inherit(base *TLS) TLS {
	if t.Set() {
		return t
	}
	t.Cert, t.Key, t.MinVersion = base.Cert, base.Key, cmp.Or(t.MinVersion, base.MinVersion)
	if t.ALPN == nil {
		t.ALPN = base.ALPN
	}
	if t.CipherSuites == nil && t.MinVersion != "1.3" {
		t.CipherSuites = base.CipherSuites
	}
	if t.ClientAuth == "" { // a CRL belongs to its CA, so the three are inherited together
		t.ClientAuth, t.ClientCA, t.CRL = base.ClientAuth, base.ClientCA, base.CRL
	}
	if t.ClientCA != "" {
		t.Identity = cmp.Or(t.Identity, base.Identity)
	}
	return t
}

func (p Port) verifiesClients() bool { return p.TLS.ClientCA != "" }

// checkTLSInUse refuses a demand for client certificates that no listener makes.
func (c *Config) checkTLSInUse(bad badFn) {
	ports := c.Ports()
	if c.TLS.ClientAuth == "require" && len(ports) > 0 && contains(c.Role, "gateway") &&
		!slices.ContainsFunc(ports, Port.verifiesClients) {
		bad("tls.client_auth is require, but no listener uses it, so clients would connect without a " +
			"certificate: set mqtts_addr, or set tls: true on a listener")
	}
}
