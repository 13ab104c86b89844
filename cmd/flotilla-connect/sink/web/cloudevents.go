package web

import (
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/rule"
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
		"specversion": "1.0", "id": in.ID, "source": source, "type": kind, "subject": in.Topic,
		"time": in.Time.Format(time.RFC3339Nano),
	}
	content := h.contentType(in, body)
	if keys.Mode == "binary" {
		for name, value := range event {
			r.header["ce-"+name] = headerText(value.(string))
		}
		r.header["content-type"] = content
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
	event["datacontenttype"] = content
	r.body, err = rule.JSON(rule.Embed(event, "data", body))
	return err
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
