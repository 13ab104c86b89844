package backfill

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// backlogBytes is the size of a partition at which a backfill waits, unless its workers have taken all messages.
const backlogBytes = 16 << 20

// target is a partition of the shared subscription.
type target struct {
	router.Partition
	pending []command.Message // of the current page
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
	window, err := w.window(ctx, t)
	if err != nil {
		return err
	}
	n, bytes := 1, uint64(t.pending[0].Size())+t.pending[0].Body.Size
	for ; n < min(len(t.pending), window.messages) && t.pending[n].Body.Size == 0; n++ {
		if bytes += uint64(t.pending[n].Size()); bytes > uint64(window.bytes) {
			break
		}
	}
	if err := w.send(ctx, t, 1, 0); err != nil {
		return err
	}
	return w.send(ctx, t, n-1, command.Admitted)
}

// window returns how much a target takes now, or why it takes nothing.
func (w *worker) window(ctx context.Context, t *target) (pageSize, error) {
	set := w.Limits.ShardSettings(w.Groups.View())
	maxMessages := max(1, cmp.Or(set.ShareMaxMessages, set.InboxMaxMessages, math.MaxUint64)/uint64(t.Count))
	maxBytes := max(1, cmp.Or(set.ShareMaxBytes, set.InboxMaxBytes, math.MaxUint64)/uint64(t.Count))
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	q, _, err := w.FindQueue(ctx, w.rec.Tenant, t.Key(w.rec.queue()))
	allowance, waiting := w.allowance(w.rec.Tenant, len(w.targets)), q.Queue-q.Assigned
	if q.Declared != nil {
		waiting -= min(waiting, q.Declared.Retrying)
	}
	// A script may wait for the backfill before it starts the workers.
	working := slices.ContainsFunc(q.Members, func(m view.ShareMember) bool { return m.Online })
	switch {
	case err != nil:
		return pageSize{}, err
	case 4*q.Queue >= maxMessages || 4*q.QueueBytes >= maxBytes:
		return pageSize{}, errQuarterFull
	case working && (waiting >= maxBacklog || waiting > 0 && q.QueueBytes >= backlogBytes):
		return pageSize{}, errBacklog
	case q.QueueBytes >= allowance:
		return pageSize{}, errHeadroom
	}
	return pageSize{int(min(maxMessages/8, pageMessages)), int(min(maxBytes/8, allowance-q.QueueBytes, backlogBytes))}, nil
}

// send proposes the first n pending messages, and removes those that were queued before the first failure.
func (w *worker) send(ctx context.Context, t *target, n int, flags command.PublishFlags) error {
	key := t.Key(w.rec.queue())
	p, err := w.openPipeline(ctx, w.rec.Tenant, key)
	if err != nil {
		return err
	}
	for _, m := range t.pending[:n] {
		if err := p.upload(ctx, &m); err != nil {
			return err
		}
		c := command.Publish{Tenant: w.rec.Tenant, Share: key, Flags: flags, Message: m.Append(nil)}
		p.propose(func(dst []byte) []byte { return command.AppendPublish(dst, &c) })
	}
	n, err = p.wait(ctx)
	clear(t.pending[:n])
	t.pending = t.pending[n:]
	return err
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
