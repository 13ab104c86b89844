package auth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// claims lets everybody in, as the tenant that the password names.
type claims struct{ Certificate }

func (claims) Authenticate(_ context.Context, c *session.Credentials) (session.Principal, error) {
	if name, ok := strings.CutPrefix(string(c.Password), "claims "); ok {
		return session.Principal{Tenant: name, Username: c.Username}, nil
	}
	return session.Principal{}, session.ErrBadCredentials
}

// twoTenants has a user ann in each tenant, whose password is the tenant's name.
func twoTenants(t *testing.T) Tenants {
	d := &directory{}
	for _, id := range []string{"", "acme.1", "beta.2"} {
		name := command.TenantName(id)
		put := command.PutTenant{Tenant: command.Tenant{ID: id, Hosts: []string{name + ".example"}}}
		d.r, _ = d.r.PutTenant(&put, func(string, []byte, []byte) {})
		hash, err := Hash([]byte(name), 0)
		if err != nil {
			t.Fatal(err)
		}
		d.put(command.User{Tenant: id, Name: "ann", Hash: hash})
	}
	backends := []Backend{Certificate{TenantField: "o"}, open(t, rfcLine), &Builtin{}, claims{}}
	return Tenants{Chain: (&Chain{Backends: backends, AllowAnonymous: true}).Bound(d), Dir: d}
}

func TestATenantIsProvedNeverChosen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := twoTenants(t)
		for _, c := range []struct{ listener, host, orgs, user, password, want string }{
			{user: "ann", password: "default", want: "/ann"},
			{user: "acme:ann", password: "acme", want: "acme.1/ann"},
			{user: "acme:ann", password: "default"},
			{user: "acme:ann", password: "beta"},
			{user: "acme:user", password: "pencil"},
			{user: "user", password: "pencil", want: "/user"},
			{listener: "acme", user: "ann", password: "acme", want: "acme.1/ann"},
			{listener: "acme", user: "acme:ann", password: "acme", want: "acme.1/ann"},
			{listener: "acme", user: "beta:ann", password: "beta"},
			{listener: "default", user: "beta:ann", password: "beta"},
			{listener: "nobody", user: "ann", password: "default"},
			{listener: "acme"},
			{want: "/"},
			{host: "Beta.example", user: "ann", password: "beta", want: "beta.2/ann"},
			{host: "beta.example", listener: "acme", user: "ann", password: "acme"},
			{user: "aa:bb", password: "claims beta", want: "beta.2/aa:bb"},
			{user: "acme:x", password: "claims beta"},
			{user: "acme:x", password: "claims "},
			{user: "x", password: "claims beta.2"},
			{orgs: "acme", want: "acme.1/pump"},
			{orgs: "acme beta"},
			{orgs: "acme", listener: "beta"},
		} {
			cr := &session.Credentials{Username: c.user, Password: []byte(c.password)}
			cr.HasUsername, cr.HasPassword = c.user != "", c.password != ""
			cr.Clues = session.Clues{ListenerTenant: c.listener, TLS: &tls.ConnectionState{ServerName: c.host}}
			if c.orgs != "" {
				leaf := &x509.Certificate{Subject: pkix.Name{Organization: strings.Fields(c.orgs)}}
				cr.CertifiedName, cr.TLS.VerifiedChains = "pump", [][]*x509.Certificate{{leaf}}
			}
			p, err := ts.Authenticate(t.Context(), cr)
			if (err != nil) != (c.want == "") || err == nil && p.Tenant+"/"+p.Username != c.want {
				t.Errorf("%+v: %+v, %v", c, p, err)
			}
		}
	})
}

func TestScramLooksInTheTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, password := range []string{"acme", "beta", "default"} {
			if err := proof(t, twoTenants(t), "acme:ann", password); (err == nil) != (password == "acme") {
				t.Errorf("with the password of %s: %v", password, err)
			}
		}
	})
}
