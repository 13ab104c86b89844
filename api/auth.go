package api

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Access says who may use the API. The zero value lets callers on loopback do
// everything as long as no API key exists, and nobody else anything.
type Access struct {
	// APIKeys and Certificates are the ways to say who one is that the
	// configuration names. With any of them nobody is let in without.
	APIKeys, Certificates bool
	// SingleSignOn is a further such way; nil for none.
	SingleSignOn *SingleSignOn
	// AllowAnonymous lets callers beyond loopback in, too, as long as no way is
	// configured and no key exists.
	AllowAnonymous bool
	// Closed requires credentials even if no way is configured and no key exists.
	Closed func() bool
	// OpenMetrics leaves /metrics open to everybody.
	OpenMetrics bool
	// PublicNames shows client IDs and filters in open metrics, instead of their hashes.
	PublicNames bool
	// Bootstrap is the SHA-256 of a key that is an administrator's on this node
	// alone; nil, or what it returns, for none.
	Bootstrap func() []byte
}

// withoutKeys reports whether the configuration names a way to log in that needs no stored API key.
func (a *Access) withoutKeys() bool { return a.Certificates || a.SingleSignOn != nil }

// caller is who asks.
type caller struct {
	// Actor is "key:NAME", "cert:NAME", "oidc:SUBJECT", "local:USER", "bootstrap" or "anonymous".
	Actor string
	// Name is the display name in a token.
	Name    string
	Role    Role
	Address string
	// KeyID is that of the API key, if there is one.
	KeyID string
	// Tenant is the id of the tenant to which the key belongs, "" for a caller of the whole cluster.
	Tenant string
	// PublishOnly means that the key has the scope publish.
	PublishOnly bool
	// Until is the end of the key, token or certificate; zero for never.
	Until time.Time
	// sum is the SHA-256 of a bootstrap key.
	sum [sha256.Size]byte
	// noRole says why a valid token has no role.
	noRole string
}

func (c *caller) anonymous() bool { return c.Actor == actorAnonymous }

const (
	actorAnonymous = "anonymous"
	actorBootstrap = "bootstrap"
)

// Results of an authentication, in the log and in metrics.
const (
	authOK      = "ok"
	authFailed  = "failed"
	authMissing = "missing"
	authLimited = "limited"
	authDenied  = "denied"

	authUnavailable = "unavailable"
)

type callerKey struct{}

// callerOf is who asks; the zero caller outside of the gate.
func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

// gate decides who is let in.
type gate struct {
	access   Access
	keys     KeyStore
	tenants  TenantAdmin
	lg       *zap.Logger
	metrics  *metrics
	failures *failures
	now      func() time.Time

	used sync.Map // id of a key to the time of its last use here, in unix ms
}

// configured says that nobody is let in without saying who he is.
func (g *gate) configured() bool {
	return g.access.APIKeys || g.access.withoutKeys() || g.bootstrap() != nil || g.keys.APIKeysInUse() ||
		g.access.Closed != nil && g.access.Closed()
}

func (g *gate) bootstrap() []byte {
	if g.access.Bootstrap == nil {
		return nil
	}
	return g.access.Bootstrap()
}

// authenticate finds out who asks. A problem does not tell what was wrong; the
// log does.
func (g *gate) authenticate(r *http.Request) (caller, *problem) {
	addr := addressOf(r)
	if header := r.Header.Get("Authorization"); header != "" {
		c, why := g.byKey(header)
		if token := bearerToken(header); why != "" && g.access.SingleSignOn != nil && token != "" && view.KeyID(token) == "" {
			return g.byToken(r.Context(), token, addr)
		}
		if why != "" {
			return c, g.failed("api_key", addr, why)
		}
		c.Address = addr
		g.metrics.auth.WithLabelValues("api_key", authOK).Inc()
		return c, nil
	}
	if g.access.Certificates && r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		c, why := g.byCertificate(r.TLS.PeerCertificates[0])
		if why != "" {
			return c, g.failed("mtls", addr, why)
		}
		c.Address = addr
		g.metrics.auth.WithLabelValues("mtls", authOK).Inc()
		return c, nil
	}
	if name, ok := r.Context().Value(localUserKey{}).(string); ok {
		g.metrics.auth.WithLabelValues("socket", authOK).Inc()
		return caller{Actor: actorLocal + name, Role: RoleAdmin, Address: "socket"}, nil
	}
	if !g.configured() && (onLoopback(r) || g.access.AllowAnonymous) {
		return caller{Actor: actorAnonymous, Role: RoleAdmin, Address: addr}, nil
	}
	g.metrics.auth.WithLabelValues("none", authMissing).Inc()
	return caller{Address: addr}, g.unauthenticated()
}

