package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// MaxStreamReaders limits the stream subscriptions of a session. Each reads all of its stream, and has a
	// cursor in the session's record.
	MaxStreamReaders = 16
	// maxOffsetAhead allows for a client's clock. A later offset is a mistake, such as a time in nanoseconds.
	maxOffsetAhead = time.Hour
	// minOffset is in 1973. A smaller offset other than 0 is a position, or a time in seconds or milliseconds, and
	// would replay the whole stream by mistake.
	minOffset = 1e14
	// olderOffsetProperty is another name that EMQX accepts if terms.StreamOffset is absent.
	olderOffsetProperty = "$stream.start-from"
)

// openStream completes a subscription to a stream, whose filter the client has spelled as sent. A new one gets its
// cursor and is added to opened, which holds those that are not granted yet. The caller has taken the filters. If the
// cluster is unavailable, openStream also closes the connection, so that the client tries again.
func (c *Conn) openStream(sub *command.Subscription, sent string, props []mqtt.UserProperty, opened *[]string) *RefusedError {
	sub.QoS, sub.RetainHandling = min(sub.QoS, 1), 2
	f, _ := router.SplitStream(sent)
	start, exact, err := streamStart(f.Offset, props, c.srv.cfg.Clock())
	readers, idsUntil, saving := c.scheduler.streamState()
	switch {
	case c.params.meta.device != nil:
		return &RefusedError{Code: mqtt.TopicFilterInvalid, Msg: "MQTT-SN clients cannot read streams"}
	case err != nil:
		return &RefusedError{Code: mqtt.ImplementationSpecificError, Msg: err.Error()}
	case c.filters.Has(sub.Filter):
		return nil // it keeps its cursor
	case readers+len(*opened) >= MaxStreamReaders:
		return &RefusedError{Code: mqtt.QuotaExceeded, Msg: fmt.Sprintf("a session can have %d stream subscriptions", MaxStreamReaders)}
	}
	ctx, cancel := context.WithTimeout(c.life.ctx, c.srv.cfg.SubscribeTimeout)
	defer cancel()
	at, err := c.srv.be.Streams.OpenStream(ctx, c.params.ident.Tenant, f.Name, start)
	if err == nil && saving != nil { // the cursor of an earlier subscription to this filter must not replace the new one
		select {
		case <-saving:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	switch {
	case errors.Is(err, ErrNoStream):
		return &RefusedError{Code: mqtt.TopicFilterInvalid, Msg: "there is no stream " + f.Name}
	case err != nil:
		const why = "the stream is unavailable"
		c.life.close(causeOfError(err, why))
		return &RefusedError{Code: mqtt.UnspecifiedError, Msg: why}
	case f.Filter != "" && !router.Overlap(f.Filter, at.Filter):
		return &RefusedError{Code: mqtt.TopicFilterInvalid, Msg: "the filter matches none of the stream's topics, which are " + at.Filter}
	}
	places, err := startPlaces(&at, exact)
	if err != nil {
		return &RefusedError{Code: mqtt.ImplementationSpecificError, Msg: err.Error()}
	}
	for _, p := range places {
		if p.gap > 0 {
			c.report.streamGap(sub.Filter, 1) // the gap is only an upper bound, which would swamp the counter
		}
	}
	sub.Cursor, *opened = encodeCursor(at.ID, idsUntil, places), append(*opened, sub.Filter)
	return nil
}

// startPlaces returns where a new reader starts. With exact positions, at is the end of the stream.
func startPlaces(at *StreamCursor, exact router.StreamPositions) ([]streamPlace, error) {
	places, ends := make([]streamPlace, len(at.Positions)), make([]uint64, len(at.Positions))
	for i, p := range at.Positions {
		if places[i].StreamPosition, ends[i] = p, p.Offset; at.Truncated != nil && at.Truncated[i] {
			places[i].gap = p.Offset - 1 // any of the removed messages may be after the start time
		}
	}
	if exact == nil {
		return places, nil
	}
	starts, err := exact.ResolveNumbered(ends, at.Numberings)
	for i, offset := range starts {
		places[i].Offset = offset
	}
	return places, err
}

// judgeStream is openStream for a filter of a SUBSCRIBE.
func (c *Conn) judgeStream(r *request, sub *command.Subscription, sent string, opened *[]string) (code mqtt.ReasonCode, reason string) {
	refused := c.openStream(sub, sent, r.UserProps, opened)
	if refused == nil {
		if sub.Cursor == "" {
			r.remark = "the session already has this reader, which keeps its position: unsubscribe first to apply an offset"
		}
		return mqtt.Success, ""
	}
	c.noteRefusal(r, sub.Filter, refused.Msg)
	if c.params.version == mqtt.V31 { // its SUBACK could only report success
		c.inbound.end(cause{kind: closeRefused, msg: refused.Msg})
	}
	return refused.Code, refused.Msg
}

// streamStart returns the start for Streams.OpenStream, and the exact positions if there are any. An offset in the
// filter overrides the user property, which applies to all filters of a packet.
func streamStart(inFilter string, props []mqtt.UserProperty, now time.Time) (int64, router.StreamPositions, error) {
	offset := router.OffsetLatest
	for _, key := range []string{olderOffsetProperty, terms.StreamOffset} {
		for _, p := range props {
			if p.Key == key {
				offset = p.Value
			}
		}
	}
	if err := router.CheckStreamOffset(offset); err != nil {
		return 0, nil, err
	}
	switch offset = cmp.Or(inFilter, offset); offset {
	case router.OffsetEarliest:
		return StreamEarliest, nil, nil
	case router.OffsetLatest:
		return StreamLatest, nil, nil
	}
	if exact, err := router.ParseStreamPositions(offset); exact != nil || err != nil {
		return StreamLatest, exact, err
	}
	micros, err := strconv.ParseInt(offset, 10, 64)
	if micros > now.Add(maxOffsetAhead).UnixMicro() {
		return 0, nil, errors.New("the stream offset is in the future: its unit is Unix microseconds")
	}
	if micros > 0 && micros < minOffset {
		return 0, nil, errors.New("the stream offset is too small: use earliest, a time in Unix microseconds, or PARTITION:POSITION")
	}
	return micros / 1000, nil, err
}

// streamDeleted ends the connection of a reader, because only a DISCONNECT can tell the client. It first ends the
// subscription, unless that waits for the next stream of its name.
func (c *Conn) streamDeleted(r *streamReader, waits bool) {
	if _, err := c.srv.borrow(r.ctx, c.params.ref); err != nil {
		return // the subscription or the connection has ended
	}
	defer c.releaseFilters()
	why := "the stream " + r.Name + " was deleted, and the subscription waits until it is restored or created again"
	if !waits {
		if !c.unsubscribe([]string{r.sub.Filter}, []int{0}, make([]mqtt.ReasonCode, 1)) {
			return
		}
		why = "the stream " + r.Name + " was deleted, and the subscription has ended"
	}
	c.report.logRefusedFilter(r.sub.Filter, why)
	c.inbound.end(cause{kind: closeAdmin, code: mqtt.TopicFilterInvalid, msg: why})
}

// lacksCursor reports whether an earlier version has stored $stream/... as a plain filter.
func lacksCursor(sub *command.Subscription) bool {
	if !router.IsStream(sub.Filter) {
		return false
	}
	_, places := decodeCursor(sub.Cursor)
	return places == nil
}
