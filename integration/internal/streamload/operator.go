package streamload

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

// Admin is the part of a node's admin API that the workload uses.
type Admin interface {
	CreateStream(ctx context.Context, in view.NewStream) (view.Stream, error)
	DeclareQueue(ctx context.Context, in view.NewQueue) (view.Share, error)
	EndShare(ctx context.Context, name, filter string) error
	QueueMessages(ctx context.Context, ref view.QueueRef, q view.Query) (view.Page[view.QueueMessage], error)
	RetryDeadLetters(ctx context.Context, name, filter, id string) (view.QueueResult, error)
	DelayedMessages(ctx context.Context, q view.Query) (view.Page[view.DelayedMessage], error)
	CancelDelayed(ctx context.Context, id string) error
	StartBackfill(ctx context.Context, stream string, req view.BackfillRequest) (view.Backfill, error)
	Backfill(ctx context.Context, id string) (view.Backfill, error)
}

const (
	// The long stream keeps its messages for the whole run, and the short one for shortAge. Workers serve the queue work.
	long, short, work = "long", "short", "work"

	shortAge      = time.Second
	ackTimeout    = time.Second
	deliveryLimit = 3
	wholeRunS     = 86400
)

// ask calls the admin API of a random node.
func (c *client) ask(ctx context.Context, call func(context.Context, Admin) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	return c.cluster.Admin(ctx, c.anyNode(), call)
}

// insist repeats a call until it succeeds.
func (c *client) insist(ctx context.Context, call func(context.Context, Admin) error) error {
	return c.until(ctx, func(ctx context.Context) error { return c.ask(ctx, call) })
}

// declare creates the two streams and the workers' queue.
func (c *client) declare(ctx context.Context) error {
	for _, s := range []view.NewStream{
		{Name: c.name(long), Filter: c.opt.Name + "/#", Partitions: 2 + c.rng.IntN(3), DedupWindowS: wholeRunS},
		{Name: c.name(short), Filter: c.topic(readings, "#"), Partitions: 1, MaxAgeS: uint32(shortAge.Seconds())},
	} {
		begin := c.opt.Now()
		if err := c.insist(ctx, func(ctx context.Context, a Admin) error { return errorOf(a.CreateStream(ctx, s)) }); err != nil {
			return fmt.Errorf("create stream %s: %w", s.Name, err)
		}
		c.record(checker.Event{
			Kind: checker.StreamCreated, T: begin, End: c.opt.Now(), Topic: s.Filter, Keep: s.MaxAgeS,
			Stream: &checker.StreamFields{Name: s.Name, Dedup: s.DedupWindowS != 0},
		})
	}
	return c.declareQueue(ctx, c.workQueue(false), view.QueueOptions{AckTimeoutS: uint32(ackTimeout.Seconds()), DeliveryLimit: deliveryLimit})
}

func errorOf[T any](_ T, err error) error { return err }

func (l *Load) workQueue(dead bool) view.QueueRef {
	return view.QueueRef{Name: l.name(work), Filter: l.topic(jobs, "#"), Dead: dead}
}

func (c *client) declareQueue(ctx context.Context, ref view.QueueRef, opt view.QueueOptions) error {
	opt.DedupWindowS = wholeRunS
	q, begin := view.NewQueue{Name: ref.Name, Filter: ref.Filter, Partitions: 1 + c.rng.IntN(2), QueueOptions: opt}, c.opt.Now()
	if err := c.insist(ctx, func(ctx context.Context, a Admin) error { return errorOf(a.DeclareQueue(ctx, q)) }); err != nil {
		return fmt.Errorf("declare queue %s: %w", q.Name, err)
	}
	c.record(checker.Event{
		Kind: checker.QueueCreated, T: begin, End: c.opt.Now(), Topic: q.Filter, Count: q.DeliveryLimit, Clean: q.Name != c.name(work),
		Stream: &checker.StreamFields{Queue: q.Name, Dedup: true},
	})
	return nil
}

