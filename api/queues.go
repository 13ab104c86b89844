package api

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// ShareParams name a shared subscription. The type is exported only because embedded parameters must be.
type ShareParams struct {
	ID     string `path:"id" maxLength:"65535" doc:"Name of the shared subscription."`
	Filter string `query:"filter" maxLength:"65535" doc:"Topic filter. Required if several shared subscriptions have this name."`
}

func (p *ShareParams) share() *ShareParams { return p }

// QueueParams name the queue or the dead letters of a shared subscription. It is exported as ShareParams is.
type QueueParams struct {
	ShareParams
	Dead bool `query:"dead" doc:"Select the dead letters instead of the queue."`
}

func (p *QueueParams) ref() view.QueueRef {
	return view.QueueRef{Name: p.ID, Filter: p.Filter, Dead: p.Dead}
}

type queueChangeInput struct {
	ShareParams
	Body view.QueueChange
}

type queueMessagesInput struct {
	QueueParams
	PageParams
}

type queueMessageInput struct {
	QueueParams
	Message string `path:"message" maxLength:"256" doc:"The id of a listed message."`
}

type deadLetterInput struct {
	ShareParams
	Message string `path:"message" maxLength:"256" doc:"The id of a listed dead letter."`
}

// completeFilter fills in an omitted filter if only one shared subscription has the name.
func (s *Server) completeFilter(ctx context.Context, name string, filter *string) error {
	if *filter != "" {
		return nil
	}
	share, err := s.share(ctx, &oneShareInput{ID: name})
	*filter = share.Filter
	return err
}

// withShare is a pointer to an input that embeds ShareParams.
type withShare[I any] interface {
	*I
	share() *ShareParams
}

// queueRoute registers a route below one shared subscription. fn always gets the filter.
func queueRoute[I, O any, P withShare[I]](s *Server, a huma.API, op huma.Operation, fn func(context.Context, *I) (O, error)) {
	answer(s, a, op, func(ctx context.Context, in *I) (none O, _ error) {
		p := P(in).share()
		if err := s.completeFilter(ctx, p.ID, &p.Filter); err != nil {
			return none, err
		}
		out, err := fn(ctx, in)
		if counted, ok := any(out).(view.QueueResult); ok && err == nil {
			aboutBody(ctx, "", counted)
		}
		return out, err
	})
}

func (s *Server) queueRoutes(a huma.API) {
	declare := changing(http.MethodPost, "declare-queue", "/shares", "Declare a queue: a shared subscription that exists without members", 507)
	declare.Description = "After the response, every matching QoS 1 or 2 message is queued before its publisher is acknowledged."
	answer(s, a, declare, func(ctx context.Context, in *bodyInput[view.NewQueue]) (view.Share, error) {
		aboutBody(ctx, "", in.Body)
		return s.opt.Node.DeclareQueue(ctx, in.Body)
	})
	change := changing(http.MethodPatch, "change-queue", "/shares/{id}", "Change the options of a declared queue", 404)
	change.Description = "Omitted fields keep their values."
	queueRoute(s, a, change, func(ctx context.Context, in *queueChangeInput) (view.Share, error) {
		aboutBody(ctx, "", in.Body)
		return s.opt.Node.ChangeQueue(ctx, in.ID, in.Filter, in.Body)
	})
	read := operation("list-queue-messages", "/shares/{id}/messages", "List the queued messages or dead letters of a shared subscription", 404, 409)
	read.Description = messagePages
	queueRoute(s, a, read, func(ctx context.Context, in *queueMessagesInput) (view.List[view.QueueMessage], error) {
		// A name and a filter can be too long for a cursor, so the cursor names its queue by a hash.
		queue := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%t", in.ID, in.Filter, in.Dead))
		return list(ctx, fmt.Sprintf("shares/%x", queue[:8]), &ListParams{PageParams: in.PageParams}, func(ctx context.Context, q view.Query) (view.Page[view.QueueMessage], error) {
			return s.opt.Node.QueueMessages(ctx, in.ref(), q)
		}, nil)
	})
	queueRoute(s, a, deletion("purge-queue", "/shares/{id}/messages", "Drop the queued messages or dead letters of a shared subscription", 404, 409),
		func(ctx context.Context, in *QueueParams) (view.QueueResult, error) {
			return s.opt.Node.PurgeQueue(ctx, in.ref())
		})
	queueRoute(s, a, deletion("remove-queue-message", "/shares/{id}/messages/{message}", "Drop one queued message or dead letter", 404, 409),
		func(ctx context.Context, in *queueMessageInput) (Done, error) {
			return Done{}, s.opt.Node.RemoveQueueMessage(ctx, in.ref(), in.Message)
		})
	queueRoute(s, a, changing(http.MethodPost, "retry-dead-letters", "/shares/{id}/retry", "Move all dead letters back into the queue", 404),
		func(ctx context.Context, in *ShareParams) (view.QueueResult, error) {
			return s.opt.Node.RetryDeadLetters(ctx, in.ID, in.Filter, "")
		})
	queueRoute(s, a, changing(http.MethodPost, "retry-dead-letter", "/shares/{id}/retry/{message}", "Move one dead letter back into the queue", 404),
		func(ctx context.Context, in *deadLetterInput) (view.QueueResult, error) {
			return s.opt.Node.RetryDeadLetters(ctx, in.ID, in.Filter, in.Message)
		})
	s.queuePauseRoutes(a)
	s.queueBacklogRoute(a)
}

func queueExamples() []any {
	return []any{
		view.NewQueue{Name: "workers", Filter: exampleFilter, QueueOptions: view.QueueOptions{AckTimeoutS: 30, DeliveryLimit: 3}},
		view.QueueChange{DeliveryLimit: new(uint32(5))},
		view.QueueMessage{ID: "0-4-17", State: view.StateQueued, StoredMessage: storedExample()},
		view.GroupRewind{To: "earliest"},
		view.QueueResult{Messages: 1},
		view.QueueBacklog{
			From: exampleTime(), To: exampleTime().Add(time.Hour), StepS: 30, Missing: []string{},
			Points: []view.BacklogPoint{{At: exampleTime(), Messages: 120}},
		},
	}
}
