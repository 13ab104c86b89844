package auth

import (
	"crypto/tls"
	"testing"

	"github.com/flotilla-mqtt/flotilla/session"
)

func TestTenantOf(t *testing.T) {
	ts := twoTenants(t)
	for _, c := range []struct{ listener, host, user, proven, want string }{
		{user: "ann"},
		{user: "unknown:ann"},
		{user: "acme:ann", want: "acme.1"},
		{host: "beta.example", want: "beta.2"},
		{listener: "acme", user: "beta:ann", want: "acme.1"},
		{listener: "acme", host: "beta.example", want: "acme.1"},
		{proven: "acme:ann", host: "beta.example", user: "beta:ann", want: "acme.1"},
	} {
		cr := &session.Credentials{Username: c.user, Proven: session.ProvenName(c.proven)}
		cr.ListenerTenant, cr.TLS = c.listener, &tls.ConnectionState{ServerName: c.host}
		if got := ts.TenantOf(cr); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
