package flow

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// growAfter is how many batches in a row must succeed before a reduced batch size doubles.
const growAfter = 4

// entry is a message of the window that has passed the rule.
type entry struct {
	*message.Message
	record sink.Record
	// counted says that Counters.Stored includes the message.
	counted bool
	// early says that the message was stored while an older one was still open.
	early bool
	// served says that the message has been a control.
	served bool
	suspicion
}

// delivery stores the messages of one connection to the source, and acknowledges them in order.
type delivery struct {
	*Session
	w    *Window
	feed Feed
	most config.Batch

	entries   []*entry      // the oldest messages of the window
	size      int           // of the next batch, at most
	successes int           // batches in a row
	backoff   time.Duration // the last pause, 0 after a success
	hurried   int           // controls that have failed in a row
	// recovered is when the target last stored a message that had failed on its own.
	recovered time.Time
	// outwaited is when a message last became a dead letter for an error that is usually temporary.
	outwaited time.Time
	// admitted is when entries last grew.
	admitted time.Time
	// last is the message that the target has stored last, and alone the last one that failed on its own.
	last, alone *entry
}

// run returns when the window or ctx ends.
func (d *delivery) run(ctx context.Context) error {
	for {
		if len(d.entries) == 0 {
			batch, err := d.w.next(ctx, d.most)
			if err != nil {
				return err
			}
			d.admit(batch)
		}
		if d.Brake.Engaged() {
			return d.w.pause(ctx, math.MaxInt64) // the connection stays, and with it the queue
		}
		pause, failure := d.step(ctx)
		if err := d.acknowledge(ctx); err != nil {
			return err
		}
		if err := d.wait(ctx, pause, failure); err != nil {
			return err
		}
	}
}

func (d *delivery) admit(batch []*message.Message) {
	if planted("early-puback") {
		d.feed.Ack(batch)
	}
	if len(batch) > 0 {
		d.admitted = time.Now()
	}
	d.entries = append(d.entries, d.render(batch)...)
	d.requestRebirths(d.entries[len(d.entries)-len(batch):])
}

// open returns the entries that are neither stored nor rejected.
func (d *delivery) open() []*entry {
	return slices.DeleteFunc(slices.Clone(d.entries), func(e *entry) bool { return e.record.Settled() })
}

// step makes one attempt. If the oldest message is still failing afterwards, it returns why, and how long to
// pause.
func (d *delivery) step(ctx context.Context) (time.Duration, error) {
	open := d.open()
	if len(open) == 0 {
		return 0, nil
	}
	if d.isolates(open[0]) {
		return d.isolate(ctx)
	}
	batch := d.nextBatch(open[0])
	err := d.attempt(ctx, batch)
	switch {
	case err == nil:
		if d.successes++; d.successes >= growAfter {
			d.size, d.successes = min(2*d.size, d.most.Messages), 0
		}
		return 0, nil
	case ctx.Err() != nil || sink.IsUnreachable(err):
	case len(batch) > 1:
		d.size, d.successes = (len(batch)+1)/2, 0
		if !temporary(err) {
			d.note(err)
			return 0, err
		}
	case !sink.IsOutage(err):
		batch[0].fail(err)
		d.successes, d.hurried = 0, 0
	}
	pause := d.nextPause(err)
	d.report(err, pause)
	return pause, err
}

// nextBatch returns open entries from the oldest one on. It stops before an entry that was stored early,
// which may have to be sent again in its place.
func (d *delivery) nextBatch(oldest *entry) (batch []*entry) {
	bytes := 0
	for _, e := range d.entries[slices.Index(d.entries, oldest):] {
		if e.record.Settled() && !e.early {
			continue
		}
		if bytes += e.Size(); len(batch) > 0 && (e.early || len(batch) == d.size || bytes > int(d.most.Bytes)) {
			break
		}
		batch = append(batch, e)
	}
	return batch
}

// attempt sends a batch once. It returns nil if every entry of the batch is stored or rejected.
func (d *delivery) attempt(ctx context.Context, batch []*entry) error {
	err := d.store(batch, func(attempt attemptFn) error {
		err := d.once(context.WithoutCancel(ctx), attempt)
		if sink.IsRejection(err) {
			return cmp.Or(ctx.Err(), err) // a search for many bad messages must not delay the shutdown
		}
		return err
	})
	d.restoreOrder(batch)
	if err == nil {
		d.backoff, d.hurried = 0, 0
		d.report(nil, 0)
	} else if len(batch) == 1 {
		d.alone = batch[0]
	} else {
		d.markOvertakers()
	}
	for _, e := range batch {
		if e.record.Stored {
			d.last = e
		}
		if e.record.Stored && e.failures > 0 {
			d.acquit(e)
		}
	}
	return err
}

// markOvertakers finds the stored entries that follow an open one of their topic. A target that replies to
// each record may store any part of a batch.
func (d *delivery) markOvertakers() {
	waiting := map[string]bool{}
	for _, e := range d.entries {
		if !e.record.Settled() {
			waiting[e.Topic] = true
		} else if e.record.Stored && waiting[e.Topic] {
			e.early = true
		}
	}
}

// restoreOrder reopens the entries that have overtaken a message of their topic which is stored now. They are
// sent again, so that the newest message of a topic is the last one that the target receives.
func (d *delivery) restoreOrder(batch []*entry) {
	if !slices.ContainsFunc(d.entries, func(e *entry) bool { return e.early }) {
		return
	}
	stored := map[string]bool{}
	for _, e := range d.entries {
		switch {
		case len(batch) > 0 && e == batch[0]:
			batch, stored[e.Topic] = batch[1:], stored[e.Topic] || e.record.Stored
		case e.early && stored[e.Topic]:
			e.early, e.record.Stored = false, false
		}
	}
}

func (d *delivery) nextPause(err error) time.Duration {
	d.backoff = max(firstPause, 2*d.backoff)
	if busy, ok := errors.AsType[*sink.BusyError](err); ok {
		d.backoff = max(d.backoff, busy.After)
	}
	d.backoff = min(d.backoff, longestPause)
	return d.backoff
}

// acknowledge passes the settled entries at the start of the window to the source.
func (d *delivery) acknowledge(ctx context.Context) error {
	n, err := d.finish(d.entries, func(attempt attemptFn) error { return d.persist(ctx, d.w, attempt) })
	if err != nil || n == 0 {
		return err
	}
	done := make([]*message.Message, n)
	for i := range done {
		done[i] = d.entries[i].Message
	}
	if !planted("early-puback") {
		d.feed.Ack(done)
	}
	d.entries = slices.Delete(d.entries, 0, n)
	if d.w.release(n) {
		d.mu.Lock()
		d.full = time.Now()
		d.mu.Unlock()
	}
	return nil
}

// wait pauses after a failure. A request to skip ends the pause, and so does a new message that isolation is
// waiting for.
func (d *delivery) wait(ctx context.Context, pause time.Duration, failure error) error {
	if err := d.w.until(ctx, func() bool { return true }); err != nil {
		return err
	}
	if failure == nil || len(d.entries) == 0 || d.Brake.Engaged() {
		return nil
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	var arrival <-chan struct{}
	if d.awaitsControl(failure) {
		arrival = d.w.exceeds(len(d.entries))
	}
	select {
	case request := <-d.skipRequests():
		return d.skip(ctx, failure, request)
	case <-arrival:
		d.hurried = 0
	case <-timer.C:
	case <-d.w.ended:
	case <-ctx.Done():
	}
	return d.w.until(ctx, func() bool { return true })
}
