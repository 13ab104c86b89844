package external

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// maxAnswerBytes bounds the answer of a service, and so the rules of one client.
const maxAnswerBytes = 64 << 10

// HookConfig says which service a Hook asks.
type HookConfig struct {
	// URL is called for each login, and may have placeholders. Roots sign its certificate; nil: the system's CAs.
	URL   string
	Roots *x509.CertPool
	// Authorization is the value of that header, or "".
	Authorization string
	// Body has the fields of the request, with placeholders. Default: username, password and clientid.
	Body map[string]string
	// Headers are further request headers, with placeholders. Content-Type chooses between JSON and a form.
	Headers map[string]string
	// Get sends Body as the query of a GET, in place of a POST.
	Get bool
	// StatusDecides accepts a response with status 200 and no result, as EMQX 4 does.
	StatusDecides bool
	// Timeout bounds one request. Default 2 s.
	Timeout time.Duration
	// Cache is how long a permission spares the next question. Stale is how much longer it counts in an
	// outage of the service.
	Cache, Stale time.Duration
	// Prefix stands before the name of each user.
	Prefix string
	// Tenant is the name of the one tenant that is served. Without it, the answer may name any tenant.
	Tenant string
}

// Hook asks an HTTP service about each login. It reads the answers of services that were made for EMQX.
type Hook struct {
	oldAccess
	cfg      HookConfig
	service  *service
	template *template
	notices  notices
	places   Places
	cache    *cache
}

var _ auth.External = (*Hook)(nil)

// NewHook checks a configuration. Its errors begin with the key that is wrong.
func NewHook(cfg HookConfig, places Places) (*Hook, error) {
	s, err := newService(cfg.URL, cfg.Roots)
	if err != nil {
		return nil, fmt.Errorf("url: %w", err)
	}
	if err := auth.CheckName(cfg.Prefix + "x"); err != nil {
		return nil, fmt.Errorf("prefix: %w", err)
	}
	t, err := newTemplate(&cfg, s.url)
	if err != nil {
		return nil, err
	}
	cfg.Timeout = cmp.Or(cfg.Timeout, 2*time.Second)
	return &Hook{cfg: cfg, service: s, template: t, places: places, cache: newCache(cfg.Cache + cfg.Stale)}, nil
}

// Type returns the backend's type in the configuration, for the log.
func (*Hook) Type() string { return "http" }

// Run implements auth.External. It closes the connections to the service when ctx ends.
func (h *Hook) Run(ctx context.Context, lg *zap.Logger) {
	h.notices.setLogger(lg.With(zap.String("service", h.service.url.Host)))
	<-ctx.Done()
	h.service.client.CloseIdleConnections()
}

// Begin implements session.EnhancedAuth. A Hook has no method.
func (*Hook) Begin(context.Context, string, *session.Credentials) (session.AuthExchange, error) {
	return nil, session.ErrBadAuthMethod
}

// Authenticate implements session.Authenticator.
func (h *Hook) Authenticate(ctx context.Context, c *session.Credentials) (session.Principal, error) {
	if c.Username == "" {
		return session.Principal{}, auth.Decline("the login service is called only for clients with a user name")
	}
	if h.cfg.Tenant != "" && !auth.AskedIn(c, h.cfg.Tenant) { // the service must not see the passwords of others
		return session.Principal{}, auth.Decline("the backend serves a different tenant")
	}
	req, err := h.template.fill(c)
	if err != nil {
		return session.Principal{}, err
	}
	user := h.cfg.Prefix + c.Username
	p, err := h.decide(ctx, req, user)
	if err != nil {
		return session.Principal{}, err
	}
	tenant := cmp.Or(h.cfg.Tenant, p.tenant)
	if p.tenant != "" && p.tenant != tenant {
		return session.Principal{}, refuse("the login service of tenant %s returned the tenant %q", tenant, p.tenant)
	}
	h.notices.ignoredRules(user, p.rules)
	if p.superuser {
		h.notices.warn(eventIgnored, user, "the login service sets is_superuser, which has no effect: give the user an ACL rule")
	}
	grant := &session.Grant{Rules: p.rules, IssuedAt: p.given}
	if !p.expiry.IsZero() {
		grant.Until = endOf(p.expiry)
	}
	return session.Principal{Tenant: tenant, Username: user, Grant: grant}, nil
}

// decide asks the cache or the service.
func (h *Hook) decide(ctx context.Context, req *request, user string) (*permission, error) {
	key := h.cache.key(req.fingerprint())
	if p := h.cache.get(key); p != nil && time.Since(p.given) < h.cfg.Cache {
		return p, nil
	}
	var p *permission
	resp, err := h.ask(ctx, req)
	complete := err == nil || errors.Is(err, errTooLarge)
	if err == nil {
		p, err = h.judge(resp)
	}
	if err == nil || errors.Is(err, session.ErrBadCredentials) || errors.Is(err, session.ErrNotAuthorized) {
		h.cache.set(key, p)
		return p, err
	}
	if complete && resp.status == http.StatusOK {
		h.cache.set(key, nil) // the service is up, and what cannot be read may be a refusal
	}
	if p := h.cache.get(key); p != nil {
		h.notices.warn(eventStale, user, "the login service failed, so a cached login is used", zap.Error(err))
		return p, nil
	}
	failure := fmt.Errorf("the login service %s failed: %w", h.service.url.Host, err)
	if errors.Is(err, errCrowded) || resp.status == http.StatusTooManyRequests { // wrong passwords can cause both
		return nil, failure
	}
	return nil, session.ServiceError{Err: failure}
}

func (h *Hook) ask(ctx context.Context, req *request) (response, error) {
	if err := h.places.take(); err != nil {
		return response{}, err
	}
	defer h.places.free()
	return h.service.ask(ctx, &h.cfg, req)
}

// ask sends a request with the timeout and the authorization of cfg.
func (s *service) ask(ctx context.Context, cfg *HookConfig, req *request) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	if cfg.Authorization != "" {
		req.header.Set("Authorization", cfg.Authorization)
	}
	if req.header["Idempotency-Key"] == nil {
		// With the empty key, net/http retries when the service has just closed an idle connection.
		req.header["Idempotency-Key"] = nil
	}
	return s.call(ctx, req, maxAnswerBytes)
}
