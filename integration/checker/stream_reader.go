package checker

import (
	"fmt"
	"maps"
)

// cursor follows one reader through one partition (I44).
type cursor struct {
	*streamIndex
	log       *streamLog
	start     *Event // ReaderStarted
	partition int

	first, last *Event            // deliveries
	acked       map[uint64]*Event // the latest acknowledged delivery of each position
	announced   map[uint64]bool   // the positions in gaps
	left        map[int32]*Event  // ReaderLeft by connection
	// startRemoved says that a gap may have had the first message of the reader's offset.
	startRemoved bool
}

func (s *streamIndex) checkReader(start *Event) {
	log, partitions := s.streams[start.Stream.Name], map[int]partitionLog{}
	for _, era := range log.eras {
		maps.Copy(partitions, era)
	}
	for partition := range partitions {
		c := &cursor{
			streamIndex: s, log: log, start: start, partition: partition,
			acked: map[uint64]*Event{}, announced: map[uint64]bool{}, left: map[int32]*Event{},
		}
		for _, e := range s.byClient[start.Client] {
			switch {
			case e.Kind == ReaderLeft:
				c.left[e.Conn] = e
			case e.Kind == ReaderDrained:
				c.advance(e, uint64(len(c.entries(e))))
			case e.Kind == GapTold && e.Stream.Partition == partition:
				c.announce(e, e.Stream.Position+1)
			case e.Kind == Replayed && e.Stream.Partition == partition:
				c.deliver(e)
			}
		}
	}
}

// entries returns the partition in the era of an event.
func (c *cursor) entries(e *Event) partitionLog { return c.log.eras[c.era(e.T)][c.partition] }

func (c *cursor) deliver(e *Event) {
	at := e.Stream.Position
	c.announce(e, at)
	switch old := c.acked[at]; {
	case !matches(c.start.Topic, e.Topic):
		c.r.add("I44", "a reader got a message that does not match its filter", c.start, e)
	case c.last != nil && c.last.Conn == e.Conn && at-uint64(e.Count) <= c.last.Stream.Position:
		c.r.add("I44", "a reader went back within one connection", c.last, e)
	case old != nil && c.left[old.Conn] != nil && c.stillCommitted(old, e):
		c.r.add("I44", "a reader got a message again that it had acknowledged before a DISCONNECT", old, c.left[old.Conn], e)
	case c.first == nil && c.beforeStart(e):
		c.r.add("I44", "a reader got a message from before its offset", c.start, c.messages[e.message()].Event, e)
	}
	c.advance(e, at)
	if c.first == nil && at > 1 && c.start.Stream.From != Earliest {
		c.r.Streams.Seeks++
	}
	if c.last != nil && c.last.Node != e.Node {
		c.r.Streams.Resumed++
	}
	if c.last = e; c.first == nil {
		c.first = e
	}
	if e.End != 0 {
		c.acked[at] = e
	}
}

// stillCommitted reports whether the DISCONNECT after an acknowledged delivery must be in effect for another.
func (c *cursor) stillCommitted(old, again *Event) bool {
	left := c.left[old.Conn]
	switch {
	case c.era(old.T) != c.era(again.T) && c.undone(old.T, left.T):
		c.r.exempt(restored)
	case c.impaired(old.Node, left.T-transit, c.deadline(left.T, 0)): // as for I8
		c.r.exempt(lostDisconnect)
	default:
		return true
	}
	return false
}

// announce checks that retention explains the gap before a position.
func (c *cursor) announce(e *Event, before uint64) {
	if e.Count == 0 {
		return
	}
	if before <= uint64(e.Count) || before > maxPosition {
		c.r.add("I44", "a gap has no valid position", e)
		return
	}
	c.r.Streams.Gaps++
	for at := before - uint64(e.Count); at < before; at++ {
		c.announced[at] = true
		var entry *Event
		if entries := c.entries(e); at < uint64(len(entries)) {
			entry = entries[at]
		}
		c.startRemoved = c.startRemoved || entry == nil || c.afterStart(at, entry)
		if !c.removable(entry, e.T) {
			c.r.add("I42", "a message was removed before the end of its retention", c.log.Event, entry, e)
		}
	}
}

// removable reports whether retention may have removed an entry, which is nil if nobody has read it.
func (c *cursor) removable(entry *Event, at int64) bool {
	if entry == nil {
		return c.log.Keep != 0
	}
	return c.expired(c.log, c.messages[entry.message()], at)
}

// advance checks that the reader needs none of the positions that an event passes over. A new connection passes
// over all earlier positions, so it must repeat those that were not acknowledged.
func (c *cursor) advance(e *Event, to uint64) {
	from := uint64(1)
	if c.last != nil && c.last.Conn == e.Conn {
		from = c.last.Stream.Position + 1
	}
	for at := from; at < to; at++ {
		entry, acked := c.entries(e)[at], c.acked[at]
		started := c.first != nil && at >= c.first.Stream.Position
		switch {
		case c.announced[at], acked != nil && (entry == nil || sameEntry(acked, entry)):
		case entry == nil && c.start.Topic != "#", entry != nil && !matches(c.start.Topic, entry.Topic):
		case !started && !c.afterStart(at, entry):
		default:
			text := fmt.Sprintf("%s has missed position %d of partition %d", e.Client, at, c.partition)
			c.r.add("I44", text, c.start, entry, c.last, e)
			return
		}
	}
}

// afterStart reports whether the reader's offset certainly includes an entry, which may be nil.
func (c *cursor) afterStart(at uint64, entry *Event) bool {
	from := c.start.Stream.From
	switch {
	case from == Exact:
		return c.partition != c.start.Stream.Partition || at >= c.start.Stream.Position
	case from == Earliest: // the oldest message that was stored at the time of the SUBSCRIBE
		return !c.removable(entry, c.start.End)
	case entry == nil:
		return false
	case from == Latest:
		return c.start.End != 0 && c.messages[entry.message()].T > c.start.End
	}
	return entry.Stream.Time >= from
}

// beforeStart reports whether the reader's offset certainly excludes its first delivery. Publish times are not
// sorted, so a filter or a gap can hide the message that a search has found.
func (c *cursor) beforeStart(e *Event) bool {
	from := c.start.Stream.From
	if from == Exact {
		return !c.afterStart(e.Stream.Position, e)
	}
	return c.messages[e.message()].storedBefore(c.start.T) &&
		(from == Latest || c.start.Topic == "#" && !c.startRemoved && e.Stream.Time < from)
}
