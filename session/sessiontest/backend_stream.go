package sessiontest

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Stream is a stream of the default tenant. It takes no published messages: a test appends to its partitions. While
// it has readers, its fields may be used only within Change and Inspect.
type Stream struct {
	// ID tells the stream from others that had its name. It is 0 while the stream is deleted.
	ID     uint64
	Filter string
	// Partitions has the messages, whose Seq is their offset.
	Partitions [][]session.Delivery
	// Removed is how many messages of the first partition retention has removed.
	Removed   uint64
	Numbering router.StreamNumbering
	// Hanging is the number of partitions, from the first, that do not answer.
	Hanging int
	// Err fails OpenStream and ReadStream, and OpenErr only the former.
	Err, OpenErr error

	// Reads counts the calls of ReadStream that were answered, and Start is the argument of the last OpenStream.
	Reads int
	Start int64
	// Waiting has the context of each read that has found no stream.
	Waiting []context.Context

	mu    sync.Mutex
	wakes []func()
}

// AddStream creates an empty stream with the filter #.
func (cl *Cluster) AddStream(name string, partitions int) *Stream {
	st := &Stream{ID: 1, Filter: "#", Partitions: make([][]session.Delivery, partitions)}
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.streams[name] = st
	return st
}

// Change runs fn under the stream's lock, and wakes the readers.
func (st *Stream) Change(fn func()) {
	st.mu.Lock()
	fn()
	wakes := st.wakes
	st.wakes = nil
	st.mu.Unlock()
	for _, wake := range wakes {
		wake()
	}
}

// Inspect runs fn under the stream's lock, and wakes nobody.
func (st *Stream) Inspect(fn func()) {
	st.mu.Lock()
	defer st.mu.Unlock()
	fn()
}

// stream returns nil if there has never been a stream with the name.
func (cl *Cluster) stream(tenant, name string) *Stream {
	if tenant != "" {
		return nil
	}
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return cl.streams[name]
}

// OpenStream implements session.Streams. Every time counts as one before the oldest message.
func (n *Node) OpenStream(_ context.Context, tenant, name string, start int64) (session.StreamCursor, error) {
	st := n.cl.stream(tenant, name)
	if st == nil {
		return session.StreamCursor{}, session.ErrNoStream
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.Start = start; st.ID == 0 {
		return session.StreamCursor{}, session.ErrNoStream
	}
	at := session.StreamCursor{ID: st.ID, Filter: st.Filter}
	for _, skipped := range st.Partitions {
		if start != session.StreamLatest {
			skipped = nil
		}
		at.Positions = append(at.Positions, session.StreamPosition{Offset: uint64(len(skipped) + 1)})
		at.Numberings = append(at.Numberings, st.Numbering)
	}
	return at, cmp.Or(st.Err, st.OpenErr)
}

// ReadStream implements session.Streams.
func (n *Node) ReadStream(ctx context.Context, q session.StreamQuery, wake func()) (session.StreamPage, error) {
	st := n.cl.stream(q.Tenant, q.Name)
	check(st != nil, "a read of the stream %q, which was never opened", q.Name)
	page, hangs, err := st.read(ctx, &q, wake)
	if hangs {
		<-ctx.Done()
		return page, ctx.Err()
	}
	return page, err
}

func (st *Stream) read(ctx context.Context, q *session.StreamQuery, wake func()) (page session.StreamPage, hangs bool, err error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if q.Partition < st.Hanging {
		return page, true, nil
	}
	if st.Reads++; st.Err != nil {
		return page, false, st.Err
	}
	if q.ID != st.ID {
		st.wakes, st.Waiting = append(st.wakes, wake), append(st.Waiting, ctx)
		return page, false, session.ErrNoStream
	}
	if q.Partition == 0 && q.From.Offset <= st.Removed {
		page.Gap = st.Removed + 1 - q.From.Offset
	}
	rest := st.Partitions[q.Partition][q.From.Offset+page.Gap-1:]
	page.Messages, page.Numbering = slices.Clone(rest[:min(len(rest), q.MaxMsgs)]), st.Numbering
	page.Next.Offset = q.From.Offset + page.Gap + uint64(len(page.Messages))
	if page.More = len(rest) > q.MaxMsgs; !page.More {
		st.wakes = append(st.wakes, wake)
	}
	return page, false, nil
}

// SetCursor implements session.Streams.
func (n *Node) SetCursor(ref command.SessionRef, filter, cursor string, done func(error)) {
	commit := func() { done(n.cl.storeCursor(ref, filter, cursor)) }
	if takes := n.cl.currentFaults().CursorTakes; takes > 0 {
		time.AfterFunc(takes, commit)
	} else {
		commit()
	}
}

func (cl *Cluster) storeCursor(ref command.SessionRef, filter, cursor string) error {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	s := cl.current(ref)
	switch {
	case cl.faults.LoseCursors:
		return session.ErrUnavailable
	case s == nil:
		return session.ErrStale
	}
	if sub, ok := s.subs[filter]; ok {
		sub.Cursor = cursor
		s.subs[filter] = sub
		cl.cursors++
	}
	return nil
}

// CursorsStored returns how many calls of SetCursor have taken effect.
func (cl *Cluster) CursorsStored() int {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return cl.cursors
}
