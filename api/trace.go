package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const (
	traceType = "application/x-ndjson"
	// traceCheckEvery is how often an idle trace checks that the caller's key is still valid.
	traceCheckEvery = time.Second
)

type traceInput struct {
	Client       string `query:"client" maxLength:"65535" doc:"Trace the connections with this client ID."`
	Topic        string `query:"topic" maxLength:"65535" doc:"Trace the messages and subscriptions that match this topic filter, with their acknowledgements."`
	Address      string `query:"address" maxLength:"100" doc:"Trace the connections from this IP address or CIDR block."`
	PayloadBytes int    `query:"payload_bytes" minimum:"0" maximum:"16384" doc:"Show this many bytes of each payload. With 0, payloads are hidden."`
	DurationS    int    `query:"duration_s" minimum:"1" maximum:"3600" default:"300" doc:"End the trace after this many seconds."`
	MaxBytes     int64  `query:"max_bytes" minimum:"1024" maximum:"268435456" default:"16777216" doc:"End the trace before its records exceed this size."`
}

func (s *Server) traceRoute(a huma.API) {
	op := operation("trace", "/trace", "Stream the MQTT packets of a client, a topic filter or an address", 409)
	op.Description = "The response has one JSON record per line. The first has the type started, and the last " +
		"the type ended. A packet must match all of client, topic and address that are given; at least one is " +
		"required. With a cluster-wide key and no tenant, a trace of an address alone covers all tenants. The " +
		"trace runs on all nodes, and ends when the request does. Its start and its end are audited."
	example := traceExample()
	op.Responses = traceResponses(a, &example)
	huma.Register(a, op, func(ctx context.Context, in *traceInput) (*huma.StreamResponse, error) {
		stream, err := s.opt.Node.OpenTrace(ctx, view.TraceQuery{
			Client: in.Client, Topic: in.Topic, Address: in.Address, PayloadBytes: in.PayloadBytes,
			Duration: time.Duration(in.DurationS) * time.Second, MaxBytes: in.MaxBytes,
		}, callerOf(ctx).Tenant)
		if err != nil {
			return nil, s.problemFor(op.OperationID, err)
		}
		return s.traceResponse(ctx, op.Path, stream, &traceWriter{limit: in.MaxBytes}), nil
	})
}

func traceResponses(a huma.API, example *view.TraceRecord) map[string]*huma.Response {
	schema := a.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[view.TraceRecord](), true, "TraceRecord")
	return map[string]*huma.Response{"200": {
		Description: "A stream of records.",
		Content:     map[string]*huma.MediaType{traceType: {Schema: schema, Example: *example}},
	}}
}

// traceResponse sends a stream as the response of the route with this path, and closes it.
func (s *Server) traceResponse(ctx context.Context, path string, stream view.TraceStream, out *traceWriter) *huma.StreamResponse {
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		defer stream.Close()
		r, w := humago.Unwrap(hc)
		who := callerOf(ctx)
		// The gate audits a request when it ends, which may be in an hour, or never if the node crashes.
		if row := s.rows[http.MethodGet+" "+path]; row.flags&audited != 0 {
			about(ctx, "started")
			s.audit(r, row, &who, &recorder{ResponseWriter: w})
		}
		hc.SetHeader("Content-Type", traceType)
		hc.SetHeader("Cache-Control", "no-store")
		hc.SetHeader("X-Content-Type-Options", "nosniff")
		hc.SetHeader("X-Accel-Buffering", "no") // nginx must not buffer the stream
		hc.SetStatus(http.StatusOK)
		reason := "closed by the caller"
		if r.Method != http.MethodHead {
			out.w, out.node = w, s.opt.NodeID
			reason = s.sendTrace(ctx, &who, stream, out)
		}
		about(ctx, "ended: "+reason)
	}}
}

// sendTrace copies records to the caller until the trace ends, and returns the reason.
func (s *Server) sendTrace(ctx context.Context, who *caller, stream view.TraceStream, out *traceWriter) string {
	lastWrite := time.Now()
	for {
		wait, cancel := context.WithTimeout(ctx, traceCheckEvery)
		records := stream.Next(wait)
		cancel()
		switch {
		case ctx.Err() != nil:
			return "closed by the caller"
		case !s.gate.holds(who):
			records = []view.TraceRecord{out.end(view.TraceEndRevoked, "the caller's credentials are no longer valid")}
		case len(records) > 0:
		case time.Since(lastWrite) < heartbeatEvery:
			continue
		default:
			records = []view.TraceRecord{{Type: view.TraceHeartbeat, At: time.Now().UTC(), Node: out.node}}
		}
		before := out.written
		ended, err := out.write(records)
		if err != nil {
			return "the caller stopped reading"
		}
		if ended != "" {
			return ended
		}
		if lastWrite = time.Now(); out.paced {
			pace(ctx, out.written-before)
		}
	}
}

// traceWriter writes the lines of a trace, and enforces its size limit.
type traceWriter struct {
	w              http.ResponseWriter
	node           string
	limit, written int64
	dropped        uint64
	paced          bool
}

func (t *traceWriter) end(reason, message string) view.TraceRecord {
	return view.TraceRecord{Type: view.TraceEnded, At: time.Now().UTC(), Node: t.node, Reason: reason, Message: message}
}

// write sends records. If the trace has ended, it returns the reason. The first and the last record, and
// heartbeats, do not count toward the limit.
func (t *traceWriter) write(records []view.TraceRecord) (ended string, err error) {
	var lines []byte
	for len(records) > 0 && ended == "" {
		r := records[0]
		if records = records[1:]; r.Type == view.TraceEnded {
			ended, r.Dropped = r.Reason, t.dropped
		}
		t.dropped += r.Dropped
		line, err := json.Marshal(&r)
		if err != nil {
			return "", fmt.Errorf("encode a trace record: %w", err)
		}
		if ended == "" && r.Type != view.TraceStarted && r.Type != view.TraceHeartbeat {
			if t.written += int64(len(line) + 1); t.written > t.limit {
				message := fmt.Sprintf("the trace has reached its size limit of %d bytes", t.limit)
				records = []view.TraceRecord{t.end(view.TraceEndSize, message)}
				continue
			}
		}
		lines = append(append(lines, line...), '\n')
	}
	rc := http.NewResponseController(t.w)
	_ = rc.SetWriteDeadline(time.Now().Add(eventWriteTimeout)) // some writers have no deadlines
	if _, err := t.w.Write(lines); err != nil {
		return "", err
	}
	return ended, rc.Flush()
}

func traceExample() view.TraceRecord {
	return view.TraceRecord{
		Type: view.TracePacketSeen, At: exampleTime(), Node: "n1", Client: exampleClient, Peer: "10.0.7.21:50412",
		Connection: 42, Direction: "in", Packet: &view.TracePacket{
			Type: "PUBLISH", Bytes: 30, PacketID: 7,
			Message: &view.TraceMessage{Topic: exampleTopic, QoS: 1, PayloadBytes: len(exampleText), Payload: exampleText},
		},
	}
}
