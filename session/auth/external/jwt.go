package external

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	jose "github.com/go-jose/go-jose/v4"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/outbound"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

const (
	// Method is the authentication method of MQTT 5 whose data is a token. AUTH can renew such a token.
	Method = "JWT"
	// clockLeeway is by how much the clocks of issuer and node may differ.
	clockLeeway = time.Minute
	// maxGroups bounds the groups of a token. A will keeps them.
	maxGroups = 256
	// maxGuesses bounds the keys that are tried for one token, because each costs a stranger nothing.
	maxGuesses = 8
	// maxHeader bounds the encoded header of a token, which takes a hundred times its size to parse before any
	// signature is checked. It leaves room for a certificate chain.
	maxHeader = 16 << 10
)

// JWTConfig says whose tokens a JWT believes.
type JWTConfig struct {
	// KeysURL has the issuer's JSON Web Key Set. Roots sign its certificate; nil: those of the machine.
	KeysURL string
	Roots   *x509.CertPool
	// Refresh is how often the keys are fetched. Default 5 min.
	Refresh time.Duration
	// Dir keeps the keys for the next start.
	Dir string
	// Issuer and Audience must stand in a token.
	Issuer, Audience string
	// Audiences are accepted beside Audience, or in its place. AudienceClaim names the audience; default aud.
	Audiences     []string
	AudienceClaim string
	// SharesIssuer says that a later backend has the same issuer. It gets the tokens for other audiences.
	SharesIssuer bool
	// Algorithms are those that are accepted. Default: all asymmetric ones.
	Algorithms []string
	// UsernameClaim names the user; default sub. GroupsClaim names its groups; default none.
	UsernameClaim, GroupsClaim string
	// Tenant is the name of the one tenant that is served. In its place, TenantClaim names the tenant.
	Tenant, TenantClaim string
	// Prefix stands before the name of each user.
	Prefix string
}

// JWT lets a client in whose password is a token of one issuer. Run must run.
type JWT struct {
	oldAccess
	cfg        JWTConfig
	algorithms []jose.SignatureAlgorithm
	audiences  []string
	keys       *keySet
	notices    notices
	places     Places
}

var _ auth.External = (*JWT)(nil)

// NewJWT checks a configuration. Its errors begin with the key that is wrong.
func NewJWT(cfg JWTConfig, places Places) (*JWT, error) {
	source, err := newService(cfg.KeysURL, cfg.Roots)
	switch {
	case err != nil:
		return nil, fmt.Errorf("jwks_url: %w", err)
	case !outbound.Private(cfg.KeysURL):
		return nil, errors.New("jwks_url: use https for a non-loopback address, or anyone on the network can inject a key")
	case cfg.Issuer == "":
		return nil, errors.New("issuer is missing: set it to the iss claim of the tokens")
	case cfg.Audience == "" && len(cfg.Audiences) == 0:
		return nil, errors.New("audience is missing: without it, tokens for any other service would be accepted")
	}
	if err := auth.CheckName(cfg.Prefix + "x"); err != nil {
		return nil, fmt.Errorf("prefix: %w", err)
	}
	cfg.UsernameClaim = cmp.Or(cfg.UsernameClaim, "sub")
	cfg.AudienceClaim = cmp.Or(cfg.AudienceClaim, "aud")
	j := &JWT{cfg: cfg, places: places}
	j.audiences = slices.DeleteFunc(append([]string{cfg.Audience}, cfg.Audiences...), func(a string) bool { return a == "" })
	j.keys = newKeySet(source, cfg.Issuer, cfg.Dir, cmp.Or(cfg.Refresh, 5*time.Minute))
	const asymmetric = "RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 EdDSA"
	names := cfg.Algorithms
	if len(names) == 0 {
		names = strings.Fields(asymmetric)
	}
	for _, name := range names {
		if !slices.Contains(strings.Fields(asymmetric), name) {
			return nil, fmt.Errorf("algorithms: %q is not one of %s", name, asymmetric)
		}
		j.algorithms = append(j.algorithms, jose.SignatureAlgorithm(name))
	}
	return j, nil
}

// Run implements auth.External. It fetches the issuer's keys.
func (j *JWT) Run(ctx context.Context, lg *zap.Logger) {
	lg = lg.With(zap.String("issuer", j.cfg.Issuer))
	j.notices.setLogger(lg)
	j.keys.run(ctx, lg)
}

// Type returns the backend's type in the configuration, for the log.
func (*JWT) Type() string { return "jwt" }

// Authenticate implements session.Authenticator. A password that is no token of this issuer goes on to the
// next backend. The user name of the CONNECT is not read.
func (j *JWT) Authenticate(ctx context.Context, c *session.Credentials) (session.Principal, error) {
	return j.authenticate(ctx, c, c.Password)
}

func (j *JWT) authenticate(ctx context.Context, c *session.Credentials, secret []byte) (session.Principal, error) {
	text := string(bytes.TrimSpace(secret)) // a token often comes from a file, with its line end
	if err := j.applies(c, text); err != nil {
		return session.Principal{}, err
	}
	claims, err := j.signedClaims(ctx, text)
	if err != nil {
		return session.Principal{}, err
	}
	p, err := j.principal(claims)
	if c.Claimed = p.Username; err != nil {
		return session.Principal{}, refuse("token: %v", err)
	}
	return p, nil
}

