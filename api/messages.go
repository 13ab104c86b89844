package api

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tracecontext"
)

// maxMessages is how many messages one request may publish.
const maxMessages = 1000

type messageInput struct {
	Body  messageBody
	trace tracecontext.Headers
}

// Resolve implements huma.Resolver. A header parameter would hold only the first of several values.
func (in *messageInput) Resolve(hc huma.Context) []error {
	hc.EachHeader(in.trace.Add)
	return nil
}

// messageBody is a message, or a list of them. Its route states the schema.
type messageBody struct {
	messages []view.Message
	list     bool
}

// UnmarshalJSON implements json.Unmarshaler.
func (b *messageBody) UnmarshalJSON(raw []byte) error {
	if b.list = raw[0] == '['; b.list {
		return json.Unmarshal(raw, &b.messages)
	}
	b.messages = make([]view.Message, 1)
	return b.messages[0].UnmarshalJSON(raw)
}

// Schema implements huma.SchemaProvider.
func (messageBody) Schema(huma.Registry) *huma.Schema { return &huma.Schema{} }

// publishedBody is an answer for a message, or a list of them.
type publishedBody struct {
	one  view.Published
	list *view.List[view.PublishResult]
}

// replayed reports whether earlier requests had published every message.
func (b publishedBody) replayed() bool {
	if b.list == nil {
		return b.one.Replayed
	}
	return len(b.list.Items) > 0 && !slices.ContainsFunc(b.list.Items, func(r view.PublishResult) bool { return !r.Replayed })
}

// MarshalJSON implements json.Marshaler.
func (b publishedBody) MarshalJSON() ([]byte, error) {
	if b.list != nil {
		return json.Marshal(b.list)
	}
	return json.Marshal(b.one)
}

// Schema implements huma.SchemaProvider.
func (publishedBody) Schema(r huma.Registry) *huma.Schema {
	return &huma.Schema{OneOf: []*huma.Schema{
		r.Schema(reflect.TypeFor[view.Published](), true, ""), r.Schema(reflect.TypeFor[view.List[view.PublishResult]](), true, ""),
	}}
}

const opPublish = "publish"

func (s *Server) messageRoutes(a huma.API) {
	op := operation(opPublish, "/messages", "Publish a message or a list of up to 1000. Like a PUBACK, the "+
		"response follows the commit", 413, 422, 429, 507)
	op.Method = http.MethodPost
	op.MaxBodyBytes = maxBody
	op.Description = "The messages of a list are published in order. The response has one result per " +
		"message, in the same order. A failed message does not stop the others."
	types := a.OpenAPI().Components.Schemas
	one, most := types.Schema(reflect.TypeFor[view.Message](), true, ""), maxMessages
	list := &huma.Schema{Type: huma.TypeArray, Items: one, MaxItems: &most}
	list.PrecomputeMessages()
	answer(s, a, op, func(ctx context.Context, in *messageInput) (publishedBody, error) {
		ctx = in.trace.Attach(ctx)
		setPublishKeys(ctx, in.Body.messages)
		var out publishedBody
		var err error
		if in.Body.list {
			out.list = s.publishList(ctx, in.Body.messages)
		} else {
			out.one, err = s.publish(ctx, in.Body.messages)[0]()
		}
		if err == nil && out.replayed() {
			exchangeOf(ctx).header.Set(headerReplayed, "true")
		}
		return out, err
	})
	a.OpenAPI().Paths[op.Path].Post.RequestBody.Content[jsonType].Schema = &huma.Schema{OneOf: []*huma.Schema{one, list}}
}

// publishList answers for each message of a list.
func (s *Server) publishList(ctx context.Context, messages []view.Message) *view.List[view.PublishResult] {
	list := &view.List[view.PublishResult]{Items: make([]view.PublishResult, len(messages)), Meta: view.Meta{Limit: maxMessages}}
	for i, wait := range s.publish(ctx, messages) {
		var err error
		if list.Items[i].Published, err = wait(); err != nil {
			p := s.itemProblem(opPublish, err)
			list.Items[i] = view.PublishResult{Published: view.Published{ReasonCode: failedCode(p.Status), Reason: p.Code}, Problem: p}
		}
	}
	return list
}

// itemProblem returns the problem of one item of a list.
func (s *Server) itemProblem(op string, err error) *view.Problem {
	p, internal := toProblem(err)
	if internal {
		s.lg.Error("request failed", eventField("api.failed"), opField(op), errField(err))
	}
	p.shorten()
	return &p.Problem
}

// failedCode is the reason code of MQTT for a message that has a problem, so that 128 and above is a failure
// in any case.
func failedCode(status int) byte {
	switch status {
	case http.StatusServiceUnavailable:
		return 0x88 // server unavailable
	case http.StatusTooManyRequests, http.StatusInsufficientStorage:
		return 0x97 // quota exceeded
	}
	return 0x80 // unspecified error
}

// publish begins with all messages, in their order, before it waits for any.
func (s *Server) publish(ctx context.Context, messages []view.Message) []func() (view.Published, error) {
	waits := make([]func() (view.Published, error), len(messages))
	for i := range messages {
		m := &messages[i]
		if err := checkEncoding(m.Payload, m.PayloadBase64, &m.Properties); err != nil {
			waits[i] = func() (view.Published, error) { return view.Published{}, err }
			continue
		}
		waits[i] = s.opt.Node.BeginPublish(ctx, m)
	}
	return waits
}

func checkEncoding(payload, payloadBase64 string, props *view.Properties) error {
	if payload != "" && payloadBase64 != "" {
		return fmt.Errorf("payload and payload_base64 are mutually exclusive: %w", view.ErrInvalid)
	}
	if _, err := base64.StdEncoding.DecodeString(payloadBase64); err != nil {
		return fmt.Errorf("payload_base64 is not base64: %w", view.ErrInvalid)
	}
	if _, err := base64.StdEncoding.DecodeString(props.CorrelationBase64); err != nil {
		return fmt.Errorf("properties.correlation_data_base64 is not base64: %w", view.ErrInvalid)
	}
	return nil
}
