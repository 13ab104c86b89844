package web

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/oauth"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// maxAnswerBytes is how much of an answer is read.
const maxAnswerBytes = 64 << 10

// server sends requests and tells what their answers mean.
type server struct {
	keys   *config.Web
	client *http.Client
	// name is the URL without what may be a secret.
	name       string
	acceptHTML bool
	// explains says that the server replies to a bad message with 4xx, so that any 5xx is an outage.
	explains bool
	// accepts is nil unless a status other than 2xx can mean success.
	accepts func(*http.Response) bool
	// path is nil unless the rule adds one.
	path *rule.Value
	// varies says that messages choose a part of the URL or a header, which may be a device's own credential.
	varies bool
	// tokens is nil without OAuth2.
	tokens *oauth.Tokens
	// unauthorized counts the requests in a row that have ended with 401.
	unauthorized int
}

func newServer(keys *config.Web) server {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = keys.TLSConfig.Clone()
	// Without pings, requests would go on to use a connection of HTTP/2 that has died in silence.
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: 30 * time.Second}
	s := server{keys: keys, name: keys.Base.Scheme + "://" + keys.Base.Host}
	if keys.URLFile == "" {
		s.name += keys.Base.Path
	}
	// A redirect may turn a POST into a GET, whose 200 would pass for stored.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	s.client = &http.Client{Transport: transport, CheckRedirect: stay}
	return s
}

func (s *server) send(ctx context.Context, method, to string, header map[string]string, body []byte) error {
	res, answer, err := s.exchange(ctx, method, to, header, body)
	if err != nil {
		return err
	}
	return s.judge(res, answer)
}

// exchange returns a response, whose body is closed, and the start of that body.
func (s *server) exchange(
	ctx context.Context, method, to string, header map[string]string, body []byte,
) (*http.Response, []byte, error) {
	began := time.Now()
	res, err := s.do(ctx, method, to, header, body)
	if err == nil && s.discardsToken(res.StatusCode, began) {
		_ = res.Body.Close() // only its status counts
		res, err = s.do(ctx, method, to, header, body)
	}
	if err != nil {
		return nil, nil, err
	}
	defer res.Body.Close()
	if s.unauthorized++; res.StatusCode != http.StatusUnauthorized {
		s.unauthorized = 0
	}
	answer, err := io.ReadAll(io.LimitReader(res.Body, maxAnswerBytes))
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %d: %w", s.name, res.StatusCode, err)
	}
	if token, ok := strings.CutPrefix(res.Request.Header.Get("Authorization"), "Bearer "); ok && token != "" {
		answer = bytes.ReplaceAll(answer, []byte(token), []byte("[token]")) // the error quotes the reply
	}
	return res, answer, nil
}

// discardsToken reports whether a request should be repeated with a new token, because the cached one may
// have been revoked. Some gateways say so with 403, but so does a forbidden path, which must not cost a
// token for each message. Nor must each retry at an API that accepts no token: providers have quotas.
func (s *server) discardsToken(status int, began time.Time) bool {
	if s.unauthorized >= 3 {
		began = began.Add(-5 * time.Minute)
	}
	return s.tokens != nil && (status == http.StatusUnauthorized && s.tokens.Discard(began) ||
		status == http.StatusForbidden && s.tokens.Discard(began.Add(-time.Minute)))
}

func (s *server) do(
	ctx context.Context, method, to string, header map[string]string, body []byte,
) (res *http.Response, err error) {
	var token string
	if s.tokens != nil {
		if token, err = s.tokens.Get(ctx); err != nil {
			return nil, err
		}
	}
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	req, err := http.NewRequestWithContext(ctx, method, to, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("%s: the URL of the request is invalid", s.name) // the error would quote secrets
	}
	req.Header.Set("User-Agent", "flotilla-connect")
	for _, set := range []map[string]string{header, s.keys.Secrets} {
		for name, value := range set {
			req.Header.Set(name, value)
		}
	}
	if s.keys.Username != "" {
		req.SetBasicAuth(s.keys.Username, string(s.keys.Password))
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err = s.client.Do(req)
	if quoting, ok := errors.AsType[*url.Error](err); ok {
		err = fmt.Errorf("%s: %w", s.name, quoting.Err)
	}
	if !connected.Load() {
		err = sink.Unreachable(err)
	}
	return res, err
}

func (s *server) judge(res *http.Response, answer []byte) error {
	code := res.StatusCode
	page := len(answer) > 0 && strings.HasPrefix(http.DetectContentType(answer), "text/html")
	if code/100 == 2 && (!page || s.acceptHTML) || s.accepts != nil && s.accepts(res) {
		return nil
	}
	err := fmt.Errorf("%s: %d", s.name, code)
	if len(answer) > 0 && !page {
		err = fmt.Errorf("%w %s", err, message.Line(string(answer)))
	}
	switch {
	case code/100 == 3:
		return sink.Refuse(fmt.Errorf("%w, a redirect: correct the URL, or see accept_status", err))
	case code/100 == 2:
		return sink.Refuse(fmt.Errorf("%w with a web page, as from a login or a proxy (see accept_html)", err))
	case slices.Contains([]int{408, 425, 429, 502, 503, 504, 507}, code),
		code >= 500 && (s.explains || retryAfter(res) > 0):
		return &sink.BusyError{Err: err, After: retryAfter(res)}
	case code >= 500:
		return err
	case slices.Contains([]int{400, 409, 413, 414, 415, 422, 431}, code):
		return sink.Reject(err)
	case computed(s.path) && (code == 403 || code == 404 || code == 410):
		return sink.Reject(err)
	case s.varies && (code == 401 || code == 403 || code == 404 || code == 410):
		return sink.Ambiguous(err)
	default:
		return sink.Refuse(err)
	}
}

// computed reports whether a key is set, and is not a constant.
func computed(v *rule.Value) bool {
	_, constant := v.Constant()
	return v != nil && !constant
}

// retryAfter reads the seconds or the date of Retry-After (RFC 9110, 10.2.3). It returns 0 if there is none.
func retryAfter(res *http.Response) time.Duration {
	text := res.Header.Get("Retry-After")
	if at, err := http.ParseTime(text); err == nil {
		now, err := http.ParseTime(res.Header.Get("Date")) // the server's clock may differ from ours
		if err != nil {
			now = time.Now()
		}
		return max(0, at.Sub(now))
	}
	seconds, _ := strconv.ParseUint(text, 10, 16) // 0 if it is no number, the maximum if it is too large
	return time.Duration(seconds) * time.Second
}

// Close ends the connections.
func (s *server) Close() { s.client.CloseIdleConnections() }
