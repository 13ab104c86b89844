package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const (
	// heartbeatEvery is how often a stream says that it is there.
	heartbeatEvery = 15 * time.Second
	// eventWriteTimeout cuts a reader that takes no byte for so long: it holds a place that
	// others may want, and can go on where it was.
	eventWriteTimeout = time.Minute
	// eventRetryMS is what browsers wait before they come again.
	eventRetryMS = 1000
)

type eventsInput struct {
	Type        []string `query:"type" doc:"Comma-separated event names, such as node.down, or categories, such as node."`
	Client      string   `query:"client" maxLength:"65535" doc:"Return only events for this client ID."`
	LastEventID string   `header:"Last-Event-ID" doc:"Resume after the event with this ID. Any node accepts it."`
}

// Resolve implements huma.Resolver.
func (in *eventsInput) Resolve(ctx huma.Context) []error {
	in.Type = eventTypes(ctx)
	return nil
}

// eventTypes returns the items of all type parameters. huma reads only the first.
func eventTypes(ctx huma.Context) (types []string) {
	u := ctx.URL()
	for _, list := range u.Query()["type"] {
		if list != "" {
			types = append(types, strings.Split(list, ",")...)
		}
	}
	return types
}

// eventRoute streams events. It is registered with huma for the sake of the document; what
// it writes is its own.
func (s *Server) eventRoute(a huma.API) {
	op := operation("stream-events", "/events", "Stream cluster events as server-sent events", 404)
	op.Description = "Each event has its name in the event field, an opaque id, and a JSON object as data. " +
		"You can resume from an id on any node. Control group events are available as long as one running " +
		"node still has them in memory; a node's own events are available until its process exits. An event " +
		"of type lost reports a gap, with the number of missed events if it is known. Events of one node are " +
		"ordered; events of different nodes are not."
	schema := a.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[view.Event](), true, "Event")
	op.Responses = map[string]*huma.Response{"200": {
		Description: "An endless stream of events.",
		Content:     map[string]*huma.MediaType{"text/event-stream": {Schema: schema}},
	}}
	huma.Register(a, op, func(ctx context.Context, in *eventsInput) (*huma.StreamResponse, error) {
		stream, err := s.opt.Node.OpenEvents(ctx, view.EventQuery{Types: in.Type, Client: in.Client, After: in.LastEventID})
		if err != nil {
			return nil, s.problemFor(op.OperationID, err)
		}
		return &huma.StreamResponse{Body: func(hc huma.Context) {
			defer stream.Close()
			hc.SetHeader("Content-Type", "text/event-stream")
			hc.SetHeader("Cache-Control", "no-store")
			hc.SetHeader("X-Accel-Buffering", "no") // proxies pass it on at once
			hc.SetStatus(http.StatusOK)
			s.sendEvents(hc, stream)
		}}, nil
	})
}

// sendEvents writes until the reader or the node goes, or the reader's right to read.
func (s *Server) sendEvents(hc huma.Context, stream view.EventStream) {
	w := hc.BodyWriter()
	var rc *http.ResponseController
	if rw, ok := w.(http.ResponseWriter); ok {
		rc = http.NewResponseController(rw)
	}
	text, who := fmt.Sprintf("retry: %d\n", eventRetryMS), callerOf(hc.Context())
	for {
		ctx, cancel := context.WithTimeout(hc.Context(), firstHeartbeat(text))
		events, id, err := stream.Next(ctx)
		cancel()
		if err != nil || hc.Context().Err() != nil || !s.gate.holds(&who) {
			return
		}
		var b strings.Builder
		b.WriteString(text)
		text = ""
		for i := range events {
			if err := appendEvent(&b, &events[i]); err != nil {
				s.lg.Error("failed to send an event", eventField("api.failed"), errField(err))
				return
			}
		}
		if len(events) == 0 { // an id without data is no event, but is kept
			fmt.Fprintf(&b, ": heartbeat\nid: %s\n\n", id)
		}
		if rc != nil {
			_ = rc.SetWriteDeadline(time.Now().Add(eventWriteTimeout)) // some writers have none
		}
		if _, err := w.Write([]byte(b.String())); err != nil {
			return
		}
		if rc != nil && rc.Flush() != nil {
			return
		}
	}
}

// firstHeartbeat: the first one comes at once, with the id from which to go on.
func firstHeartbeat(text string) time.Duration {
	if text != "" {
		return time.Nanosecond
	}
	return heartbeatEvery
}

func appendEvent(b *strings.Builder, e *view.Event) error {
	raw, err := json.Marshal(e)
	if err != nil {
		return fmt.Errorf("encode event %s: %w", e.Type, err)
	}
	fmt.Fprintf(b, "event: %s\nid: %s\ndata: %s\n\n", e.Type, e.ID, raw)
	return nil
}