// failed counts an attempt with something that is not right, and says no.
func (g *gate) failed(backend, addr, why string) *problem {
	if wait := g.failures.add(addr); wait > 0 {
		g.metrics.auth.WithLabelValues(backend, authLimited).Inc()
		p := newProblem(http.StatusTooManyRequests, view.CodeLimitExceeded, "too many failed attempts from this address")
		p.RetryAfterMS = wait.Milliseconds()
		return p
	}
	g.metrics.auth.WithLabelValues(backend, authFailed).Inc()
	g.lg.Warn("API authentication failed", eventField("auth.failed"), zap.String("peer", addr), zap.String("backend", backend), zap.String("reason", why))
	return g.unauthenticated()
}

func (g *gate) unauthenticated() *problem {
	p := newProblem(http.StatusUnauthorized, view.CodeUnauthenticated, "a valid API key or client "+
		"certificate is required")
	p.Hints = []string{"send the key as Authorization: Bearer KEY, or pass --token-file FILE to the flotilla command", "an administrator can create a key with: flotilla apikey add NAME --role viewer"}
	if !g.keys.APIKeysInUse() {
		p.Hints = append(p.Hints, "on the node itself, its socket needs no key: set FLOTILLA_DATA_DIR to the node's data directory")
	}
	if g.access.SingleSignOn != nil {
		p.Detail = "a valid token, API key or client certificate is required"
		p.Hints = []string{"sign in with: flotilla login", p.Hints[0], "the node's log says why credentials were refused"}
	}
	return p
}

// bearerToken returns the token in an Authorization header, or "".
func bearerToken(header string) string {
	if scheme, token, _ := strings.Cut(header, " "); strings.EqualFold(scheme, "bearer") {
		return strings.TrimSpace(token)
	}
	return ""
}

// byKey finds the caller behind a header. why is empty if the key is right.
func (g *gate) byKey(header string) (c caller, why string) {
	token := bearerToken(header)
	if token == "" {
		return c, "the Authorization header is not a bearer API key"
	}
	sum := sha256.Sum256([]byte(token))
	if want := g.bootstrap(); want != nil && subtle.ConstantTimeCompare(sum[:], want) == 1 {
		return caller{Actor: actorBootstrap, Role: RoleAdmin, sum: sum}, ""
	}
	if g.access.withoutKeys() && !g.access.APIKeys {
		return c, "admin.auth does not allow API keys"
	}
	id := view.KeyID(token)
	key, hash, known := g.keys.APIKey(id)
	if !known {
		hash = make([]byte, sha256.Size) // nothing has this hash: the same work for nothing
	}
	sum = view.KeyHash(token, key.Scopes)
	right := subtle.ConstantTimeCompare(sum[:], hash) == 1
	var until time.Time // zero: for ever
	if key.ExpiresAt != nil {
		until = *key.ExpiresAt
	}
	switch {
	case !known:
		return c, "the key is unknown"
	case !right:
		return c, "the key is wrong"
	case !until.IsZero() && !g.now().Before(until):
		return c, "the key has expired"
	}
	role, _ := ParseRole(key.Role) // none for a role of a later version
	tenant, publishOnly := command.TenantOfScopes(key.Scopes), slices.Contains(key.Scopes, view.ScopePublish)
	if len(key.Scopes) > 0 && tenant == "" && !publishOnly {
		role = RoleNone
		if slices.Contains(key.Scopes, view.ScopeMetrics) {
			role = RoleMetrics
		}
	}
	g.used.Store(key.ID, g.now().UnixMilli())
	return caller{Actor: "key:" + key.Name, Role: role, KeyID: key.ID, Tenant: tenant, PublishOnly: publishOnly, Until: until}, ""
}

