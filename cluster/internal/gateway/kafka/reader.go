package kafka

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// A read that takes longer than its patience makes its partition unavailable, so that the others go on. The
	// patience then doubles, so that a partition that is merely slow is still read.
	minPatience, maxPatience = time.Second, 16 * time.Second
	// boundsAge is how old the high watermark may be while a consumer is behind.
	boundsAge = time.Second
	// pageMessages limits one read.
	pageMessages = 4096
)

var (
	errBeyondEnd  = errors.New("the position is beyond the end of the partition")
	errRenumbered = errors.New("the partition was restored during the read")
)

// bounds is what is known of a partition. first and end are offsets of the stream, which have no holes. Kafka's
// offsets are the stream's positions.
type bounds struct {
	timeline   uint32
	first, end uint64
	numbering  router.StreamNumbering
}

func boundsOf(v *state.StreamView) bounds {
	return bounds{v.End.Timeline, v.First.Offset, v.End.Offset, v.Numbering}
}

// before returns the lowest position that leads to an offset, which precedes a jump. A client sees that it has read
// everything only by reaching latest, and Sarama discards a committed offset that is below earliest.
func (b *bounds) before(offset uint64) uint64 {
	if offset <= 1 {
		return 1
	}
	return b.numbering.Position(offset-1) + 1
}

func (b *bounds) earliest() uint64 { return b.before(b.first) }
func (b *bounds) latest() uint64   { return b.before(b.end) }

type partitionKey struct {
	topic     string
	partition int32
}

// reader follows one partition for a connection. Only its atomic fields are used between fetches.
type reader struct {
	streams Streams
	ref     state.StreamRef
	signal  chan<- struct{}

	bounds
	describedAt time.Time     // zero if bounds must not be used
	patience    time.Duration // of the next read
	stop        func()        // ends the last read and its wait for a change; may be nil
	// caughtUp is the position at which the last read found no message, or 0. That holds until changed is set.
	caughtUp uint64
	served   uint64 // conn.sequence of the last page that was sent
	needs    int    // the size of a message for which there was no memory, or 0
	missed   uint64 // the last position that was reported as removed

	changed, down, probing atomic.Bool
}

// due reports whether a read at a position may find something.
func (r *reader) due(position uint64) bool {
	return !r.down.Load() && (position != r.caughtUp || r.changed.Load())
}

func (r *reader) wake() {
	r.changed.Store(true)
	select {
	case r.signal <- struct{}{}:
	default: // the connection has yet to see an earlier signal
	}
}

func (r *reader) close() {
	if r.stop != nil {
		r.stop()
	}
}

// read returns the messages from a position on. After a page without More, wake follows the next change. ctx must last
// as long as the connection.
func (r *reader) read(ctx context.Context, position uint64, maxBytes int) (page state.StreamPage, err error) {
	r.close()
	r.caughtUp = 0
	r.changed.Store(false)
	ctx, r.stop = context.WithCancel(ctx)
	timer := time.AfterFunc(r.patience, r.stop)
	if page, err = r.readPage(ctx, position, maxBytes); errors.Is(err, errRenumbered) {
		page, err = r.readPage(ctx, position, maxBytes)
	}
	if timer.Stop() {
		r.patience = max(minPatience, r.patience/2)
	} else {
		r.patience = min(maxPatience, r.patience*2)
		r.changed.Store(true) // no wake will come
	}
	r.down.Store(err != nil && !errors.Is(err, errBeyondEnd) && !errors.Is(err, state.ErrNoStream))
	return page, err
}

func (r *reader) readPage(ctx context.Context, position uint64, maxBytes int) (state.StreamPage, error) {
	// A consumer that is told that its offset is out of range may skip to the end, so only the leader can say so.
	if r.describedAt.IsZero() || r.numbering.Offset(position) > r.end {
		if err := r.describe(ctx); err != nil {
			return state.StreamPage{}, err
		}
	}
	from := state.StreamPosition{Timeline: r.timeline, Offset: r.numbering.Offset(position)}
	if from.Offset > r.end {
		return state.StreamPage{}, errBeyondEnd
	}
	page, err := r.streams.Poll(ctx, r.ref, from, pageMessages, maxBytes, r.wake)
	if err != nil {
		return page, err
	}
	found := len(page.Messages) > 0 || page.Gap > 0
	if page.Next.Timeline != from.Timeline || found && page.Numbering.Offset(position) != from.Offset {
		r.describedAt = time.Time{}
		return state.StreamPage{}, errRenumbered
	}
	if page.Next.Offset > r.end {
		r.end, r.numbering = page.Next.Offset, page.Numbering
	}
	if page.Gap > 0 || page.More && (page.Next.Offset == r.end || time.Since(r.describedAt) > boundsAge) {
		err = r.describe(ctx)
	}
	return page, err
}

func (r *reader) describe(ctx context.Context) error {
	v, err := r.streams.Partition(ctx, r.ref)
	if err == nil && v.Config.Restoring { // it may have the ID of its original, and its end is not final
		err = state.ErrNoStream
	}
	if err == nil {
		r.bounds, r.describedAt = boundsOf(&v), time.Now()
	}
	return err
}

// probe waits in the background until an unavailable partition responds.
func (r *reader) probe(ctx context.Context) {
	if !r.down.Load() || r.probing.Swap(true) {
		return
	}
	go func() {
		defer r.probing.Store(false)
		if _, err := r.streams.Partition(ctx, r.ref); err == nil || errors.Is(err, state.ErrNoStream) {
			r.down.Store(false)
			r.wake()
		}
	}()
}
