package sso

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/flotilla-mqtt/flotilla/internal/lib/outbound"
	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
)

// providerTimeout bounds one request to the provider.
const providerTimeout = 10 * time.Second

// Provider says where and as which public client to get tokens.
type Provider struct {
	ClientID string `json:"client_id"`
	TokenURL string `json:"token_url"`
	// CACert is the absolute path of the CA certificates that verify the provider, or "" for those of the system.
	CACert string `json:"cacert,omitempty"`

	// Only SignIn needs the other fields.
	DeviceURL string   `json:"-"`
	Audience  string   `json:"-"`
	Scopes    []string `json:"-"`
}

// Tokens are the result of a login or a renewal.
type Tokens struct {
	Access string `json:"access_token"`
	// Refresh is "" if the provider has issued none, or no longer accepts it.
	Refresh string    `json:"refresh_token,omitempty"`
	Expiry  time.Time `json:"expiry"`
	// RenewAt is half way through the lifetime. A node ends a long response when its token expires, so a request
	// should start with time to spare.
	RenewAt time.Time `json:"renew_at"`
}

// Valid reports whether the access token has not expired yet.
func (t *Tokens) Valid() bool { return time.Now().Before(t.Expiry) }

// SignIn calls prompt with the page that the user must open and the code to confirm there, and waits for the user.
// Both are the provider's text, and are not escaped.
func (p *Provider) SignIn(ctx context.Context, prompt func(page, code string)) (Tokens, error) {
	if err := requireTLS(p.DeviceURL); err != nil {
		return Tokens{}, err
	}
	ctx, conf, err := p.client(ctx)
	if err != nil {
		return Tokens{}, err
	}
	// The device flow does not need PKCE, but Keycloak demands it of a client that the dashboard also uses.
	verifier, audience := oauth2.GenerateVerifier(), oauth2.SetAuthURLParam("audience", p.Audience)
	device, err := conf.DeviceAuth(ctx, audience, oauth2.S256ChallengeOption(verifier))
	if err != nil {
		return Tokens{}, describe(err)
	}
	if device == nil || device.DeviceCode == "" {
		return Tokens{}, errors.New("the identity provider sent no device code")
	}
	page := cmp.Or(device.VerificationURIComplete, device.VerificationURI)
	if err := requireTLS(page); err != nil {
		return Tokens{}, err
	}
	prompt(page, device.UserCode)
	token, err := conf.DeviceAccessToken(ctx, device, audience, oauth2.VerifierOption(verifier))
	expired := errors.Is(err, context.DeadlineExceeded) && !device.Expiry.IsZero() && !time.Now().Before(device.Expiry)
	if expired || errorCode(err) == "expired_token" {
		return Tokens{}, fmt.Errorf("the code has expired: %w", context.DeadlineExceeded)
	} else if err != nil {
		return Tokens{}, describe(err)
	}
	return tokensOf(token, time.Now())
}

// renew exchanges a refresh token. The error is ErrEnded if the provider will never accept that token.
func (p *Provider) renew(ctx context.Context, refresh string) (Tokens, error) {
	// The provider may already have replaced the refresh token, so even an interrupted command reads the response.
	ctx, conf, err := p.client(context.WithoutCancel(ctx))
	if err != nil {
		return Tokens{}, err
	}
	token, err := conf.TokenSource(ctx, &oauth2.Token{RefreshToken: refresh}).Token()
	if code := errorCode(err); code == "invalid_grant" || code == "invalid_request" { // Dex sends the latter
		return Tokens{}, fmt.Errorf("%w: %w", ErrEnded, describe(err))
	} else if err != nil {
		return Tokens{}, describe(err)
	}
	return tokensOf(token, time.Now())
}

// client returns the library's configuration, and a context that carries its HTTP client.
func (p *Provider) client(ctx context.Context) (context.Context, *oauth2.Config, error) {
	if err := requireTLS(p.TokenURL); err != nil {
		return nil, nil, err
	}
	trust := &tls.Config{MinVersion: tls.VersionTLS12}
	if p.CACert != "" {
		var err error
		if trust.RootCAs, err = pemfile.ReadPool(p.CACert); err != nil {
			return nil, nil, err
		}
	}
	client := &http.Client{
		Timeout:   providerTimeout,
		Transport: outbound.Proxied(&http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}),
		// A redirect would take the request's secrets to a URL that requireTLS has not seen.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return context.WithValue(ctx, oauth2.HTTPClient, client), &oauth2.Config{
		ClientID: p.ClientID, Scopes: p.Scopes,
		Endpoint: oauth2.Endpoint{DeviceAuthURL: p.DeviceURL, TokenURL: p.TokenURL, AuthStyle: oauth2.AuthStyleInParams},
	}, nil
}

func requireTLS(address string) error {
	if !outbound.Private(address) {
		return fmt.Errorf("%w: %.200q", ErrPlaintext, address)
	}
	return nil
}

func tokensOf(t *oauth2.Token, now time.Time) (Tokens, error) {
	expiry := t.Expiry.Round(0)
	if expiry.IsZero() { // expires_in is optional, but preferable: it holds even if this machine's clock is wrong
		var claims struct{ Exp float64 }
		_, rest, _ := strings.Cut(t.AccessToken, ".")
		encoded, _, _ := strings.Cut(rest, ".")
		payload, err := base64.RawURLEncoding.DecodeString(encoded)
		if err != nil || json.Unmarshal(payload, &claims) != nil || claims.Exp == 0 {
			return Tokens{}, errors.New("the identity provider's access token is not a JWT with an expiry")
		}
		expiry = time.Unix(int64(claims.Exp), 0)
	}
	return Tokens{Access: t.AccessToken, Refresh: t.RefreshToken, Expiry: expiry, RenewAt: expiry.Add(-expiry.Sub(now) / 2)}, nil
}

// errorCode returns the OAuth error code of a response, or "".
func errorCode(err error) string {
	var response *oauth2.RetrieveError
	if errors.As(err, &response) {
		return response.ErrorCode
	}
	return ""
}

// describe replaces the library's error, which can contain a whole response.
func describe(err error) error {
	var response *oauth2.RetrieveError
	switch {
	case !errors.As(err, &response):
		return fmt.Errorf("call the identity provider: %w", err)
	case response.ErrorCode == "":
		return fmt.Errorf("the identity provider responded with status %d", response.Response.StatusCode)
	default:
		return fmt.Errorf("%w: %.300q", ErrRefused, strings.TrimSuffix(response.ErrorCode+": "+response.ErrorDescription, ": "))
	}
}
