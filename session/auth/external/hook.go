package external

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4/jwt"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// maxAnswerBytes bounds the answer of a service, and so the rules of one client.
const maxAnswerBytes = 64 << 10

// HookConfig says which service a Hook asks.
type HookConfig struct {
	// URL takes a POST for each login. Roots sign its certificate; nil: those of the machine.
	URL   string
	Roots *x509.CertPool
	// Authorization is the value of that header, or "".
	Authorization string
	// Body has the fields of the question, with placeholders. Default: username, password and clientid.
	Body map[string]string
	// Timeout bounds one question. Default 2 s.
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
	cfg     HookConfig
	service *service
	header  http.Header
	places  Places
	cache   *cache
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
	if len(cfg.Body) == 0 {
		cfg.Body = map[string]string{"username": "${username}", "password": "${password}", "clientid": "${clientid}"}
	}
	if err := checkBody(cfg.Body); err != nil {
		return nil, fmt.Errorf("body: %w", err)
	}
	cfg.Timeout = cmp.Or(cfg.Timeout, 2*time.Second)
	// With the empty Idempotency-Key, net/http asks again when the service has just closed an idle connection.
	header := http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": nil}
	if cfg.Authorization != "" {
		header.Set("Authorization", cfg.Authorization)
	}
	return &Hook{cfg: cfg, service: s, header: header, places: places, cache: newCache(cfg.Cache + cfg.Stale)}, nil
}

func checkBody(body map[string]string) error {
	named := false
	for field, text := range body {
		named = named || strings.Contains(text, "${username}")
		if strings.Contains(placeholders(&session.Credentials{}).Replace(text), "${") {
			return fmt.Errorf("%s has an unknown placeholder: use ${username}, ${password}, ${clientid}, "+
				"${tenant}, ${peerhost} or ${cert_common_name}", field)
		}
	}
	if !named {
		return errors.New("no field has ${username}, so a client could take any name")
	}
	return nil
}

func placeholders(c *session.Credentials) *strings.Replacer {
	host := ""
	if c.Peer != nil {
		host, _, _ = net.SplitHostPort(c.Peer.String())
	}
	return strings.NewReplacer("${username}", c.Username, "${password}", string(c.Password),
		"${clientid}", c.ClientID, "${peerhost}", host, "${cert_common_name}", c.CommonName,
		"${tenant}", command.TenantName(c.Tenant))
}

// Run implements auth.External. It closes the connections to the service when ctx ends.
func (h *Hook) Run(ctx context.Context, _ *zap.Logger) {
	<-ctx.Done()
	h.service.client.CloseIdleConnections()
}

// Begin implements session.EnhancedAuth. A Hook has no method.
func (*Hook) Begin(context.Context, string, *session.Credentials) (session.AuthExchange, error) {
	return nil, session.ErrBadAuthMethod
}

// Authenticate implements session.Authenticator.
func (h *Hook) Authenticate(ctx context.Context, c *session.Credentials) (session.Principal, error) {
	if c.Username == "" || !utf8.Valid(c.Password) { // JSON would make one text of many such passwords
		return session.Principal{}, session.ErrBadCredentials
	}
	if h.cfg.Tenant != "" && !auth.AskedIn(c, h.cfg.Tenant) {
		return session.Principal{}, session.ErrBadCredentials // the service must not see the passwords of others
	}
	fields, fill := make(map[string]string, len(h.cfg.Body)), placeholders(c)
	for field, text := range h.cfg.Body {
		fields[field] = fill.Replace(text)
	}
	question, _ := json.Marshal(fields) // strings can always be encoded
	p, err := h.decide(ctx, question)
	if err != nil {
		return session.Principal{}, err
	}
	tenant := cmp.Or(h.cfg.Tenant, p.tenant)
	if p.tenant != "" && p.tenant != tenant {
		return session.Principal{}, refuse("the login service of tenant %s names the tenant %q", tenant, p.tenant)
	}
	grant := &session.Grant{Rules: p.rules, IssuedAt: p.given}
	if !p.expiry.IsZero() {
		grant.Until = endOf(p.expiry)
	}
	return session.Principal{Tenant: tenant, Username: h.cfg.Prefix + c.Username, Grant: grant}, nil
}

// decide asks the cache or the service.
func (h *Hook) decide(ctx context.Context, question []byte) (*permission, error) {
	key := h.cache.key(question)
	if p := h.cache.get(key); p != nil && time.Since(p.given) < h.cfg.Cache {
		return p, nil
	}
	p, err := h.ask(ctx, question)
	if err == nil || errors.Is(err, session.ErrBadCredentials) || errors.Is(err, session.ErrNotAuthorized) {
		h.cache.set(key, p)
		return p, err
	}
	if p := h.cache.get(key); p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("ask %s: %w", h.service.url.Host, err)
}

func (h *Hook) ask(ctx context.Context, question []byte) (*permission, error) {
	if err := h.places.take(); err != nil {
		return nil, err
	}
	defer h.places.free()
	ctx, cancel := context.WithTimeout(ctx, h.cfg.Timeout)
	defer cancel()
	switch status, answer, err := h.service.call(ctx, http.MethodPost, h.header, question, maxAnswerBytes); {
	case err != nil:
		return nil, err
	case status == http.StatusNoContent:
		return &permission{given: time.Now()}, nil
	case status == http.StatusOK:
		return readAnswer(answer)
	case status >= http.StatusNotFound && bytes.HasPrefix(bytes.TrimSpace(answer), []byte("<")):
		// A page comes from a proxy whose service is away. The service's own 404 means "no such user".
		return nil, fmt.Errorf("the answer has status %d", status)
	case status/100 == 4 && status != http.StatusRequestTimeout && status != http.StatusTooManyRequests:
		return nil, session.ErrBadCredentials
	default:
		return nil, fmt.Errorf("the answer has status %d", status)
	}
}

func readAnswer(text []byte) (*permission, error) {
	var verdict struct{ Result string } // apart from the rest: an odd field must not make an outage of a refusal
	if unmarshal(text, &verdict) != nil {
		return nil, errors.New("the answer is no JSON object with a result")
	}
	switch verdict.Result {
	case "allow":
		return readPermission(text)
	case "deny":
		return nil, refuse("the login service denies it")
	case "ignore":
		return nil, session.ErrBadCredentials
	}
	return nil, fmt.Errorf("the result is %.40q, not allow, deny or ignore", verdict.Result)
}

func readPermission(text []byte) (p *permission, err error) {
	var a struct {
		ExpireAt *jwt.NumericDate `json:"expire_at"`
		ACL      json.RawMessage  `json:"acl"`
		Attrs    struct {
			Tenant string `json:"tns"`
		} `json:"client_attrs"`
	}
	if err := unmarshal(text, &a); err != nil {
		return nil, fmt.Errorf("read the answer: %w", err)
	}
	p = &permission{given: time.Now(), expiry: a.ExpireAt.Time(), bytes: len(a.ACL) + len(a.Attrs.Tenant)}
	p.tenant = a.Attrs.Tenant
	if a.ExpireAt != nil && time.Since(p.expiry) > clockLeeway {
		return nil, refuse("the login service names an expire_at in the past")
	}
	if p.rules, err = acl.ParseGranted(a.ACL); err != nil {
		return nil, fmt.Errorf("the acl of the answer: %w", err)
	}
	return p, nil
}
