package state

import (
	"cmp"
	"errors"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/msglog"
)

// cachedBytes bounds the written messages in a messageCache.
const cachedBytes = 2 << 20

// The cache of segments takes at most cachedSegmentBytes, and at most a part of the limit of the shard's message cache.
const cachedSegmentBytes, cachedSegmentPart = 2 << 20, 8

// messageCache has the messages of log entries that are not in the store yet, and the newest of those that are.
type messageCache struct {
	bodies    map[uint64][]byte // by message ID
	unwritten []*message        // one for each new entry
	written   []uint64          // oldest first
	bytes     int               // of the written ones
}

// hold keeps the message of a new entry until the next write-back.
func (c *messageCache) hold(m *message) {
	if c.bodies == nil {
		c.bodies = make(map[uint64][]byte)
	}
	m.refs++
	c.unwritten = append(c.unwritten, m)
	c.bodies[m.id] = m.body
}

// cleanCache notes that all messages are in the store. It needs mu.
func (s *Shard) cleanCache() {
	c := &s.logs.cache
	for _, m := range c.unwritten {
		if n := len(c.written); n == 0 || c.written[n-1] != m.id {
			m.settle()
			c.bodies[m.id] = m.body
			c.written = append(c.written, m.id)
			c.bytes += entryCost + len(m.body)
		}
		s.msgs.release(m)
	}
	c.unwritten = nil
	if len(s.logs.byID) == 0 {
		*c = messageCache{}
	}
}

// trimLogCaches brings the caches of messages and segments within the current memory budget.
func (s *Shard) trimLogCaches() {
	s.logs.cache.trim(s.opts.scaled(cachedBytes))
	s.limitSegmentCache()
}

func (s *Shard) limitSegmentCache() {
	if len(s.logs.byID) == 0 {
		s.logs.set.LimitCache(0)
	} else {
		s.logs.set.LimitCache(int(min(cachedSegmentBytes, s.opts.hotLimit()/cachedSegmentPart)))
	}
}

// trim evicts the oldest written messages above a limit in bytes.
func (c *messageCache) trim(limit int) {
	for ; c.bytes > limit; c.written = c.written[1:] {
		c.bytes -= entryCost + len(c.bodies[c.written[0]])
		delete(c.bodies, c.written[0])
	}
}

// loggedBody returns the encoded message of a log entry. It needs mu.
func (s *Shard) loggedBody(e *msglog.Entry) ([]byte, error) {
	if body := s.logs.cache.bodies[e.Message]; body != nil {
		return body, nil
	}
	body, err := readMessage(s.store, e.Message)
	return body, notThere(err)
}

// prefetchLogged reads the segments that the page will probably need, so that Apply does not wait for the disk. It
// needs mu for reading, and releases it during the reads. mergeLogged reads whatever is still missing.
func (f *fetch) prefetchLogged() {
	if len(f.s.logs.byID) == 0 {
		return
	}
	q, limit, err := f.source()
	if err != nil || q.box == nil {
		return
	}
	var reads []msglog.Prefetch
	left, to := min(f.maxMsgs, fetchRoom)+1, uint64(noSeq)
	if !f.peek && limit < noSeq-2 {
		to = limit + 2 // the page tells whether an entry follows the limit
	}
	for sp := range q.box.spansIn(f.cursor, to) {
		if reads, left = sp.log.AppendPrefetches(reads, sp.pos, sp.pos+sp.n, left); left <= 0 {
			break
		}
	}
	if len(reads) == 0 {
		return
	}
	f.s.mu.RUnlock()
	defer f.s.mu.RLock()
	for _, read := range reads {
		read.Run()
	}
}

