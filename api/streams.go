package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/timerange"
)

// messagePages ends the description of each list of stored messages.
const messagePages = "A page can be short or empty although another one follows. Each request is written to the audit log."

type streamBodyInput[T any] struct {
	ID   string `path:"id" maxLength:"128"`
	Body T
}

type streamMessagesInput struct {
	ID string `path:"id" maxLength:"128"`
	PageParams
	Filter string `query:"filter" maxLength:"65535" doc:"Return only topics that match this filter."`
	Since  string `query:"since" maxLength:"64" doc:"Earliest publish time: an RFC 3339 time, or a duration before now such as 15m."`
	Until  string `query:"until" maxLength:"64" doc:"End of the time range, exclusive."`
}

func (s *Server) streamRoutes(a huma.API) {
	answer(s, a, operation("list-streams", "/streams", "List streams"),
		func(ctx context.Context, in *PageParams) (view.List[view.Stream], error) {
			return list(ctx, "streams", &ListParams{PageParams: *in}, s.opt.Node.StreamList, nil)
		})
	answer(s, a, operation("get-stream", "/streams/{id}", "Get a stream with its partitions and readers", 404),
		func(ctx context.Context, in *byID) (view.Stream, error) {
			return s.opt.Node.StreamOf(ctx, in.ID)
		})
	create := changing(http.MethodPost, "create-stream", "/streams", "Create a stream", 507)
	create.Description = "After the response, every matching QoS 1 or 2 message is in the stream before its publisher is acknowledged. " +
		"The consumer groups of a deleted stream with this name continue at its first message. If one cannot, the stream is " +
		"created, and the request fails with status 409."
	answer(s, a, create, func(ctx context.Context, in *bodyInput[view.NewStream]) (view.Stream, error) {
		aboutBody(ctx, "", in.Body)
		return s.opt.Node.CreateStream(ctx, in.Body)
	})
	change := changing(http.MethodPatch, "change-stream", "/streams/{id}", "Change the retention or deduplication of a stream", 404)
	change.Description = "Omitted fields keep their values. A lower limit deletes the messages beyond it."
	answer(s, a, change, func(ctx context.Context, in *streamBodyInput[view.StreamChange]) (view.Stream, error) {
		aboutBody(ctx, "", in.Body)
		return s.opt.Node.ChangeStream(ctx, in.ID, in.Body)
	})
	answer(s, a, deletion("delete-stream", "/streams/{id}", "Delete a stream and its messages", 404, 409),
		func(ctx context.Context, in *byID) (Done, error) {
			return Done{}, s.opt.Node.DeleteStream(ctx, in.ID)
		})
	read := operation("read-stream", "/streams/{id}/messages", "Read the messages of a stream, oldest first", 404)
	read.Description = messagePages
	answer(s, a, read, s.readStream)
}

func (s *Server) readStream(ctx context.Context, in *streamMessagesInput) (view.List[view.StreamMessage], error) {
	from, to, err := timerange.Parse(in.Since, in.Until, time.Now())
	if err != nil {
		return view.List[view.StreamMessage]{}, fmt.Errorf("%w: %w", err, view.ErrInvalid)
	}
	return list(ctx, "streams/"+in.ID, &ListParams{PageParams: in.PageParams}, func(ctx context.Context, q view.Query) (view.Page[view.StreamMessage], error) {
		return s.opt.Node.StreamMessages(ctx, in.ID, view.TimeRange{From: from, To: to}, q)
	}, func(q *view.Query) { q.Filter = in.Filter })
}

func (s *Server) backfillRoutes(a huma.API) {
	start := changing(http.MethodPost, "start-backfill", "/streams/{id}/backfill", "Replay a time range of a stream into a shared subscription", 404)
	start.DefaultStatus = http.StatusAccepted
	start.Description = "The messages keep their IDs. Follow the progress at /backfills/{id}."
	answer(s, a, start, func(ctx context.Context, in *streamBodyInput[view.BackfillRequest]) (view.Backfill, error) {
		aboutBody(ctx, "", in.Body)
		if err := s.completeFilter(ctx, in.Body.Share, &in.Body.Filter); err != nil {
			return view.Backfill{}, err
		}
		return s.opt.Node.StartBackfill(ctx, in.ID, in.Body)
	})
	answer(s, a, operation("list-backfills", "/backfills", "List backfills, newest first"),
		func(ctx context.Context, in *PageParams) (view.List[view.Backfill], error) {
			all, err := s.opt.Node.Backfills(ctx)
			if err != nil {
				return view.List[view.Backfill]{}, err
			}
			return slicePage("backfills", all, in)
		})
	answer(s, a, operation("get-backfill", "/backfills/{id}", "Get the progress of a backfill", 404),
		func(ctx context.Context, in *byID) (view.Backfill, error) {
			return s.opt.Node.Backfill(ctx, in.ID)
		})
	cancel := deletion("cancel-backfill", "/backfills/{id}", "Cancel a backfill", 404)
	cancel.Description = "Messages that are already queued stay. A backfill that has finished keeps its state."
	answer(s, a, cancel, func(ctx context.Context, in *byID) (view.Backfill, error) {
		return s.opt.Node.CancelBackfill(ctx, in.ID)
	})
}

func storedExample() view.StoredMessage {
	return view.StoredMessage{
		Topic: exampleTopic, QoS: 1, PublishedAt: new(exampleTime()), PayloadBytes: len(exampleText), PayloadBase64: exampleBase64,
	}
}

func streamExamples() []any {
	const week = 7 * 24 * 3600
	at := exampleTime()
	return []any{
		view.NewStream{Name: "plant", Filter: "plant/#", MaxAgeS: week},
		view.StreamChange{MaxBytes: new(uint64(10 << 30))},
		view.Stream{
			Name: "plant", Filter: "plant/#", MaxAgeS: week, Partitions: 1, CreatedAt: at, Messages: 3, Bytes: 288, LastAt: &at,
			PartitionList: []view.StreamPartition{{Shard: 1, Messages: 3, Bytes: 288, FirstPosition: 1, NextPosition: 4}},
			ReaderCount:   1,
			Readers: []view.StreamReader{{
				Kind: view.ReaderPersistent, Name: "archiver", Filter: "$stream/plant",
				Lag: new(uint64(2)), LagS: new(6048.0), Missed: new(uint64(0)), RetentionUsed: new(0.01),
			}},
		},
		view.StreamMessage{Position: 1, StoredMessage: storedExample()},
		view.DelayedMessage{ID: "3-17", DueAt: at.Add(time.Hour), StoredMessage: storedExample()},
		view.CancelledDelayed{Count: 3},
		view.BackfillRequest{Share: "workers", Filter: exampleFilter, From: &at},
		view.Backfill{
			ID: "op-1772366400000-9c1f", Stream: "plant", Share: "workers", Filter: exampleFilter, From: &at,
			State: view.OperationRunning, Read: 2, Total: 3, Queued: 2, StartedAt: at, UpdatedAt: at,
		},
	}
}
