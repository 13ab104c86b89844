package external

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/outbound"
	"github.com/flotilla-mqtt/flotilla/session"
)

const (
	// maxSubject is the limit of OpenID Connect Core, section 2.
	maxSubject = 255
	// maxWaitingTokens bounds the requests that wait for a signing key.
	maxWaitingTokens = 32
)

// OIDCConfig says whose tokens an OIDC accepts. The fields that JWTConfig also has mean the same.
type OIDCConfig struct {
	Issuer, Audience, AudienceClaim, GroupsClaim string
	Roots                                        *x509.CertPool
	Dir                                          string
	// MaxLifetime bounds the time for which a token is valid.
	MaxLifetime time.Duration
	// DeviceAudiences are the audiences of the issuer's MQTT clients, by the claim that has them.
	DeviceAudiences map[string][]string
}

// Identity is what a valid token says about its owner.
type Identity struct {
	// Subject identifies the owner. Name is for display only, because many providers let users edit it.
	Subject, Name string
	Groups        []string
	Expiry        time.Time
}

// OIDC verifies the tokens of operators as JWT verifies those of MQTT clients. It finds the keys in the
// issuer's discovery document. Run must run.
type OIDC struct {
	cfg OIDCConfig
	jwt *JWT
}

// NewOIDC checks a configuration. Its errors begin with the key that is wrong.
func NewOIDC(cfg OIDCConfig) (*OIDC, error) {
	switch _, err := outbound.ParseURL(cfg.Issuer); {
	case err != nil:
		return nil, fmt.Errorf("issuer: %w", err)
	case !outbound.Private(cfg.Issuer):
		return nil, errors.New("issuer: use https for a non-loopback address, or anyone on the network can inject a key")
	case strings.ContainsAny(cfg.Issuer, "?#") || strings.HasSuffix(cfg.Issuer, discoveryPath):
		return nil, errors.New("issuer: use the iss claim of the tokens, without a query or " + discoveryPath)
	}
	j, err := NewJWT(JWTConfig{
		KeysURL: discoveryURL(cfg.Issuer), Roots: cfg.Roots, Dir: cfg.Dir, Issuer: cfg.Issuer,
		Audience: cfg.Audience, AudienceClaim: cfg.AudienceClaim, GroupsClaim: cfg.GroupsClaim,
	}, make(Places, maxWaitingTokens))
	if err != nil {
		return nil, err
	}
	j.keys.source.client = outbound.NewProxiedClient(cfg.Roots)
	j.keys.discovery = &discovery{issuer: cfg.Issuer}
	return &OIDC{cfg: cfg, jwt: j}, nil
}

// Run fetches the discovery document and the keys until ctx ends.
func (o *OIDC) Run(ctx context.Context, lg *zap.Logger) { o.jwt.Run(ctx, lg) }

// Endpoints returns false until the node has a discovery document.
func (o *OIDC) Endpoints() (Endpoints, bool) {
	if e := o.jwt.keys.discovery.known.Load(); e != nil {
		return *e, true
	}
	return Endpoints{}, false
}

// Verify returns the owner of a token. An error that wraps session.ErrNotAuthorized says why the token is
// invalid. Any other error means that its signing key is unavailable.
func (o *OIDC) Verify(ctx context.Context, token string) (Identity, error) {
	if dots := strings.Count(token, "."); dots != 2 && dots != 4 {
		return Identity{}, refuse("the bearer token is neither an API key nor a JWT")
	}
	if err := o.jwt.applies(&session.Credentials{}, token); err != nil {
		return Identity{}, refuse("%v", err)
	}
	claims, err := o.jwt.signedClaims(ctx, token)
	if err != nil {
		return Identity{}, err
	}
	id, err := o.identity(claims)
	if err != nil {
		return Identity{}, refuse("token: %v", err)
	}
	return id, nil
}

func (o *OIDC) identity(claims []byte) (id Identity, err error) {
	var issued time.Time
	if issued, id.Expiry, err = o.jwt.validity(claims); err != nil {
		return id, err
	}
	id.Subject = nameOf(claim(claims, "sub"))
	switch lifetime := id.Expiry.Sub(issued); {
	case !time.Now().Before(id.Expiry): // without the leeway of devices, whose clients cannot renew as easily
		return id, fmt.Errorf("it expired at %s", stamp(id.Expiry))
	case issued.IsZero():
		return id, errors.New("the claim iat is missing, so its lifetime is unknown")
	case claim(claims, "cnf") != nil:
		return id, errors.New("it is bound to a key (the claim cnf), so it is not a bearer token")
	case lifetime > o.cfg.MaxLifetime:
		return id, fmt.Errorf("it is valid for %s, but max_lifetime is %s", lifetime.Round(time.Second), o.cfg.MaxLifetime)
	case id.Subject == "" || len(id.Subject) > maxSubject:
		return id, fmt.Errorf("the claim sub does not contain a subject of up to %d bytes", maxSubject)
	}
	for name, audiences := range o.cfg.DeviceAudiences {
		if namesAny(claim(claims, name), audiences) {
			return id, fmt.Errorf("it is also the password of an MQTT client, because its claim %s has one of %q", name, audiences)
		}
	}
	if id.Groups, err = o.jwt.claimedGroups(claims); err != nil {
		return id, fmt.Errorf("the claim %s: %w", o.cfg.GroupsClaim, err)
	}
	name := func(key string) string { return nameOf(claim(claims, key)) }
	id.Name = fmt.Sprintf("%.100s", cmp.Or(name("name"), name("preferred_username"), name("email")))
	return id, nil
}
