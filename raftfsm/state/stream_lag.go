package state

import (
	"cmp"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// One call of MeasureStream reads at most skipMessages or skipBytes, in pages of skipPage, to skip the messages that
// the filters of its readers exclude.
const skipMessages, skipBytes, skipPage = 1024, 4 << 20, 64

// StoredCursor is a persistent session's subscription to a stream.
type StoredCursor struct {
	command.SessionKey
	Filter, Cursor string
	Connected      bool
	Username       string
}

// StoredCursors returns the stream subscriptions of persistent sessions, in no order. It visits no other session.
func (s *Shard) StoredCursors() (list []StoredCursor) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, t := range s.tenants {
		for u, cursor := range t.cursors {
			if ss := u.sess; ss.durable && s.answersFor(ss.key) {
				list = append(list, StoredCursor{ss.key, u.filter, cursor, ss.owner != nil, ss.username})
			}
		}
	}
	return list
}

// CursorsOf is StoredCursors for one session.
func (s *Shard) CursorsOf(key command.SessionKey) (list []StoredCursor) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if ss := s.find(key); ss != nil && ss.durable {
		for _, u := range ss.subs {
			if cursor := u.cursor(); cursor != "" {
				list = append(list, StoredCursor{ss.key, u.filter, cursor, ss.owner != nil, ss.username})
			}
		}
	}
	return list
}

// AnyTimeline marks the cursor of a Kafka consumer group. Its offset is a position, which is valid in every timeline.
const AnyTimeline = 1<<32 - 1

// StreamProbe is the next position of a reader in a partition, with its topic filter if it has one.
type StreamProbe struct {
	From   StreamPosition
	Filter string
}

// StreamLag says how far a reader is behind in a partition.
type StreamLag struct {
	// Unread counts the messages from the oldest unread one to the end, and Missed those that retention has removed.
	Unread, Missed uint64
	// OldestAt is the publish time of the oldest unread message in unix ms, or 0.
	OldestAt int64
	// RetentionUsed is the part of the maximum age or size that the unread messages take, from 0 to 1.
	RetentionUsed float64
	// Unknown says that the partition does not have the timeline of the position.
	Unknown bool
}

// MeasureStream returns the lag of each probe. now is the group's clock. Errors are those of ReadStream.
func (s *Shard) MeasureStream(ref StreamRef, probes []StreamProbe, now int64) ([]StreamLag, error) {
	s.mu.RLock()
	st, err := s.servedStream(&ref)
	if err != nil {
		s.mu.RUnlock()
		return nil, err
	}
	scan := lagScan{s: s, view: st.view(), now: max(now, s.clock), heads: map[uint64]*lagHead{}}
	offsets, order := make([]uint64, len(probes)), make([]int, len(probes))
	for i, p := range probes {
		order[i], offsets[i] = i, st.forks.Offset(StreamPosition{p.From.Timeline, cmp.Or(p.From.Offset, scan.view.First.Offset)})
		if p.From.Timeline == AnyTimeline && p.From.Offset != 0 {
			offsets[i] = scan.view.Numbering.Offset(p.From.Offset)
		}
	}
	s.mu.RUnlock()

	// The readers that are furthest behind get the budget for skipping first.
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(offsets[a], offsets[b]) })
	lags := make([]StreamLag, len(probes))
	for _, i := range order {
		if t := probes[i].From.Timeline; t > scan.view.End.Timeline && t != AnyTimeline {
			lags[i].Unknown = true
		} else if lags[i], err = scan.measure(offsets[i], probes[i].Filter); err != nil {
			return nil, err
		}
	}
	return lags, nil
}

// lagScan is one call of MeasureStream. Its probes share what it has read.
type lagScan struct {
	s               *Shard
	view            StreamView
	now             int64
	heads           map[uint64]*lagHead // by the offset at which they were found
	messages, bytes int                 // read for skipping
}

