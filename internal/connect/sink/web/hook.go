package web

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/oauth"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// Hook is the target http.
type Hook struct {
	server
	hook      *config.HTTP
	connector string
	// accepted is the path of the last request that the server has accepted.
	accepted string
}

var _ sink.Sink = (*Hook)(nil)

// request is a whole request, or one element of a batched one. Names of headers are in lower case.
type request struct {
	path   string
	query  string // encoded
	header map[string]string
	body   []byte
}

func (r *request) MarshalJSON() ([]byte, error) {
	shown := map[string]any{"headers": r.header}
	if r.path != "" {
		shown["path"] = r.path
	}
	if r.query != "" {
		shown["query"] = r.query
	}
	return rule.JSON(rule.Embed(shown, "body", rule.Raw(r.body)))
}

// NewHook makes the sink of a connector.
func NewHook(keys *config.HTTP, connector string) *Hook {
	h := &Hook{server: newServer(&keys.Web), hook: keys, connector: connector}
	h.acceptHTML, h.path, h.accepts = keys.AcceptHTML, keys.Path, h.acceptsStatus
	h.tokens = oauth.New(keys.OAuth2)
	h.varies = computed(keys.Path)
	for _, values := range []config.Values{keys.Query, keys.Headers} {
		h.varies = h.varies || slices.ContainsFunc(slices.Collect(maps.Values(values)), computed)
	}
	return h
}

// loginPath finds the usual paths of login pages.
var loginPath = regexp.MustCompile(`(?i)log[-_]?[io]n|sign[-_]?in|auth|sso|saml`)

// acceptsStatus reports whether a status other than 2xx means stored. 303 says that the server has processed
// the request (RFC 9110, 15.4.4), but a proxy also uses it to send a client to its login page.
func (h *Hook) acceptsStatus(res *http.Response) bool {
	if slices.Contains(h.hook.AcceptStatus, res.StatusCode) {
		return true
	}
	to, err := res.Location()
	return res.StatusCode == http.StatusSeeOther && err == nil && to.Host == res.Request.URL.Host &&
		to.Scheme == res.Request.URL.Scheme && !loginPath.MatchString(to.Path)
}

func (h *Hook) renderQuery(in *rule.Input) (string, error) {
	query := url.Values{}
	for name, v := range h.hook.Query {
		text, err := v.Name(in, "")
		if err != nil {
			return "", err
		}
		query.Set(name, text)
	}
	return query.Encode(), nil
}

// Render makes the path, the query, the headers and the body.
func (h *Hook) Render(in *rule.Input) (any, error) {
	body, err := h.hook.Body.Body(in)
	if err != nil {
		return nil, err
	}
	r := &request{header: map[string]string{}}
	switch {
	case h.hook.CloudEvents != nil:
		err = h.renderEvent(r, in, body)
	case h.hook.Batched:
		r.header["content-type"] = "application/json"
		r.body, err = sink.Element(in, h.hook.Body != nil, body)
	default:
		r.header["content-type"] = h.contentType(in, body)
		r.header["flotilla-id"], r.header["flotilla-topic"] = headerText(in.ID), headerText(in.Topic)
		r.body, err = rule.Text(body)
	}
	if err != nil {
		return nil, err
	}
	for name, v := range h.hook.Headers {
		if r.header[strings.ToLower(name)], err = v.Name(in, ""); err != nil {
			return nil, err
		}
	}
	for name, value := range r.header {
		if strings.ContainsFunc(value, unicode.IsControl) {
			return nil, fmt.Errorf("the header %s has a control character", name)
		}
	}
	if r.query, err = h.renderQuery(in); err != nil {
		return nil, err
	}
	r.path, err = h.hook.Path.Name(in, "")
	for level := range strings.SplitSeq(strings.ReplaceAll(r.path, `\`, "/"), "/") {
		if level == ".." || level == "." {
			return nil, fmt.Errorf("the path %q has a . or .. segment", r.path)
		}
	}
	return r, err
}

func (h *Hook) contentType(in *rule.Input, body any) string {
	if h.hook.Body == nil && in.Props.ContentType != "" {
		return in.Props.ContentType
	}
	const text, opaque = "text/plain; charset=utf-8", "application/octet-stream"
	switch body := body.(type) {
	case []byte:
		return opaque
	case string:
		if !utf8.ValidString(body) {
			return opaque
		}
		return text
	case time.Time:
		return text
	case rule.Raw:
		if !utf8.Valid(body) {
			return opaque
		} else if !body.IsJSON() {
			return text
		}
	}
	return "application/json"
}

// Store sends one request for the batch, or one for each record in their order.
func (h *Hook) Store(ctx context.Context, batch []*sink.Record) error {
	if h.hook.Batched {
		all := *batch[0].Data.(*request)
		all.body = []byte{'['}
		for _, r := range batch {
			all.body = append(append(all.body, r.Data.(*request).body...), ',')
		}
		all.body[len(all.body)-1] = ']'
		return h.post(ctx, &all)
	}
	for _, r := range batch {
		if err := h.post(ctx, r.Data.(*request)); err != nil {
			return err
		}
		r.Stored = true
	}
	return nil
}

func (h *Hook) post(ctx context.Context, r *request) error {
	err := h.send(ctx, h.hook.Method, h.address(r), r.header, r.body)
	if err == nil {
		h.accepted = r.path
	} else if sink.IsAmbiguous(err) && h.anonymous() && h.accepted != "" && h.accepted != r.path {
		return sink.Reject(err)
	}
	return err
}

// anonymous reports whether only the path can hold a credential, so that no shared one can have expired.
func (h *Hook) anonymous() bool {
	k := h.hook
	return k.Username+k.URLFile+k.Base.RawQuery == "" && k.Base.User == nil && k.OAuth2 == nil &&
		len(k.Secrets)+len(k.Headers)+len(k.Query) == 0 && (k.TLSConfig == nil || len(k.TLSConfig.Certificates) == 0)
}

func (h *Hook) address(r *request) string {
	to := h.hook.Base
	if r.path != "" {
		// The URL stays as it is written: %2F is no slash.
		added := url.URL{Path: "/" + strings.TrimPrefix(r.path, "/")}
		to.RawPath = strings.TrimSuffix(to.EscapedPath(), "/") + added.EscapedPath()
		to.Path, _ = url.PathUnescape(to.RawPath) // both parts are validly escaped
	}
	if r.query != "" {
		to.RawQuery = strings.TrimPrefix(to.RawQuery+"&"+r.query, "&")
	}
	return to.String()
}
