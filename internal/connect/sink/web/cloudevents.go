package web

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// renderEvent follows the HTTP binding and the JSON format of CloudEvents 1.0.
func (h *Hook) renderEvent(r *request, in *rule.Input, body any) error {
	keys := h.hook.CloudEvents
	kind, err := keys.Type.Name(in, "")
	if err != nil {
		return err
	}
	source, err := keys.Source.Name(in, "/flotilla/"+h.connector)
	if err != nil {
		return err
	}
	if kind == "" || source == "" {
		return errors.New("the type or the source of the event is empty")
	}
	event := map[string]any{
		"specversion": "1.0", "id": in.ID, "source": uriReference(source), "type": kind, "subject": in.Topic,
		"time": in.Time.Format(time.RFC3339Nano),
	}
	content := h.contentType(in, body)
	if keys.Mode == "binary" {
		for name, value := range event {
			r.header["ce-"+name] = headerText(value.(string))
		}
		r.header["content-type"] = dataContentType(content)
		r.body, err = rule.Text(body)
		return err
	}
	r.header["content-type"] = "application/cloudevents+json"
	if h.hook.Batched {
		r.header["content-type"] = "application/cloudevents-batch+json"
	}
	if raw, ok := body.(rule.Raw); ok && utf8.Valid(raw) && !strings.Contains(content, "json") {
		body = string(raw) // data of another type is a string, even if it reads as JSON
	}
	if text, ok := body.(string); ok && strings.Contains(content, "json") {
		body = rule.Raw(text) // JSON data is not encoded a second time
	}
	event["datacontenttype"] = content
	r.body, err = rule.JSON(rule.Embed(event, "data", body))
	return err
}

// dataContentType replaces a type that would make the receiver of a binary event read it as a structured one.
func dataContentType(content string) string {
	switch lower := strings.ToLower(strings.TrimSpace(content)); {
	case !strings.HasPrefix(lower, "application/cloudevents"):
		return content
	case strings.Contains(lower, "+json"):
		return "application/json"
	default:
		return "application/octet-stream"
	}
}

// notInURI finds a valid escape, or else a character that no URI may have.
var notInURI = regexp.MustCompile(`%[[:xdigit:]]{2}|[^-\w.~:/?#\[\]@!$&'()*+,;=]`)

// uriReference percent-encodes what RFC 3986 does not allow.
func uriReference(text string) string {
	return notInURI.ReplaceAllStringFunc(text, func(found string) string {
		if len(found) == 3 && found[0] == '%' {
			return found
		}
		return url.PathEscape(found)
	})
}

// headerText percent-encodes blanks, quotes, percent signs and all that is not printable ASCII.
func headerText(text string) string {
	var b strings.Builder
	for _, c := range []byte(text) {
		if c <= ' ' || c > '~' || c == '"' || c == '%' {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
