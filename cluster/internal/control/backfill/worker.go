package backfill

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	pageMessages, pageBytes = 1024, 1 << 20
	checkpointInterval      = time.Second
	minPause, maxPause      = 5 * time.Millisecond, time.Second
	requestTimeout          = 5 * time.Second
	// startGrace is how long retention may still move the start of a range that begins at the oldest message.
	startGrace = 10 * time.Second
)

// worker runs one backfill.
type worker struct {
	*Service
	rec     Record
	saved   view.Backfill
	targets []target
	// pageEnd is the offset in rec.Spans[0] after the page that the targets hold, or 0 without a page.
	pageEnd uint64
}

func newWorker(s *Service, r *Record) *worker {
	w := &worker{Service: s, rec: *r, saved: r.Backfill, targets: make([]target, r.Queues)}
	for i := range w.targets {
		w.targets[i].Partition = router.Partition{Index: uint16(i), Count: uint16(r.Queues)}
	}
	return w
}

// run works until ctx ends. Follow ends it when the control group has stored the outcome.
func (w *worker) run(ctx context.Context) {
	var checked time.Time
	for pause := minPause; ctx.Err() == nil; {
		var err error
		if len(w.rec.Spans) == 0 || time.Since(checked) >= checkpointInterval {
			if err = w.verify(ctx); err == nil && len(w.rec.Spans) == 0 {
				w.finish(ctx, done, "")
				return
			}
			if err = cmp.Or(err, w.checkpoint(ctx)); err == nil {
				checked = time.Now()
			}
		}
		queued := w.rec.Queued
		if err == nil {
			began := time.Now()
			err = w.step(ctx)
			w.Groups.Admission.Yield(ctx, began)
		}
		var fatal failure
		switch {
		case errors.As(err, &fatal):
			w.finish(ctx, failed, fatal.Error())
			return
		case err == nil, w.rec.Queued > queued:
			w.rec.Waiting, pause = "", minPause
		default:
			if w.rec.Waiting = err.Error(); time.Since(checked) >= requestTimeout { // verify keeps failing
				_ = w.checkpoint(ctx)
			}
			_ = local.Sleep(ctx, pause) // The loop checks ctx.
			pause = min(2*pause, maxPause)
		}
	}
}

// verify checks that the queue and the stream are still those of the start.
func (w *worker) verify(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	q, number, err := w.FindQueue(ctx, w.rec.Tenant, w.rec.queue())
	if errors.Is(err, view.ErrNotFound) || err == nil && number != w.rec.QueueNumber {
		return errQueueGone
	}
	if q.Group != nil {
		return errGroup
	}
	if err == nil && w.pageEnd != 0 { // Otherwise the next step reads the stream.
		_, err = w.read(ctx, 1)
	}
	return err
}

func (w *worker) checkpoint(ctx context.Context) error {
	if w.saved == w.rec.Backfill {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := w.update(ctx, w.rec.ID, func(r *Record) { *r = w.rec })
	if err == nil {
		w.saved = w.rec.Backfill
	}
	return err
}

func (w *worker) finish(ctx context.Context, outcome, reason string) {
	w.rec.State, w.rec.Error = outcome, reason
	w.Groups.Log.Info("backfill finished", zap.String("op", w.rec.ID), zap.String("state", outcome), zap.String("reason", reason))
	for w.checkpoint(ctx) != nil {
		if local.Sleep(ctx, maxPause) != nil {
			return
		}
	}
}

// step writes a part of the current page. After the last part it is the turn of the stream's next partition.
func (w *worker) step(ctx context.Context) error {
	if w.pageEnd == 0 {
		if err := w.loadPage(ctx); err != nil {
			return err
		}
	}
	if err := w.write(ctx); err != nil || slices.ContainsFunc(w.targets, func(t target) bool { return len(t.pending) > 0 }) {
		return err
	}
	sp := w.rec.Spans[0]
	w.rec.Read += w.pageEnd - sp.Next
	sp.Next, w.pageEnd, w.rec.Spans = w.pageEnd, 0, w.rec.Spans[1:]
	if sp.Next < sp.End {
		w.rec.Spans = append(w.rec.Spans, sp)
	}
	return nil
}

// read returns messages from the start of the current span.
func (w *worker) read(ctx context.Context, limit uint64) (state.StreamPage, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	sp := &w.rec.Spans[0]
	ref := state.StreamRef{Tenant: w.rec.Tenant, Key: sp.Key, ID: w.rec.StreamID}
	page, err := w.Streams.Read(ctx, ref, state.StreamPosition{Timeline: sp.Timeline, Offset: sp.Next}, int(limit), pageBytes)
	switch {
	case errors.Is(err, state.ErrNoStream):
		err = errStreamGone
	case err == nil && page.Next.Timeline != sp.Timeline:
		err = errRecovered
	}
	return page, err
}

// loadPage reads the next page, and distributes its messages among the targets.
func (w *worker) loadPage(ctx context.Context) error {
	sp := &w.rec.Spans[0]
	page, err := w.read(ctx, min(pageMessages, sp.End-sp.Next))
	starting := sp.Oldest && time.UnixMilli(w.Groups.Now()).Sub(w.rec.StartedAt) < startGrace
	switch {
	case err != nil:
		return err
	case page.Gap > 0 && !starting:
		return errOvertaken
	case page.Next.Offset <= sp.Next:
		return errLagging
	}
	gap := min(page.Gap, sp.End-sp.Next)
	sp.Next, sp.Oldest, w.rec.Total = sp.Next+gap, false, w.rec.Total-gap
	w.rec.Skipped += gap
	w.pageEnd = min(page.Next.Offset, sp.End)
	for i := range page.Messages {
		if m := page.Messages[i].Msg; page.Messages[i].Seq < sp.End && w.rec.includes(&m) {
			t := &w.targets[slices.IndexFunc(w.targets, func(t target) bool { return t.Takes(m.Topic) })]
			t.pending = append(t.pending, queueCopy(m, false))
		}
	}
	return nil
}
