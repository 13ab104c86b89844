package auth

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// proven logs in the user that the transport has established. Only the cluster's users count: a login service
// or a token issuer has nothing to check without a password, and an unknown name must not become a user.
func (ts Tenants) proven(l *location) (session.Principal, error) {
	c := l.cred
	c.Claimed = l.takeName(c.Proven.Name)
	if !ts.Chain.HasBuiltin() {
		return session.Principal{}, fmt.Errorf("%w: the listener has established the user, which needs "+
			"{type: builtin} in auth.chain", session.ErrNotAuthorized)
	}
	u := l.roster.User(c.Tenant, c.Claimed)
	if u == nil {
		return session.Principal{}, fmt.Errorf("%w: the listener has established a user that does not exist: "+
			"create it with flotilla user add", session.ErrNotAuthorized)
	}
	return session.Principal{Username: u.Name, Serial: u.Serial}, nil
}

// withKey ties a login to the pre-shared key of its connection, if there is one. The administrator of a tenant
// can create keys, so a key never opens the way to a user of another tenant.
func withKey(p session.Principal, proven *session.Proven) (session.Principal, error) {
	if proven == nil || proven.KeyOwner == nil {
		return p, nil
	}
	if owner := proven.KeyOwner; owner.Tenant != p.Tenant {
		return session.Principal{}, fmt.Errorf("%w: the pre-shared key belongs to tenant %s, but the login is for %s",
			session.ErrNotAuthorized, command.TenantName(owner.Tenant), command.TenantName(p.Tenant))
	}
	p.KeyOwner = proven.KeyOwner
	return p, nil
}

// KeyOwner returns the user with the pre-shared key of an identity, or nil if no valid key has that identity.
func KeyOwner(d Directory, listenerTenant, identity string) *command.User {
	if _, _, u := FindIdentity(d, listenerTenant, identity); u != nil && d.Roster().KeyValid(u) {
		return u
	}
	return nil
}

// FindIdentity returns the ID of the tenant that a PSK identity selects, the user name within that tenant, and
// the user if it exists. An identity names its tenant as a user name does. listenerTenant is the name of the
// tenant that the listener serves, or "".
func FindIdentity(d Directory, listenerTenant, identity string) (tenant, name string, u *command.User) {
	l, err := Tenants{Dir: d}.locate(&session.Credentials{Clues: session.Clues{ListenerTenant: listenerTenant}}, false)
	if err != nil {
		return "", identity, nil
	}
	name = l.takeName(identity)
	return l.cred.Tenant, name, l.roster.User(l.cred.Tenant, name)
}