// signedClaims returns the claims of a token that the issuer has signed. A token with an unknown key waits for a fetch.
func (j *JWT) signedClaims(ctx context.Context, text string) ([]byte, error) {
	if size := strings.IndexByte(text, '.'); size > maxHeader {
		return nil, refuse("token: its header has %d bytes, but the limit is %d", size, maxHeader)
	}
	token, err := jose.ParseSignedCompact(text, j.algorithms)
	if err != nil {
		return nil, refuse("token: %v", err)
	}
	claims, err := j.verify(token)
	if errors.Is(err, errNoKey) {
		failure := j.awaitKeys(ctx)
		// Also after a failure, because a node that is starting may have read its saved keys meanwhile.
		if claims, err = j.verify(token); err != nil && failure != nil {
			unfetched := fmt.Errorf("cannot fetch the signing keys of the issuer %s: %w", j.cfg.Issuer, failure)
			if errors.Is(failure, errCrowded) { // forged tokens can cause that while the issuer is well
				return nil, unfetched
			}
			return nil, session.ServiceError{Err: unfetched}
		}
	}
	if err != nil {
		return nil, refuse("token: %v%s", err, j.keyHint(&token.Signatures[0].Header))
	}
	return claims, nil
}

// applies returns why the backend leaves a login to the next one, or nil. It reads claims that nobody has
// verified yet.
func (j *JWT) applies(c *session.Credentials, text string) error {
	parts := strings.SplitN(text, ".", 6)
	if len(parts) == 5 && strings.HasPrefix(text, "eyJ") {
		return auth.Decline("the token is encrypted; Auth0 issues such tokens if the client requests no audience")
	}
	var claimed struct{ Iss string }
	var claims []byte
	if len(parts) == 3 {
		claims, _ = base64.RawURLEncoding.DecodeString(parts[1]) // a part of the claims is no JSON
	}
	switch {
	case json.Unmarshal(claims, &claimed) != nil:
		return auth.Decline("the password is not a JWT")
	case claimed.Iss != j.cfg.Issuer:
		return auth.Decline("the claim iss is %.150q, but issuer is %q", claimed.Iss, j.cfg.Issuer)
	case !j.serves(c):
		return auth.Decline("the backend serves a different tenant")
	case j.cfg.SharesIssuer:
		if err := j.checkAudience(claims); err != nil {
			return auth.Decline("%v", err)
		}
	}
	return nil
}

// keyHint says what is known about the key of a token that could not be verified.
func (j *JWT) keyHint(h *jose.Header) string {
	hint := fmt.Sprintf(" (kid %.80q, alg %s)", h.KeyID, h.Algorithm)
	if cause := (*j.keys.skipped.Load())[h.KeyID]; cause != "" {
		return hint + ": the key was skipped: " + cause
	}
	if h.ExtraHeaders["nonce"] != nil {
		return hint + ": it seems to be for Microsoft Graph; request a scope of your own application"
	}
	return hint
}

// serves reports whether a login may be one of this backend. A token needs no clue, because it names its issuer.
func (j *JWT) serves(c *session.Credentials) bool {
	return c.Tenant == "" || j.cfg.TenantClaim != "" || auth.AskedIn(c, j.cfg.Tenant)
}

var (
	errNoKey     = errors.New("the issuer has no such key")
	errSignature = errors.New("invalid signature")
)

// verify returns the claims of a token that one of the issuer's keys has signed. Keys and addresses in the
// token itself are never used.
func (j *JWT) verify(token *jose.JSONWebSignature) ([]byte, error) {
	header, failure, tried := &token.Signatures[0].Header, errNoKey, 0
	for _, k := range *j.keys.keys.Load() {
		if header.KeyID != "" && k.KeyID != header.KeyID || k.Algorithm != "" && k.Algorithm != header.Algorithm {
			continue
		}
		if claims, err := token.Verify(k.Key); err == nil {
			return claims, nil
		}
		if header.KeyID != "" {
			failure = errSignature
		}
		if tried++; tried == maxGuesses {
			break
		}
	}
	return nil, failure
}

func (j *JWT) awaitKeys(ctx context.Context) error {
	if err := j.places.take(); err != nil {
		return err
	}
	defer j.places.free()
	return j.keys.refreshed(ctx)
}

// Begin implements session.EnhancedAuth.
func (j *JWT) Begin(_ context.Context, method string, c *session.Credentials) (session.AuthExchange, error) {
	if method != Method || !j.serves(c) {
		return nil, session.ErrBadAuthMethod
	}
	return tokenExchange{j, c}, nil
}

// tokenExchange is the exchange of one client.
type tokenExchange struct {
	backend *JWT
	cred    *session.Credentials
}

// Step implements session.AuthExchange. The token is the only step.
func (e tokenExchange) Step(ctx context.Context, token []byte) ([]byte, bool, session.Principal, error) {
	p, err := e.backend.authenticate(ctx, e.cred, token)
	return nil, err == nil, p, err
}

// Step implements session.AuthExchange for a client of which nothing else is known.
func (j *JWT) Step(ctx context.Context, token []byte) ([]byte, bool, session.Principal, error) {
	return tokenExchange{j, &session.Credentials{}}.Step(ctx, token)
}
