package auth

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/session"
)

var tenantName = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,39}$`)

// CheckTenantName refuses a name that no tenant can have.
func CheckTenantName(name string) error {
	if !tenantName.MatchString(name) {
		return fmt.Errorf("invalid tenant name %.50q: use up to 40 lowercase letters, digits, - and _", name)
	}
	return nil
}

// Tenants asks a chain in the tenant that the clues name, and holds the answer against the clues.
//
// The clues are the listener, the TLS host name, and a user name such as acme:ann. They only say where to
// look. The tenant is proved by a backend: a Builtin by the user's record, and any other by the name that it
// puts into Principal.Tenant. Tenants turns that name into an id.
type Tenants struct {
	Chain *Chain
	Dir   Directory
}

var _ Backend = Tenants{}

// Authenticate implements session.Authenticator.
func (ts Tenants) Authenticate(ctx context.Context, c *session.Credentials) (_ session.Principal, err error) {
	if canGuess(c) {
		defer delayRefusal(ctx, time.Now(), &err)
	}
	// A proven user needs no password, so a server name that the client chooses must not select the tenant.
	l, err := ts.locate(c, !c.Proven.NamesUser())
	if err != nil {
		return session.Principal{}, err
	}
	var p session.Principal
	if c.Proven.NamesUser() {
		p, err = ts.proven(l)
	} else {
		c.Username = l.takeName(c.Username)
		p, err = ts.Chain.Authenticate(ctx, c)
	}
	if err != nil {
		return p, err
	}
	return l.prove(p)
}

// Begin implements session.EnhancedAuth.
func (ts Tenants) Begin(ctx context.Context, method string, c *session.Credentials,
) (_ session.AuthExchange, err error) {
	defer delayRefusal(ctx, time.Now(), &err)
	l, err := ts.locate(c, true)
	if err != nil {
		return nil, err
	}
	if method != Method { // SCRAM brings a name of its own
		l.takeName(c.Username)
	}
	if l.exchange, err = ts.Chain.Begin(ctx, method, c); err != nil {
		return nil, err
	}
	if s, ok := l.exchange.(*scram); ok {
		inDefault := s.find
		s.find = func(name string) (string, *verifier, bool) {
			name = l.takeName(name)
			if c.Claimed = name; c.Tenant == "" {
				return inDefault(name)
			}
			who, v, known := newBuiltin(ts.Dir).findIn(c.Tenant, name)
			return who, v, known && ts.Chain.HasBuiltin()
		}
	}
	return l, nil
}

// TenantOf returns the ID of the tenant in which a login would be checked. It verifies nothing, and serves only
// to attribute a connection that is rejected before its login.
func (ts Tenants) TenantOf(c *session.Credentials) string {
	if l, err := ts.locate(c, !c.Proven.NamesUser()); err == nil {
		name := c.Username
		if c.Proven.NamesUser() {
			name = c.Proven.Name
		}
		l.takeName(name)
	}
	return c.Tenant
}

// location is what the clues of one login say.
type location struct {
	roster   *roster.Roster
	cred     *session.Credentials // its Tenant is where to look
	named    bool                 // a clue has named that tenant
	exchange session.AuthExchange
}

// locate reads the clue of the listener, and with byServerName also that of TLS.
func (ts Tenants) locate(c *session.Credentials, byServerName bool) (*location, error) {
	l := &location{roster: ts.Dir.Roster(), cred: c}
	if name := c.ListenerTenant; name != "" && !l.agrees(l.roster.Named(name)) {
		return nil, fmt.Errorf("%w: the listener serves tenant %s, which does not exist", session.ErrNotAuthorized, name)
	}
	if c.TLS != nil && byServerName {
		if t := l.roster.AtHost(strings.ToLower(c.TLS.ServerName)); t != nil && !l.agrees(t) {
			return nil, fmt.Errorf("%w: the listener and the TLS server name select different tenants", session.ErrNotAuthorized)
		}
	}
	return l, nil
}

// agrees takes a clue, unless it names no tenant or contradicts an earlier one.
func (l *location) agrees(t *command.Tenant) bool {
	if t == nil || l.named && t.ID != l.cred.Tenant {
		return false
	}
	l.cred.Tenant, l.named = t.ID, true
	return true
}

// takeName returns a user name without the tenant in front. Any other beginning stays a part of the name.
// So a login service can have names with colons, and a refusal does not tell which tenants exist.
func (l *location) takeName(name string) string {
	tenant, user, ok := strings.Cut(name, ":")
	if ok && tenant != command.DefaultTenant && l.agrees(l.roster.Named(tenant)) {
		return user
	}
	return name
}

func (l *location) prove(p session.Principal) (session.Principal, error) {
	if name := cmp.Or(p.Tenant, command.DefaultTenant); p.Serial == 0 && !l.agrees(l.roster.Named(name)) {
		l.cred.Claimed = p.Username
		return session.Principal{}, fmt.Errorf("%w: the login is for tenant %.40q, which does not exist or is "+
			"not the requested tenant", session.ErrNotAuthorized, name)
	}
	p.Tenant = l.cred.Tenant
	return withKey(p, l.cred.Proven)
}

// Step implements session.AuthExchange.
func (l *location) Step(ctx context.Context, data []byte) (reply []byte, done bool, p session.Principal, err error) {
	defer delayRefusal(ctx, time.Now(), &err)
	if reply, done, p, err = l.exchange.Step(ctx, data); done && err == nil {
		p, err = l.prove(p)
	}
	return reply, done, p, err
}

// AskedIn reports whether the clues of a login lead to the tenant with a name. "" is the default tenant.
func AskedIn(c *session.Credentials, tenant string) bool {
	return command.TenantName(c.Tenant) == cmp.Or(tenant, command.DefaultTenant)
}
