package backfill

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/stream"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// commandBytes bounds the messages of one command.Feed, unless it has only one.
	commandBytes = 128 << 10
	// warnInterval is the least time between two warnings of a source.
	warnInterval = time.Minute
)

// source transfers messages from one partition of a stream to one partition of a consumer group.
type source struct {
	*feeder
	index  int
	ref    state.StreamRef
	unread atomic.Bool // the stream may have messages after scanned
	busy   atomic.Bool // a transfer is running, and owns the fields below

	// No message between the committed position saved and scanned is for this queue.
	saved, scanned state.StreamPosition
	savedAt        time.Time
	sparsity       int // how many messages the last transfer read for each one that it took
	pause          time.Duration
	warnedAt       time.Time
	stopPoll       context.CancelFunc
}

func newSource(f *feeder, v *state.FeedView, index int) *source {
	config := command.StreamConfig{ID: v.StreamID, Partitions: uint16(len(v.Sources))}
	src := &source{feeder: f, index: index, ref: stream.Ref(f.Tenant, v.Stream, &config, index), sparsity: 1, stopPoll: func() {}}
	src.unread.Store(true)
	return src
}

// mustSave reports whether it is time to commit a position that has only passed the messages of other topics.
func (src *source) mustSave(now time.Time) bool {
	return src.scanned != src.saved && now.Sub(src.savedAt) >= checkpointInterval
}

// run makes one transfer. Any failure is safe to repeat, because the next transfer starts at the committed position.
func (src *source) run(ctx context.Context, d *state.FeedDemand, want pageSize) {
	defer src.wake()
	defer src.busy.Store(false)
	n := int(src.feeders.transfers.Add(1))
	want.bytes = min(want.bytes, max(fullPages*pageBytes/n, smallPage))
	err := src.transfer(ctx, d, want)
	if src.feeders.transfers.Add(-1); err == nil {
		src.pause = 0
		return
	}
	src.unread.Store(true)
	if src.pause = min(max(2*src.pause, minPause), maxPause); src.pause == maxPause && ctx.Err() == nil {
		src.warn("a consumer group cannot be fed from its stream", zap.Error(err))
	}
	if errors.Is(err, state.ErrNoStream) && src.pause == maxPause {
		src.pause = requestTimeout
	}
	_ = local.Sleep(ctx, src.pause) // The feeder checks ctx.
}

func (src *source) warn(text string, detail zap.Field) {
	if time.Since(src.warnedAt) >= warnInterval {
		src.warnedAt = time.Now()
		share, _ := router.CutPartition(src.Key)
		src.Groups.Log.Warn(text, zap.String("share", share), zap.String("tenant", command.TenantName(src.Tenant)),
			zap.Int("stream_partition", src.index), detail)
	}
}

func (src *source) transfer(ctx context.Context, d *state.FeedDemand, want pageSize) error {
	if at := d.Sources[src.index].Next; at != src.saved {
		src.saved, src.scanned = at, at
	}
	if d.Dropping {
		return src.write(ctx, d, &state.StreamPage{Next: src.saved})
	}
	page, err := src.read(ctx, want)
	if err != nil {
		return err
	}
	if src.keepOwn(d, &page, want.messages); page.More {
		src.unread.Store(true)
	}
	if len(page.Messages) == 0 && page.Gap == 0 {
		if src.scanned = page.Next; !src.mustSave(time.Now()) {
			return nil
		}
	}
	return src.write(ctx, d, &page)
}

// read returns the next page. If that is the last one, the next message will wake the feeder.
func (src *source) read(ctx context.Context, want pageSize) (state.StreamPage, error) {
	src.stopPoll()
	ctx, src.stopPoll = context.WithCancel(ctx)
	src.unread.Store(false)
	return src.Streams.Poll(ctx, src.ref, src.scanned, min(want.messages*src.sparsity, maxBacklog), want.bytes, func() {
		src.unread.Store(true)
		src.wake()
	})
}

// keepOwn reduces a page to at most so many messages, all of which are for this queue. The page's Gap then counts
// only the positions before its new end.
func (src *source) keepOwn(d *state.FeedDemand, page *state.StreamPage, most int) {
	all, own := page.Messages, page.Messages[:0]
	for i := range all {
		if len(own) == most {
			page.Gap -= page.Next.Offset - all[i].Seq - uint64(len(all)-i)
			page.Next.Offset, page.More, all = all[i].Seq, true, all[:i]
			break
		}
		if topic := all[i].Msg.Topic; d.Partition.Takes(topic) && router.Matches(d.Filter, topic) {
			own = append(own, all[i])
		}
	}
	page.Messages, src.sparsity = own, max(len(all)/max(len(own), 1), 1)
}

// write commits a page as a chain of commands, each of which starts where the previous one ends.
func (src *source) write(ctx context.Context, d *state.FeedDemand, page *state.StreamPage) error {
	p, err := src.openPipeline(ctx, src.Tenant, src.Key)
	if err != nil {
		return err
	}
	c := command.Feed{Epoch: d.Epoch, Source: uint32(src.index), From: command.FeedPosition(src.saved), Missed: page.Gap, Now: src.Groups.Now()}
	var encoded []byte
	proposeUpTo := func(offset uint64) {
		c.To = command.FeedPosition{Timeline: page.Next.Timeline, Offset: offset}
		p.propose(func(dst []byte) []byte {
			return command.AppendQueue(dst, &command.Queue{Tenant: src.Tenant, Key: src.Key, Op: command.QueueFeed, Feed: &c})
		})
		c.From, c.Missed, c.Messages, encoded = c.To, 0, c.Messages[:0], encoded[:0]
	}
	for i := range page.Messages {
		m, offset := queueCopy(page.Messages[i].Msg, d.Expires), page.Messages[i].Seq
		m.Place = command.PlaceAt(src.index, page.Numbering.Position(offset))
		if i > 0 && (m.Body.Size > 0 || len(encoded)+m.Size() > commandBytes) {
			proposeUpTo(offset)
		}
		if err := p.upload(ctx, &m); err != nil {
			return err
		}
		start := len(encoded)
		encoded = m.Append(encoded)
		c.Messages = append(c.Messages, encoded[start:])
	}
	proposeUpTo(page.Next.Offset)
	if _, err := p.wait(ctx); err != nil {
		return err
	}
	if src.saved, src.scanned, src.savedAt = page.Next, page.Next, time.Now(); page.Gap > 0 {
		src.warn("retention removed messages before a consumer group had read them", zap.Uint64("missed", page.Gap))
	}
	return nil
}
