package external

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// judge turns a response into a permission, a refusal, an auth.Decline or an outage.
func (h *Hook) judge(r response) (*permission, error) {
	switch status := r.status; {
	case h.cfg.StatusDecides && status/100 == 2 && status != http.StatusOK:
		// EMQX 4 accepts only 200, so its services may respond with 204 for an unknown user.
		return nil, refuse("%s responded with status %d, and with response: emqx4 only 200 accepts a client",
			h.service.url.Host, status)
	case status == http.StatusNoContent:
		return &permission{given: time.Now()}, nil
	case status == http.StatusOK:
		return h.judgeBody(r)
	case status >= http.StatusNotFound && isHTML(r.body):
		// A page comes from a proxy whose service is down. The service's own 404 means "no such user".
		return nil, fmt.Errorf("it responded with status %d and an HTML page", status)
	case status/100 == 4 && status != http.StatusRequestTimeout && status != http.StatusTooManyRequests:
		return nil, auth.Decline("%s responded with status %d%s", h.service.url.Host, status, statusHint(status))
	}
	return nil, fmt.Errorf("it responded with status %d", r.status)
}

// statusHint names the mistake in the configuration that often lies behind a status.
func statusHint(status int) string {
	switch status {
	case http.StatusUnauthorized:
		return " (a wrong password, or a wrong authorization_file)"
	case http.StatusNotFound:
		return " (an unknown user, or a wrong url)"
	case http.StatusMethodNotAllowed:
		return " (check method)"
	case http.StatusBadRequest, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity:
		return " (check body, and Content-Type in headers)"
	}
	return ""
}

func isHTML(body []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(body), []byte("<")) }

// judgeBody reads a response with status 200.
func (h *Hook) judgeBody(r response) (*permission, error) {
	result, object, err := readResult(r)
	switch host := h.service.url.Host; {
	case err != nil:
		return nil, err
	case object != nil && (result == "allow" || result == "" && h.cfg.StatusDecides):
		return h.readPermission(object)
	case strings.HasPrefix(strings.ToLower(result), "deny"):
		return nil, refuse("%s responded with the result %.40q", host, result)
	case h.cfg.StatusDecides && object == nil && result != "ignore":
		return &permission{given: time.Now()}, nil
	case result == "" || object == nil && result != "ignore":
		return nil, auth.Decline("%s responded with status 200 and no result; a service for EMQX 4 needs "+
			"response: emqx4", host)
	default:
		return nil, auth.Decline("%s responded with the result %.40q", host, result)
	}
}

// readResult returns the result of a response, and its fields as a JSON object. For plain text it returns the
// text, and no object.
func readResult(r response) (result string, object []byte, err error) {
	text, err := textfile.Decode(r.body)
	if text = bytes.TrimSpace(text); err != nil || isHTML(text) {
		return "", nil, errors.New("it responded with status 200, but the body is neither JSON nor a form")
	}
	if bytes.HasPrefix(text, []byte("{")) {
		var verdict struct{ Result any } // apart from the rest: an odd field must not turn a refusal into an outage
		if json.Unmarshal(text, &verdict) != nil {
			return "", nil, errors.New("it responded with status 200 and invalid JSON")
		}
		if verdict.Result == nil {
			return "", text, nil
		}
		return fmt.Sprint(verdict.Result), text, nil
	}
	form, err := url.ParseQuery(string(text))
	if result = form.Get("result"); strings.HasPrefix(result, "deny") || result == "ignore" {
		return result, nil, nil
	}
	// Only a declared form can allow: other text may repeat what the client has sent.
	if r.contentType != formType || err != nil || len(form["result"]) != 1 {
		return strings.Trim(string(text), `"`), nil, nil
	}
	fields := map[string]json.RawMessage{}
	for _, name := range []string{"expire_at", "acl", "client_attrs", "is_superuser"} {
		if form.Has(name) {
			fields[name] = json.RawMessage(form.Get(name))
		}
	}
	if object, err = json.Marshal(fields); err != nil {
		return "", nil, errors.New("it responded with a form whose fields are not valid JSON")
	}
	return result, object, nil
}

func (h *Hook) readPermission(text []byte) (p *permission, err error) {
	var a struct {
		ExpireAt  *jwt.NumericDate `json:"expire_at"`
		ACL       json.RawMessage  `json:"acl"`
		Superuser any              `json:"is_superuser"`
		Attrs     struct {
			Tenant string `json:"tns"`
		} `json:"client_attrs"`
	}
	if err := json.Unmarshal(text, &a); err != nil {
		return nil, fmt.Errorf("expire_at must be a number, and client_attrs an object: %w", err)
	}
	p = &permission{given: time.Now(), expiry: a.ExpireAt.Time(), bytes: len(a.ACL) + len(a.Attrs.Tenant)}
	p.tenant, p.superuser = a.Attrs.Tenant, a.Superuser == true || a.Superuser == "true"
	switch {
	case a.ExpireAt == nil:
	case *a.ExpireAt > maxUnixSeconds:
		return nil, refuse("the login service returned expire_at %d: it must be in seconds, not milliseconds", *a.ExpireAt)
	case time.Since(p.expiry) > clockLeeway:
		return nil, refuse("the login service returned an expire_at in the past: %s", stamp(p.expiry))
	}
	if p.rules, err = h.parseRules(a.ACL); err != nil {
		return nil, fmt.Errorf("the acl in its response: %w", err)
	}
	return p, nil
}
