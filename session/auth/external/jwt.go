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
	"unicode"

	jose "github.com/go-jose/go-jose/v4"
	josejson "github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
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
	cfg        JWTConfig
	algorithms []jose.SignatureAlgorithm
	keys       *keySet
	places     Places
}

var _ auth.External = (*JWT)(nil)

// NewJWT checks a configuration. Its errors begin with the key that is wrong.
func NewJWT(cfg JWTConfig, places Places) (*JWT, error) {
	source, err := newService(cfg.KeysURL, cfg.Roots)
	switch {
	case err != nil:
		return nil, fmt.Errorf("jwks_url: %w", err)
	case !source.private():
		return nil, errors.New("jwks_url: use https beyond loopback, or anybody on the network can add a key")
	case cfg.Issuer == "":
		return nil, errors.New("issuer is missing: give the claim iss of the tokens")
	case cfg.Audience == "":
		return nil, errors.New("audience is missing: without it a token for any other service would do")
	}
	if err := auth.CheckName(cfg.Prefix + "x"); err != nil {
		return nil, fmt.Errorf("prefix: %w", err)
	}
	cfg.UsernameClaim = cmp.Or(cfg.UsernameClaim, "sub")
	j := &JWT{cfg: cfg, places: places}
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
	j.keys.run(ctx, lg.With(zap.String("issuer", j.cfg.Issuer)))
}

// Authenticate implements session.Authenticator. A password that is no token of this issuer goes on to the
// next backend. The user name of the CONNECT is not read.
func (j *JWT) Authenticate(ctx context.Context, c *session.Credentials) (session.Principal, error) {
	text := string(bytes.TrimSpace(c.Password)) // a token often comes from a file, with its line end
	if claimedIssuer(text) != j.cfg.Issuer || !j.serves(c) {
		return session.Principal{}, session.ErrBadCredentials
	}
	token, err := jose.ParseSignedCompact(text, j.algorithms)
	if err != nil {
		return session.Principal{}, refuse("token: %v", err)
	}
	claims, err := j.verify(token)
	if errors.Is(err, errNoKey) {
		if err := j.awaitKeys(ctx); err != nil {
			return session.Principal{}, fmt.Errorf("fetch the keys of %s: %w", j.cfg.Issuer, err)
		}
		claims, err = j.verify(token)
	}
	if err != nil {
		return session.Principal{}, refuse("token: %v", err)
	}
	p, err := j.principal(claims)
	if err != nil {
		return session.Principal{}, refuse("token: %v", err)
	}
	return p, nil
}

// serves reports whether a login may be one of this backend. A token needs no clue, because it names its issuer.
func (j *JWT) serves(c *session.Credentials) bool {
	return c.Tenant == "" || j.cfg.TenantClaim != "" || auth.AskedIn(c, j.cfg.Tenant)
}

// claimedIssuer returns what a text says of its issuer, without any proof, or "" if the text is no token.
func claimedIssuer(text string) string {
	parts := strings.SplitN(text, ".", 4)
	if len(parts) != 3 {
		return ""
	}
	var claims struct{ Iss string }
	if raw, err := base64.RawURLEncoding.DecodeString(parts[1]); err != nil || json.Unmarshal(raw, &claims) != nil {
		return ""
	}
	return claims.Iss
}

var (
	errNoKey     = errors.New("the issuer has no such key")
	errSignature = errors.New("the signature is wrong")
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

// principal reads claims whose signature is proved.
func (j *JWT) principal(claims []byte) (p session.Principal, err error) {
	var std jwt.Claims
	if err := josejson.Unmarshal(claims, &std); err != nil { // it minds case, and refuses a claim that comes twice
		return p, err
	}
	if std.Expiry == nil {
		return p, errors.New("the claim exp is missing")
	}
	want := jwt.Expected{Issuer: j.cfg.Issuer, AnyAudience: jwt.Audience{j.cfg.Audience}}
	if err := std.ValidateWithLeeway(want, clockLeeway); err != nil {
		return p, err
	}
	var name string
	if json.Unmarshal(claim(claims, j.cfg.UsernameClaim), &name) != nil || name == "" ||
		strings.ContainsFunc(name, unicode.IsControl) {
		return p, fmt.Errorf("the claim %s names no user", j.cfg.UsernameClaim)
	}
	grant := &session.Grant{Until: endOf(std.Expiry.Time()), IssuedAt: std.IssuedAt.Time()}
	if grant.Groups, err = groupsOf(claim(claims, j.cfg.GroupsClaim)); err != nil {
		return p, fmt.Errorf("the claim %s: %w", j.cfg.GroupsClaim, err)
	}
	if grant.Rules, err = acl.ParseGranted(claim(claims, "acl")); err != nil {
		return p, fmt.Errorf("the claim acl: %w", err)
	}
	tenant := j.cfg.Tenant
	if key := j.cfg.TenantClaim; key != "" && (json.Unmarshal(claim(claims, key), &tenant) != nil || tenant == "") {
		return p, fmt.Errorf("the claim %s names no tenant", key)
	}
	return session.Principal{Tenant: tenant, Username: j.cfg.Prefix + name, Grant: grant}, nil
}

// claim finds a claim by its name, or else by a path with dots. It returns nil if there is none.
func claim(object []byte, name string) []byte {
	var fields map[string]json.RawMessage
	if name == "" || json.Unmarshal(object, &fields) != nil {
		return nil
	}
	if value, ok := fields[name]; ok {
		return value
	}
	first, rest, _ := strings.Cut(name, ".")
	return claim(fields[first], rest)
}

// groupsOf reads one name or a list of names. It leaves out those that no rule can name.
func groupsOf(raw []byte) ([]string, error) {
	if raw == nil || string(raw) == "null" {
		return nil, nil
	}
	names := make([]string, 1)
	if json.Unmarshal(raw, &names[0]) != nil && json.Unmarshal(raw, &names) != nil {
		return nil, errors.New("want a name or a list of names")
	}
	names = slices.DeleteFunc(names, func(name string) bool { return acl.CheckGroups([]string{name}) != nil })
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > maxGroups {
		return nil, fmt.Errorf("it has %d groups, and %d are allowed", len(names), maxGroups)
	}
	return names, nil
}

// Begin implements session.EnhancedAuth.
func (j *JWT) Begin(_ context.Context, method string, c *session.Credentials) (session.AuthExchange, error) {
	if method != Method || !j.serves(c) {
		return nil, session.ErrBadAuthMethod
	}
	return j, nil
}

// Step implements session.AuthExchange. The token is the only step.
func (j *JWT) Step(ctx context.Context, token []byte) ([]byte, bool, session.Principal, error) {
	p, err := j.Authenticate(ctx, &session.Credentials{Password: token})
	return nil, err == nil, p, err
}
