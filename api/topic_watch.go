package api

import (
	"context"
	"math"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const (
	// watchBytesPerS bounds the rate of a topic watch, and with it the work of the nodes and of a browser.
	watchBytesPerS = 2 << 20
	// watchPause is the shortest pause between two writes, in which the nodes collect the next messages.
	watchPause = 25 * time.Millisecond
)

type watchInput struct {
	Filter    string `query:"filter" maxLength:"65535" doc:"Watch only the topics that match this filter."`
	DurationS int    `query:"duration_s" minimum:"1" maximum:"3600" default:"3600" doc:"End the stream after this many seconds."`
}

// watchRoutes registers two routes, so that accessTable alone decides who reads payloads and what is audited.
func (s *Server) watchRoutes(a huma.API) {
	op := operation("watch-topics", "/topics/activity", "Stream retained and live topics, without payloads", 409)
	op.Description = "The response has one JSON record per line, as a trace has. Records of the type retained list " +
		"the first 10,000 retained messages or 8 MiB. Records of the type messages have what any node accepts " +
		"meanwhile, including wills and delayed messages that are due. The stream carries at most 2 MiB per second. " +
		"If that is not enough, or the caller is slower, the newest message of a topic replaces earlier ones, and " +
		"counts them in skipped."
	s.watchRoute(a, op, false)
	op = operation("watch-topic-values", "/topics/values", "Stream retained and live topics with their payloads", 409)
	op.Description = "Like /topics/activity, with the first 16 KiB of each payload. Its start and its end are audited."
	s.watchRoute(a, op, true)
}

func (s *Server) watchRoute(a huma.API, op huma.Operation, payloads bool) {
	value := view.TopicValue{Topic: exampleTopic, At: exampleTime(), Client: exampleClient, QoS: 1, PayloadBytes: len(exampleText)}
	if payloads {
		value.Payload = exampleText
	}
	op.Responses = traceResponses(a, &view.TraceRecord{
		Type: view.TraceMessages, At: exampleTime(), Node: "n1", Values: []view.TopicValue{value},
	})
	huma.Register(a, op, func(ctx context.Context, in *watchInput) (*huma.StreamResponse, error) {
		w := view.TopicWatch{Filter: in.Filter, Payloads: payloads, Duration: time.Duration(in.DurationS) * time.Second}
		stream, err := s.opt.Node.WatchTopics(ctx, w, callerOf(ctx).Tenant)
		if err != nil {
			return nil, s.problemFor(op.OperationID, err)
		}
		return s.traceResponse(ctx, op.Path, stream, &traceWriter{limit: math.MaxInt64, paced: true}), nil
	})
}

// pace waits after a write of so many bytes to a topic watch.
func pace(ctx context.Context, bytes int64) {
	select {
	case <-time.After(max(watchPause, time.Duration(bytes)*time.Second/watchBytesPerS)):
	case <-ctx.Done():
	}
}
