package gateway

import (
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/stream"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Streams returns this node's reader of streams.
func (gw *Gateway) Streams() *stream.Reader { return gw.streams }

// OpenStream implements session.Streams.
func (gw *Gateway) OpenStream(ctx context.Context, tenant, name string, start int64) (session.StreamCursor, error) {
	home, err := gw.streams.Home(ctx, tenant, name)
	if err == nil && home.Config.Restoring { // a reader of new messages would get the restored ones
		err = state.ErrNoStream
	}
	if err != nil {
		return session.StreamCursor{}, streamError(err)
	}
	c := session.StreamCursor{ID: home.ID, Filter: home.Config.Filter, Truncated: make([]bool, home.Config.Partitions)}
	c.Numberings = make([]router.StreamNumbering, home.Config.Partitions)
	c.Positions, err = stream.Gather(int(home.Config.Partitions), func(i int) (session.StreamPosition, error) {
		at, err := gw.openPartition(ctx, stream.Ref(tenant, name, &home.Config, i), start, &c, i)
		return session.StreamPosition(at), err
	})
	return c, streamError(err)
}

// openPartition is OpenStream for partition i, and fills in its other fields of c. The time 0 is another name for the
// oldest message.
func (gw *Gateway) openPartition(ctx context.Context, ref state.StreamRef, start int64, c *session.StreamCursor, i int) (at state.StreamPosition, err error) {
	if start > 0 {
		if at, err = gw.streams.Seek(ctx, ref, start); err != nil {
			return at, err
		}
	}
	v, err := gw.streams.Partition(ctx, ref) // after the search, during which retention goes on
	switch c.Numberings[i] = v.Numbering; {
	case start == session.StreamLatest:
		at = v.End
	case start <= 0:
		at = v.First
	case v.Truncated(start, at, gw.Now()):
		at, c.Truncated[i] = v.First, true
	}
	return at, err
}

// ReadStream implements session.Streams.
func (gw *Gateway) ReadStream(ctx context.Context, q session.StreamQuery, wake func()) (session.StreamPage, error) {
	ref := stream.Ref(q.Tenant, q.Name, &command.StreamConfig{ID: q.ID, Partitions: uint16(q.Partitions)}, q.Partition)
	p, err := gw.streams.Poll(ctx, ref, state.StreamPosition(q.From), q.MaxMsgs, q.MaxBytes, wake)
	if err != nil {
		return session.StreamPage{}, streamError(err)
	}
	page := session.StreamPage{
		Messages: make([]session.Delivery, len(p.Messages)), Gap: p.Gap, Next: session.StreamPosition(p.Next), More: p.More,
		Numbering: p.Numbering,
	}
	for i := range p.Messages {
		d := &p.Messages[i]
		// Retention does not wait for readers, so it could remove a large payload in the middle of its packet.
		if err := gw.payloads.Keep(&d.Msg); err != nil {
			return session.StreamPage{}, streamError(err)
		}
		page.Messages[i] = session.Delivery{Seq: d.Seq, Msg: d.Msg, QoS: d.QoS}
	}
	return page, nil
}

// streamError translates an error for package session.
func streamError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, state.ErrNoStream):
		return session.ErrNoStream
	}
	return fmt.Errorf("%w: %w", session.ErrUnavailable, err)
}