// holds says whether a caller would be let in again, for answers that take long.
func (g *gate) holds(c *caller) bool {
	if !c.Until.IsZero() && !g.now().Before(c.Until) {
		return false
	}
	switch {
	case c.KeyID != "":
		_, _, known := g.keys.APIKey(c.KeyID) // ids are never used again
		return known
	case c.Actor == actorBootstrap:
		return subtle.ConstantTimeCompare(c.sum[:], g.bootstrap()) == 1 // its file may have been read again
	case c.anonymous():
		return !g.configured()
	}
	return true
}

// organizationalUnit begins the unit of a certificate that names a role:
// flotilla-viewer, flotilla-operator, flotilla-admin, flotilla-metrics.
const organizationalUnit = "flotilla-"

// byCertificate finds the caller behind a certificate, whose chain was verified.
func (g *gate) byCertificate(cert *x509.Certificate) (c caller, why string) {
	if now := g.now(); now.After(cert.NotAfter) || now.Before(cert.NotBefore) {
		return c, "the certificate has expired or is not valid yet" // of a connection that is older than that
	}
	role, named := RoleNone, 0
	for _, unit := range cert.Subject.OrganizationalUnit {
		name, ours := strings.CutPrefix(unit, organizationalUnit)
		if !ours {
			continue
		}
		named++
		if r, ok := ParseRole(name); ok {
			role = r
		} else if name == RoleMetrics.String() {
			role = RoleMetrics
		}
	}
	if named > 1 {
		return c, "the certificate names several roles"
	}
	return caller{Actor: "cert:" + cert.Subject.CommonName, Role: role, Until: cert.NotAfter}, ""
}

// lastUsed is when a key was last used on this node.
func (g *gate) lastUsed(id string) *time.Time {
	ms, ok := g.used.Load(id)
	if !ok {
		return nil
	}
	t := time.UnixMilli(ms.(int64)).UTC()
	return &t
}

// authorize says whether a caller may do what a route needs.
func (g *gate) authorize(c *caller, row accessRow, loopback bool) *problem {
	switch {
	case c.anonymous() && row.flags&keyed != 0 && !loopback:
		g.metrics.auth.WithLabelValues("none", authDenied).Inc()
		p := newProblem(http.StatusForbidden, view.CodeForbidden, "this request requires an API key on a "+
			"non-loopback address")
		p.Hints = []string{"send the request from the node itself, or create the first key there: flotilla " +
			"apikey add NAME --role admin"}
		return p
	case c.noRole != "":
		g.metrics.auth.WithLabelValues(backendOf(c), authDenied).Inc()
		return newProblem(http.StatusForbidden, view.CodeForbidden, c.Actor+" has no role: "+c.noRole)
	case c.PublishOnly && row.flags&publishing == 0:
		g.metrics.auth.WithLabelValues(backendOf(c), authDenied).Inc()
		return newProblem(http.StatusForbidden, view.CodeForbidden, c.Actor+" has the scope publish: it may only publish messages and manage commands")
	case c.Tenant != "" && row.flags&tenantKeys == 0:
		g.metrics.auth.WithLabelValues(backendOf(c), authDenied).Inc()
		return onlyTenant(c)
	case c.Role < row.role:
		g.metrics.auth.WithLabelValues(backendOf(c), authDenied).Inc()
		return newProblem(http.StatusForbidden, view.CodeForbidden, "this request requires the role "+row.role.String()+", but "+c.Actor+" has "+c.Role.String())
	}
	return nil
}

func backendOf(c *caller) string {
	switch {
	case strings.HasPrefix(c.Actor, "cert:"):
		return "mtls"
	case strings.HasPrefix(c.Actor, actorToken):
		return "oidc"
	case c.anonymous():
		return "none"
	default:
		return "api_key"
	}
}

// addressOf is the address of the caller, without its port.
func addressOf(r *http.Request) string {
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		return host
	}
	return r.RemoteAddr
}
