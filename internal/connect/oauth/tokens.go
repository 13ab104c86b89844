package oauth

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// requestTimeout bounds one attempt to get a token.
const requestTimeout = 15 * time.Second

// Tokens caches one access token. It is safe for concurrent use.
type Tokens struct {
	grant  *clientcredentials.Config
	client *http.Client
	name   string
	// failure is the error of the last request. While a request is in flight, it says so.
	failure atomic.Pointer[error]

	mu     sync.Mutex
	token  *oauth2.Token
	issued time.Time
}

// New returns nil if there are no keys. It sends no request yet.
func New(keys *config.OAuth2) *Tokens {
	if keys == nil {
		return nil
	}
	params := url.Values{}
	for name, value := range keys.Params {
		params.Set(name, value)
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig, transport.DisableKeepAlives = keys.Endpoint.TLSConfig.Clone(), true
	// A redirect could take the client secret to another server.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	base := keys.Endpoint.Base
	return &Tokens{
		name:   "token endpoint " + base.Scheme + "://" + base.Host + base.Path,
		client: &http.Client{Transport: transport, CheckRedirect: stay},
		grant: &clientcredentials.Config{
			ClientID: keys.ClientID, ClientSecret: keys.ClientSecret, TokenURL: keys.TokenURL,
			Scopes: keys.Scopes, EndpointParams: params,
		},
	}
}

// Get returns the cached token, or a new one if that expires within ten seconds.
func (t *Tokens) Get(ctx context.Context) (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token.Valid() {
		return t.token.AccessToken, nil
	}
	pending := sink.Unreachable(fmt.Errorf("%s: no reply yet", t.name))
	t.failure.Store(&pending)
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, t.client), requestTimeout)
	defer cancel()
	token, err := t.grant.Token(ctx)
	if err != nil {
		err = t.explain(err)
	} else if strings.ContainsFunc(token.AccessToken, func(r rune) bool { return r <= ' ' || r > '~' }) {
		err = sink.Refuse(fmt.Errorf("%s: the token has a character that no header can carry", t.name))
	}
	err = sink.Unreachable(err)
	t.failure.Store(&err)
	if err != nil {
		return "", err
	}
	t.token, t.issued = token, time.Now()
	return token.AccessToken, nil
}

// Discard drops the cached token if it was issued before a time, and reports whether it did.
func (t *Tokens) Discard(issuedBefore time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token == nil || !t.issued.Before(issuedBefore) {
		return false
	}
	t.token = nil
	return true
}

// Err returns an error if the last token request has failed or is still in flight. A nil Tokens has none.
func (t *Tokens) Err() error {
	if t == nil || t.failure.Load() == nil {
		return nil
	}
	return *t.failure.Load()
}

// errorCodes are those of RFC 6749, 5.2, and RFC 8707.
var errorCodes = []string{
	"invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type",
	"invalid_scope", "invalid_target",
}

// explain replaces an error of the library, which quotes the reply. That may echo the secret or hold a token.
func (t *Tokens) explain(err error) error {
	if reply, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		status := reply.Response.StatusCode
		err = fmt.Errorf("%s: %d", t.name, status)
		if slices.Contains(errorCodes, reply.ErrorCode) {
			err = fmt.Errorf("%w %s", err, reply.ErrorCode)
		}
		if status >= 500 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests {
			return err
		}
		return sink.Refuse(err)
	}
	if cause, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%s: %w", t.name, cause)
	}
	if cause, ok := errors.AsType[*net.OpError](err); ok {
		return fmt.Errorf("%s: %w", t.name, cause)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: timeout", t.name)
	}
	return fmt.Errorf("%s: no valid reply with an access token", t.name)
}