// lagHead is a message without its payload.
type lagHead struct {
	entryInfo
	topic []byte
	next  *lagHead // in the same page, or nil
}

// skipTo returns the first head from h on whose topic has a prefix, or the last one of the page. This is the inner loop
// when thousands of readers each have a filter of their own.
func (h *lagHead) skipTo(prefix string) *lagHead {
	for h.next != nil && (len(h.topic) < len(prefix) || string(h.topic[:len(prefix)]) != prefix) {
		h = h.next
	}
	return h
}

func (sc *lagScan) measure(offset uint64, filter string) (lag StreamLag, _ error) {
	v := &sc.view
	if filter == "#" || filter == v.Config.Filter {
		filter = ""
	}
	if offset < v.First.Offset {
		lag.Missed, offset = v.First.Offset-offset, v.First.Offset
		if filter == "" { // the topics of removed messages are unknown
			lag.RetentionUsed = 1
		}
	}
	head, err := sc.oldestUnread(offset, filter)
	if err != nil || head.seq >= v.End.Offset {
		return lag, err
	}
	used, err := sc.retentionUsed(&head.entryInfo)
	lag.Unread, lag.OldestAt, lag.RetentionUsed = v.End.Offset-head.seq, timesOf(head.ids).latest, max(lag.RetentionUsed, used)
	return lag, err
}

// oldestUnread returns the first message from an offset on that matches the filter, or at which the budget runs out.
// If there is none, seq is the end of the partition or later.
func (sc *lagScan) oldestUnread(offset uint64, filter string) (lagHead, error) {
	prefix := router.LiteralPrefix(filter)
	for skipping := false; offset < sc.view.End.Offset; skipping = true {
		_, known := sc.heads[offset]
		exhausted := sc.messages >= skipMessages || sc.bytes >= skipBytes
		if !known {
			if err := sc.read(offset, skipping && !exhausted); err != nil {
				return lagHead{}, err
			}
		}
		head := sc.heads[offset].skipTo(prefix)
		if filter == "" || !known && exhausted || head.topic == nil || router.Matches(filter, head.topic) {
			return *head, nil
		}
		offset = head.seq + 1
	}
	return lagHead{entryInfo: entryInfo{seq: offset}}, nil
}

// read adds the head at an offset. That is a later message, or the end, if retention has removed it meanwhile.
func (sc *lagScan) read(offset uint64, skipping bool) error {
	n := 1
	if skipping {
		n = skipPage
	}
	page, err := sc.s.peekStream(sc.view.StreamRef, offset, n, skipBytes/4)
	sc.heads[offset] = &lagHead{entryInfo: entryInfo{seq: sc.view.End.Offset}}
	previous := new(lagHead)
	for i := range page.Deliveries {
		d := &page.Deliveries[i]
		head := &lagHead{entryInfo: entryInfo{seq: d.Seq, ids: d.SubIDs}, topic: slices.Clone(d.Msg.Topic)}
		sc.heads[offset], previous.next = head, head
		previous = head
		if offset = d.Seq + 1; skipping {
			sc.messages, sc.bytes = sc.messages+1, sc.bytes+d.Msg.Size()
		}
	}
	return err
}

// retentionUsed returns how close stream.trim is to removing an entry.
func (sc *lagScan) retentionUsed(c *entryInfo) (used float64, _ error) {
	sc.s.mu.RLock()
	defer sc.s.mu.RUnlock()
	st, err := sc.s.servedStream(&sc.view.StreamRef)
	if err != nil {
		return 0, err
	}
	if st.MaxAgeS != 0 {
		used = float64(sc.now-timesOf(c.ids).stored-st.clockError(c)) / 1000 / float64(st.MaxAgeS)
	}
	if limit := perPartition(st.MaxBytes, st.part.Count); limit != 0 {
		used = max(used, st.sizes.bytesFrom(st.box, c.seq)/float64(limit))
	}
	return min(max(used, 0), 1), nil
}
