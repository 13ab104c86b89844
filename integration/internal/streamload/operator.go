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
	RewindGroup(ctx context.Context, name, filter, to string) (view.Share, error)
	EndShare(ctx context.Context, name, filter string) error
	QueueMessages(ctx context.Context, ref view.QueueRef, q view.Query) (view.Page[view.QueueMessage], error)
	RetryDeadLetters(ctx context.Context, name, filter, id string) (view.QueueResult, error)
	SelectDelayed(ctx context.Context, sel view.DelayedSelector, q view.Query) (view.Page[view.DelayedMessage], error)
	CancelDelayed(ctx context.Context, id string) error
	StartBackfill(ctx context.Context, stream string, req view.BackfillRequest) (view.Backfill, error)
	Backfill(ctx context.Context, id string) (view.Backfill, error)
}

const (
	// The long stream keeps its messages for the whole run, and the short one for shortAge.
	long, short = "long", "short"

	shortAge  = time.Second
	wholeRunS = 86400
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
	c.partitions = 2 + c.rng.IntN(3)
	for _, s := range []view.NewStream{
		{Name: c.name(long), Filter: c.opt.Name + "/#", Partitions: c.partitions, DedupWindowS: wholeRunS},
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
	return c.declareWork(ctx)
}

func errorOf[T any](_ T, err error) error { return err }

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
	l.record(l.queued(checker.Retried, ref, &page.Items[0]))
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
		return a.SelectDelayed(ctx, view.DelayedSelector{Filter: c.topic(reminders, "#")}, q)
	})
}

// contents returns an event for each message or dead letter of a queue.
func (c *client) contents(ctx context.Context, ref view.QueueRef) (events []checker.Event, _ error) {
	messages, err := list(ctx, c, func(ctx context.Context, a Admin, q view.Query) (view.Page[view.QueueMessage], error) {
		return a.QueueMessages(ctx, ref, q)
	})
	kind := checker.Queued
	if ref.Dead {
		kind = checker.DeadLetter
	}
	for i := range messages {
		events = append(events, c.queued(kind, ref, &messages[i]))
	}
	return events, err
}

// deadLetters returns an event for each dead letter of the workload.
func (c *client) deadLetters(ctx context.Context) ([]checker.Event, error) {
	dead, err := c.contents(ctx, c.workQueue(true))
	if err != nil {
		return dead, err
	}
	tasks, err := c.contents(ctx, c.taskQueue(true))
	return append(dead, tasks...), err
}

func (l *Load) queued(kind checker.Kind, ref view.QueueRef, m *view.QueueMessage) checker.Event {
	e := l.stored(kind, &m.StoredMessage)
	e.Stream.Queue, e.Stream.Reason, e.Count = ref.Name, m.Reason, m.Failures
	return e
}

// pending returns an error while a job or a delayed message waits.
func (c *client) pending(ctx context.Context) error {
	refs := []view.QueueRef{c.workQueue(false), c.orderedGroup(), c.rewoundGroup(), c.taskQueue(false)}
	for _, ref := range refs {
		queued, err := c.contents(ctx, ref)
		if err != nil {
			return err
		}
		if len(queued) > 0 {
			return fmt.Errorf("%d jobs still wait in %s", len(queued), ref.Name)
		}
	}
	delayed, err := c.delayed(ctx)
	if err == nil && len(delayed) > 0 {
		return fmt.Errorf("%d delayed messages still wait", len(delayed))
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