// intervene cancels some delayed messages, and retries some dead letters. Any of its requests may fail.
func (c *client) intervene(ctx context.Context) {
	for c.pause(ctx, c.opt.Pace) {
		c.cancelDelayed(ctx)
		if c.rng.IntN(12) == 0 {
			_ = c.ask(ctx, c.retryDeadLetter)
		}
	}
}

func (l *Load) retryDeadLetter(ctx context.Context, a Admin) error {
	ref := l.workQueue(true)
	page, err := a.QueueMessages(ctx, ref, view.Query{Limit: 1})
	if err != nil || len(page.Items) == 0 {
		return err
	}
	return errorOf(a.RetryDeadLetters(ctx, ref.Name, ref.Filter, page.Items[0].ID))
}

// cancelDelayed chooses any message. The cancel of an old one races with its release.
func (c *client) cancelDelayed(ctx context.Context) {
	delayed, err := c.delayed(ctx)
	if err != nil || len(delayed) == 0 {
		return
	}
	m := &delayed[c.rng.IntN(len(delayed))]
	e := c.stored(checker.Cancelled, &m.StoredMessage)
	err = c.ask(ctx, func(ctx context.Context, a Admin) error { return a.CancelDelayed(ctx, m.ID) })
	if err == nil {
		e.End = c.opt.Now()
	}
	if !notFound(err) { // a refused cancel excuses no loss
		c.record(e)
	}
}

func (l *Load) stored(kind checker.Kind, m *view.StoredMessage) checker.Event {
	payload, _ := base64.StdEncoding.DecodeString(m.PayloadBase64) // identify notices a damaged one
	e := l.identify(m.Topic, payload)
	e.Kind, e.Stream.ID = kind, m.MessageID
	return e
}

// list reads all pages of a list from one node.
func list[T any](ctx context.Context, c *client, read func(context.Context, Admin, view.Query) (view.Page[T], error)) (all []T, err error) {
	err = c.ask(ctx, func(ctx context.Context, a Admin) error {
		for q := (view.Query{Limit: 100}); ; {
			page, err := read(ctx, a, q)
			if all, q.After = append(all, page.Items...), page.Next; err != nil || q.After == "" {
				return err
			}
		}
	})
	return all, err
}

func (c *client) delayed(ctx context.Context) ([]view.DelayedMessage, error) {
	return list(ctx, c, func(ctx context.Context, a Admin, q view.Query) (view.Page[view.DelayedMessage], error) {
		q.Filter = c.topic(reminders, "#")
		return a.DelayedMessages(ctx, q)
	})
}

// contents returns an event for each message or dead letter of a queue.
func (c *client) contents(ctx context.Context, ref view.QueueRef) (events []checker.Event, _ error) {
	messages, err := list(ctx, c, func(ctx context.Context, a Admin, q view.Query) (view.Page[view.QueueMessage], error) {
		return a.QueueMessages(ctx, ref, q)
	})
	for i := range messages {
		e := c.stored(checker.Queued, &messages[i].StoredMessage)
		if e.Stream.Queue, e.Count = ref.Name, messages[i].Failures; ref.Dead {
			e.Kind = checker.DeadLetter
		}
		events = append(events, e)
	}
	return events, err
}

// pending returns an error while a job or a delayed message waits.
func (c *client) pending(ctx context.Context) error {
	queued, err := c.contents(ctx, c.workQueue(false))
	if err != nil {
		return err
	}
	delayed, err := c.delayed(ctx)
	if err == nil && len(queued)+len(delayed) > 0 {
		return fmt.Errorf("%d jobs and %d delayed messages still wait", len(queued), len(delayed))
	}
	return err
}

// notFound recognizes the answer of a node as well as that of its HTTP API.
func notFound(err error) bool {
	var refusal *view.Refusal
	var problem *view.Problem
	return errors.Is(err, view.ErrNotFound) || errors.As(err, &refusal) && refusal.Code == view.CodeNotFound ||
		errors.As(err, &problem) && problem.Code == view.CodeNotFound
}
