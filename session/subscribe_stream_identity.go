package session

import (
	"context"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// withoutOffset returns what identifies the reader of a stream. It returns other and malformed filters unchanged.
func withoutOffset(filter string) string {
	if !router.IsStream(filter) {
		return filter
	}
	f, err := router.SplitStream(filter)
	if err != nil || f.Offset == "" {
		return filter
	}
	key := router.StreamKey(f.Name)
	return key + filter[len(key)+len("@")+len(f.Offset):]
}

// readerFilter returns the filter under which the session has the same reader, or will have it after the pending
// subscriptions. That filter may have another offset. Without such a reader, it returns filter.
func (sc *scheduler) readerFilter(filter string, pending []string) string {
	if !router.IsStream(filter) {
		return filter
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	key := withoutOffset(filter)
	for i := 0; sc.streams != nil && i < len(sc.streams.readers); i++ {
		if other := sc.streams.readers[i].sub.Filter; withoutOffset(other) == key {
			return other
		}
	}
	for _, other := range pending {
		if withoutOffset(other) == key {
			return other
		}
	}
	return filter
}

// mergeReaders leaves one of the subscriptions that differ only in their offsets, which earlier versions have
// stored. It is one with the highest QoS, and gets the earliest position in each partition. The others end after
// that is stored, so the next connection can finish the merge.
func (c *Conn) mergeReaders(ctx context.Context, at *Attached) error {
	type identity struct {
		filter     string
		stream     uint64
		partitions int
	}
	kept := map[identity]*command.Subscription{}
	var ended []string
	for i := range at.Subs {
		sub := &at.Subs[i]
		if sub.Cursor == "" || lacksCursor(sub) {
			continue
		}
		id, places := decodeCursor(sub.Cursor)
		key := identity{withoutOffset(sub.Filter), id, len(places)}
		other := kept[key]
		if other != nil && other.QoS > sub.QoS {
			sub, other = other, sub
		}
		if kept[key] = sub; other == nil {
			continue
		}
		sub.Cursor, ended = earlierCursor(sub.Cursor, other.Cursor), append(ended, other.Filter)
		if err := c.storeCursor(ctx, sub); err != nil {
			return err
		}
	}
	if len(ended) == 0 {
		return nil
	}
	if _, err := c.srv.be.Sessions.Unsubscribe(ctx, c.params.ref, ended); err != nil {
		return err
	}
	for _, filter := range ended {
		c.report.logRefusedFilter(filter, "it was merged with a subscription that differs only in its offset")
	}
	at.Subs = slices.DeleteFunc(at.Subs, func(sub command.Subscription) bool { return slices.Contains(ended, sub.Filter) })
	return nil
}

// earlierCursor returns a cursor that skips nothing that a or b would deliver or announce.
func earlierCursor(a, b string) string {
	id, places := decodeCursor(a)
	_, others := decodeCursor(b)
	for i, other := range others {
		if other.before(places[i]) {
			places[i].StreamPosition = other.StreamPosition
		}
		places[i].gap = max(places[i].gap, other.gap)
	}
	return encodeCursor(id, max(reservedIDs(a), reservedIDs(b)), places)
}

func (c *Conn) storeCursor(ctx context.Context, sub *command.Subscription) error {
	done := make(chan error, 1)
	c.srv.be.Streams.SetCursor(c.params.ref, sub.Filter, sub.Cursor, func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
