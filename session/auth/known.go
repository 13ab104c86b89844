package auth

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/session"
)

// KnownUsers is the authenticator of a node without a chain. It checks the passwords that the cluster stores for the
// default tenant, and admits every other client.
type KnownUsers struct {
	users  *Builtin
	chain  *Chain
	checks func() bool
}

// NewKnownUsers returns an authenticator for the users in d. While checks reports false, it admits every client.
func NewKnownUsers(d Directory, checks func() bool) *KnownUsers {
	users := newBuiltin(d)
	return &KnownUsers{users: users, chain: &Chain{Backends: []Backend{users}, PrivateVerdicts: true}, checks: checks}
}

// Authenticate implements session.Authenticator.
func (k *KnownUsers) Authenticate(ctx context.Context, c *session.Credentials) (session.Principal, error) {
	if c.HasUsername && !c.Proven.NamesUser() && k.users.knows("", c.Username) && k.checks() {
		return k.chain.Authenticate(ctx, c)
	}
	return session.AllowAll{}.Authenticate(ctx, c)
}