// mergeLogged merges the logged part of an inbox into a complete page of its own entries. It needs mu.
func (f *fetch) mergeLogged(b *inbox) error {
	if b.logged == nil {
		return nil
	}
	floor, err := b.loggedFloor()
	if err != nil {
		return err
	}
	f.loggedFloor = min(floor, b.end())
	if !f.page.More && !f.page.Clamped {
		f.page.Next = max(f.page.Next, b.end())
	}
	all, err := f.appendLogged(f.items, b)
	if err != nil {
		return err
	}
	all = f.appendReceived(all, b.logged.received)
	slices.SortFunc(all, func(x, y fetched) int { return cmp.Compare(x.seq, y.seq) })
	f.items, f.bytes, f.clamped = all[:0], 0, false
	for i := range all {
		if !f.add(&all[i]) {
			f.page.Next, f.page.More, f.page.Clamped = all[i].seq, !f.clamped, f.clamped
			break
		}
	}
	return nil
}

// appendLogged appends the queued messages of the spans that may belong in the page, and the first that cannot.
func (f *fetch) appendLogged(items []fetched, b *inbox) (_ []fetched, failed error) {
	count, bytes := 0, 0
	for seq, e := range b.loggedIn(f.cursor, f.page.Next, func(err error) { failed = err }) {
		it := fetched{seq: seq, bits: entryBits(e.Flags), ids: e.IDList(), expiresAt: e.ExpiresAt}
		if it.body = f.s.logs.cache.bodies[e.Message]; it.body == nil {
			it.shared, it.unread = e.Message, int(e.Bytes)
		}
		items = append(items, it)
		count, bytes = count+1, bytes+it.size()
		if count > f.maxMsgs || count > 1 && bytes > f.maxBytes || seq > f.limit && !f.peek {
			break
		}
	}
	return items, failed
}

// appendReceived is appendLogged for the entries in the state Received.
func (f *fetch) appendReceived(items []fetched, received rangeSet) []fetched {
	count := 0
	for _, r := range received[received.find(f.cursor):] {
		for seq := max(r.From, f.cursor); seq <= r.To; seq++ {
			if seq >= f.page.Next || count > f.maxMsgs {
				return items
			}
			items = append(items, fetched{seq: seq, bits: receivedBits})
			count++
		}
	}
	return items
}

// readLogged reads the messages that mergeLogged did not find in memory, without mu.
func (f *fetch) readLogged() (fetchStep, error) {
	if !slices.ContainsFunc(f.items, func(it fetched) bool { return it.shared != 0 }) {
		return fetchDone, nil
	}
	ok, err := f.readShared()
	f.s.mu.RLock()
	defer f.s.mu.RUnlock()
	if !ok || f.s.loads != f.loads {
		return fetchRestart, err
	}
	return fetchDone, nil
}

// loggedHead is the front of the logged part of a queue.
type loggedHead struct {
	first   uint64 // or noSeq
	message uint64 // the first one that tells when it was queued, or 0
	body    []byte // of that message, if it is in memory
	err     error  // of reading the segments
}

// loggedHeadOf needs mu.
func (s *Shard) loggedHeadOf(b *inbox) loggedHead {
	h, left := loggedHead{}, headEntries
	h.first, h.err = b.loggedFloor()
	for _, e := range b.loggedIn(0, noSeq, func(err error) { h.err = err }) {
		if entryBits(e.Flags)&bitRetain == 0 {
			h.message, h.body = e.Message, s.logs.cache.bodies[e.Message]
		}
		if left--; left == 0 || h.message != 0 {
			break
		}
	}
	return h
}

// merge returns the front of the whole queue, given that of its own entries. It needs no lock.
func (h loggedHead) merge(store Store, own QueueHead) (_ QueueHead, err error) {
	if h.err != nil {
		return QueueHead{}, h.err
	}
	if h.first == noSeq {
		return own, nil
	}
	if h.message != 0 && h.body == nil {
		// A message that is missing was acknowledged during the read.
		if h.body, err = readMessage(store, h.message); err != nil && !errors.Is(err, ErrNotFound) {
			return QueueHead{}, err
		}
	}
	if at := publishTime(h.body); at != 0 {
		own.PublishedAt = min(at, cmp.Or(own.PublishedAt, at))
	}
	own.First = min(h.first, cmp.Or(own.First, h.first))
	return own, nil
}
