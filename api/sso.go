package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// SingleSignOn lets callers in with the tokens of an OpenID Connect provider.
type SingleSignOn struct {
	// Verify returns the owner of a token. Its error wraps ErrUnverifiable if the token may be valid.
	Verify func(ctx context.Context, token string) (Identity, error)
	// Login returns nil while the provider's endpoints are unknown.
	Login func() *view.OIDCLogin
	// Roles are tried in order, and the first that matches decides.
	Roles []RoleMapping
}

// ErrUnverifiable means that the node cannot get the signing key of a token.
var ErrUnverifiable = errors.New("the token cannot be verified")

// Identity is what a valid token says about its owner. Name grants nothing.
type Identity struct {
	Subject, Name string
	Groups        []string
	Expiry        time.Time
}

// RoleMapping gives a role to one subject or to the members of one group.
type RoleMapping struct {
	Group, Subject string
	Role           Role
	// Tenant is the name of the tenant to which the role is restricted, or "".
	Tenant string
}

const (
	// actorToken begins the actor of a token. The subject follows.
	actorToken = "oidc:"
	// groupsShown bounds the groups that a refusal names.
	groupsShown = 50
)

// byToken finds the caller behind a token. A valid token without a role is authenticated, so that its denied
// changes are audited.
func (g *gate) byToken(ctx context.Context, token, addr string) (caller, *problem) {
	sso := g.access.SingleSignOn
	id, err := sso.Verify(ctx, token)
	switch {
	case errors.Is(err, ErrUnverifiable):
		g.metrics.auth.WithLabelValues("oidc", authUnavailable).Inc()
		g.lg.Warn("API authentication failed", eventField("auth.failed"), zap.String("peer", addr),
			zap.String("backend", "oidc"), zap.String("reason", err.Error()))
		return caller{}, providerUnreachable("this node cannot fetch the signing key of the token from the identity provider")
	case err != nil:
		return caller{}, g.failed("oidc", addr, err.Error())
	}
	g.metrics.auth.WithLabelValues("oidc", authOK).Inc()
	c := caller{Actor: actorToken + id.Subject, Name: id.Name, Until: id.Expiry, Address: addr}
	i := slices.IndexFunc(sso.Roles, func(m RoleMapping) bool {
		return m.Subject == id.Subject || m.Group != "" && slices.Contains(id.Groups, m.Group)
	})
	if i < 0 {
		c.noRole = fmt.Sprintf("no entry of admin.oidc.roles matches its subject or its groups %.200q",
			id.Groups[:min(len(id.Groups), groupsShown)])
		return c, nil
	}
	m := sso.Roles[i]
	if m.Tenant != "" {
		t, err := g.tenants.FindTenant(ctx, m.Tenant)
		if err != nil {
			p, _ := toProblem(err)
			if p.Status != http.StatusNotFound {
				return caller{}, p
			}
			c.noRole = "its entry in admin.oidc.roles names the tenant " + m.Tenant + ", which does not exist"
			return c, nil
		}
		c.Tenant = t.ID
	}
	c.Role = m.Role
	return c, nil
}

func providerUnreachable(detail string) *problem {
	p := newProblem(http.StatusServiceUnavailable, view.CodeProviderUnreachable, detail)
	p.Hints = []string{"the node's log has the reason", "API keys and client certificates do not need the provider"}
	p.RetryAfterMS = retryAfter.Milliseconds()
	return p
}

// tokenEndpoint is the one URL of the provider that the dashboard may call, or "".
func (s *Server) tokenEndpoint() string {
	if sso := s.opt.Access.SingleSignOn; sso != nil {
		if login := sso.Login(); login != nil {
			return login.TokenEndpoint
		}
	}
	return ""
}

func (s *Server) loginRoute(a huma.API) {
	op := operation("get-login", "/login", "Get the settings for single sign-on")
	op.Description = "The request needs no credentials."
	op.Errors, op.Security = []int{422, 503}, []map[string][]string{{}}
	huma.Register(a, op, func(context.Context, *struct{}) (*body[view.Login], error) {
		out := &body[view.Login]{}
		if sso := s.opt.Access.SingleSignOn; sso != nil {
			if out.Body.OIDC = sso.Login(); out.Body.OIDC == nil {
				return nil, providerUnreachable("this node has not yet received the discovery document of the identity provider")
			}
		}
		return out, nil
	})
}

func loginExample() view.Login {
	const issuer = "https://idp.example.net"
	return view.Login{OIDC: &view.OIDCLogin{
		Issuer: issuer, ClientID: "flotilla", Audience: "flotilla-admin", Scopes: []string{"openid", "profile", "offline_access"},
		AuthorizationEndpoint: issuer + "/authorize", TokenEndpoint: issuer + "/token", DeviceAuthorizationEndpoint: issuer + "/device",
	}}
}
