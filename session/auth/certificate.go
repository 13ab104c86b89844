package auth

import (
	"context"
	"fmt"
	"strings"
	"unicode"

	"github.com/flotilla-mqtt/flotilla/session"
)

// Certificate lets a client in as the user that its verified certificate names. It reads neither the user name
// nor the password of the CONNECT.
type Certificate struct {
	// Prefix stands before the name of each user.
	Prefix string
	// Tenant is the name of the one tenant that is served. In its place, TenantField is the part of the
	// subject that names the tenant: "o" or "ou".
	Tenant, TenantField string
}

var _ Backend = Certificate{}

// Authenticate implements session.Authenticator.
func (b Certificate) Authenticate(_ context.Context, c *session.Credentials) (session.Principal, error) {
	if c.CertifiedName == "" || strings.ContainsFunc(c.CertifiedName, unicode.IsControl) {
		return session.Principal{}, session.ErrBadCredentials
	}
	p := session.Principal{Tenant: b.Tenant, Username: b.Prefix + c.CertifiedName}
	if b.TenantField == "" {
		if !AskedIn(c, b.Tenant) {
			return session.Principal{}, session.ErrBadCredentials
		}
		return p, nil
	}
	subject := &c.TLS.VerifiedChains[0][0].Subject // it has given the CertifiedName
	names := subject.Organization
	if b.TenantField == "ou" {
		names = subject.OrganizationalUnit
	}
	if len(names) != 1 || names[0] == "" {
		return session.Principal{}, fmt.Errorf("%w: the field %s of the certificate must name one tenant",
			session.ErrNotAuthorized, b.TenantField)
	}
	p.Tenant = names[0]
	return p, nil
}

// Begin implements session.EnhancedAuth. A Certificate has no method.
func (Certificate) Begin(context.Context, string, *session.Credentials) (session.AuthExchange, error) {
	return nil, session.ErrBadAuthMethod
}
