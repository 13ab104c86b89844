package backfill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/origin"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// target is a partition of the shared subscription.
type target struct {
	router.Partition
	pending []command.Message // of the current page
	fits    bool              // the last attempt found space in the queue
}

// write sends one window to each target.
func (w *worker) write(ctx context.Context) error {
	switch {
	case w.Limits.DiskLow(), w.Limits.QueueFillsDisk(w.rec.Tenant):
		return errDisk
	case w.Limits.MemoryShort():
		return errMemory
	case w.Limits.Quotas.AtInboxQuota(w.rec.Tenant):
		return errQuota
	}
	var wg sync.WaitGroup
	errs, before := make([]error, len(w.targets)), make([]int, len(w.targets))
	for i := range w.targets {
		if before[i] = len(w.targets[i].pending); before[i] > 0 {
			wg.Go(func() { errs[i] = w.writeWindow(ctx, &w.targets[i]) })
		}
	}
	w.awaitWindows(ctx, &wg)
	for i := range w.targets {
		w.rec.Queued += uint64(before[i] - len(w.targets[i].pending))
	}
	return cmp.Or(errs...)
}

// awaitWindows waits for the targets, and tells the operator if that takes long.
func (w *worker) awaitWindows(ctx context.Context, wg *sync.WaitGroup) {
	written := make(chan struct{})
	go func() {
		wg.Wait()
		close(written)
	}()
	for {
		select {
		case <-written:
			return
		case <-time.After(requestTimeout):
			w.rec.Waiting = errNoAnswer.Error()
			_ = w.checkpoint(ctx) // The next turn repeats it.
		}
	}
}

// writeWindow sends one message that the queue may refuse, and then some that it must accept.
func (w *worker) writeWindow(ctx context.Context, t *target) error {
	set := w.Limits.ShardSettings(w.Groups.View())
	maxMessages := max(1, cmp.Or(set.ShareMaxMessages, set.InboxMaxMessages, math.MaxUint64)/uint64(t.Count))
	maxBytes := max(1, cmp.Or(set.ShareMaxBytes, set.InboxMaxBytes, math.MaxUint64)/uint64(t.Count))
	// A read is cheaper than a refusal, which takes a commit and maybe an upload. It also applies a limit that has
	// just been lowered, and has not reached the shard yet.
	if !t.fits {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		q, _, err := w.FindQueue(ctx, w.rec.Tenant, t.Key(w.rec.queue()))
		if err != nil || 4*q.Queue >= maxMessages || 4*q.QueueBytes >= maxBytes {
			return cmp.Or(err, errQuarterFull)
		}
	}
	n, bytes := 1, uint64(t.pending[0].Size())+t.pending[0].Body.Size
	for ; n < len(t.pending) && uint64(n) < maxMessages/8 && t.pending[n].Body.Size == 0; n++ {
		if bytes += uint64(t.pending[n].Size()); bytes > maxBytes/8 {
			break
		}
	}
	err := w.send(ctx, t, 1, 0)
	if t.fits = !errors.Is(err, errQuarterFull); err != nil {
		return err
	}
	return w.send(ctx, t, n-1, command.Admitted)
}

// send proposes the first n pending messages, and removes those that were queued before the first failure. It has no
// timeout, because the lane keeps the commands through an outage.
func (w *worker) send(ctx context.Context, t *target, n int, flags command.PublishFlags) error {
	key, routing, incarnation := t.Key(w.rec.queue()), w.Groups.Routing(), w.Groups.LaneIncarnation()
	l := routing.Lane(routing.SlotShard(router.KeySlot(w.rec.Tenant, key)))
	if err := cmp.Or(l.Room(ctx), ctx.Err()); err != nil {
		return err
	}
	var outcomes []chan error
	for _, m := range t.pending[:n] {
		if m.Body.Size > 0 {
			upload := w.Payloads.NextUpload()
			if err := w.Payloads.UploadThrough(ctx, l, upload, &m); errors.Is(err, origin.ErrPayloadGone) {
				return errPayloadGone
			} else if err != nil {
				return err
			}
			m.Body = command.Body{Size: m.Body.Size, Upload: upload}
		}
		outcome := make(chan error, 1)
		outcomes = append(outcomes, outcome)
		p := command.Publish{Tenant: w.rec.Tenant, Share: key, Flags: flags, Message: m.Append(nil)}
		err := l.AddKept(incarnation, func(dst []byte) []byte { return command.AppendPublish(dst, &p) },
			func(res command.Result, _ uint64, err error) { outcome <- cmp.Or(err, errorOf(res.Code)) })
		if err != nil {
			outcome <- err
			break
		}
	}
	for _, outcome := range outcomes {
		select {
		case err := <-outcome:
			if err != nil {
				return err
			}
			t.pending[0], t.pending = command.Message{}, t.pending[1:]
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func errorOf(code command.ResultCode) error {
	switch code {
	case command.OK:
		return nil
	case command.Full:
		return errQuarterFull
	default: // A partition may not exist yet. verify notices a deletion.
		return fmt.Errorf("a partition of the queue is unavailable: %v", code)
	}
}
