package auth

import (
	"context"
	"strings"
	"unicode"

	"github.com/flotilla-mqtt/flotilla/session"
)

// Certificate lets a client in as the user that its verified certificate names. It reads neither the user name
// nor the password of the CONNECT.
type Certificate struct {
	// Prefix stands before the name of each user.
	Prefix string
}

var _ Backend = Certificate{}

// Authenticate implements session.Authenticator.
func (b Certificate) Authenticate(_ context.Context, c *session.Credentials) (session.Principal, error) {
	if c.CertifiedName == "" || strings.ContainsFunc(c.CertifiedName, unicode.IsControl) {
		return session.Principal{}, session.ErrBadCredentials
	}
	return session.Principal{Username: b.Prefix + c.CertifiedName}, nil
}

// Begin implements session.EnhancedAuth. A Certificate has no method.
func (Certificate) Begin(context.Context, string, *session.Credentials) (session.AuthExchange, error) {
	return nil, session.ErrBadAuthMethod
}
