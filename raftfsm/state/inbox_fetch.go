package state

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// fetch is one call of Fetch on its way: what to collect, and what was collected
// with bodies that are not decoded yet.
type fetch struct {
	member   MemberWindow
	s        *Shard
	ref      command.SessionRef
	find     func() (*queue, error) // if set, it is used instead of ref
	cursor   uint64
	maxMsgs  int
	maxBytes int
	peek     bool // there is no limit

	// What the plan found under mu.
	store             Store
	loads, writeBacks uint64
	sid               uint64
	next              uint64 // where to go on
	end               uint64 // sequences from here on are hot
	inboxEnd          uint64 // see Page.End
	weakEnd           uint64 // see Page.WeakEnd
	dead, recv        rangeSet
	clock             int64
	dupTo             uint64
	withheld          []withholding
	limit             uint64 // nothing beyond may be sent yet
	clamped           bool   // and there is something
	isolated          bool   // the limit is that of a suspect, which no commit of SentTo raises
	loggedFloor       uint64 // the floor of the part that is in broadcast logs

	items []fetched
	bytes int
	page  Page
}

// fetched is an entry with its encoded message.
type fetched struct {
	seq       uint64
	bits      entryBits
	ids       []uint32
	body      []byte
	shared    uint64 // id of the record that the body is still to be read from
	unread    int    // the size of that message
	expiresAt int64
	held      bool   // see Delivery.Shared
	share     string // see Delivery.Share
}

func (it *fetched) size() int { return len(it.body) + it.unread }

// fetchAttempts bounds how often a read starts again because the ground moved.
const fetchAttempts = 100

// fetchRoom bounds the entries that a read makes room for before it has found them. Fewer may fit into the page.
const fetchRoom = 512

// pooledItems bounds the list that a recycled fetch keeps, and clears after each use.
const pooledItems = 16

// fetchStep says how a step of a fetch ended.
type fetchStep byte

const (
	fetchDone    fetchStep = 1 // the page is complete
	fetchCold    fetchStep = 2 // there is more to read from the store
	fetchRestart fetchStep = 3 // the ground moved
)

// Fetch reads inbox entries from cursor on (0: from the floor), at most maxMsgs
// and about maxBytes of messages, but at least one however large it is. Entries that
// expired are in it: who sends them knows whether they were sent (Dup says that they may
// have been on an earlier connection). The result is the caller's. ErrStaleEpoch, ErrNotYet,
// ErrNotServing, or an error of the store.
func (s *Shard) Fetch(ref command.SessionRef, cursor uint64, maxMsgs, maxBytes int) (Page, error) {
	return s.read(&fetch{ref: ref, maxMsgs: max(1, maxMsgs), maxBytes: max(1, maxBytes)}, cursor)
}

// Peek is Fetch for those who only look: what may not be sent yet is in it, too.
func (s *Shard) Peek(ref command.SessionRef, cursor uint64, maxMsgs, maxBytes int) (Page, error) {
	return s.read(&fetch{ref: ref, maxMsgs: max(1, maxMsgs), maxBytes: max(1, maxBytes), peek: true}, cursor)
}

// fetches recycles each fetch with its list of items, because a broadcast makes every connection read a page.
var fetches = sync.Pool{New: func() any { return new(fetch) }}

// reset makes f a copy of what, and keeps the memory of its items.
func (f *fetch) reset(what *fetch) {
	items := f.items[:0]
	clear(items[:cap(items)])
	*f = *what
	if cap(items) <= pooledItems {
		f.items = items
	}
}

func (s *Shard) read(what *fetch, cursor uint64) (Page, error) {
	f := fetches.Get().(*fetch)
	defer func() {
		f.reset(&fetch{})
		fetches.Put(f)
	}()
	for range fetchAttempts {
		f.reset(what)
		f.s, f.cursor, f.next, f.loggedFloor = s, cursor, cursor, noSeq
		step, err := f.run()
		if err != nil {
			return Page{}, err
		}
		if step == fetchDone {
			if f.find == nil && f.page.Next > f.page.Floor+farAhead && f.page.Floor < f.loggedFloor {
				if err := f.lookUpFloor(); err != nil {
					return Page{}, err
				}
			}
			f.page.Floor, f.page.Member = min(f.page.Floor, f.loggedFloor), f.member
			return f.finish()
		}
	}
	return Page{}, ErrReloaded
}

func (f *fetch) run() (fetchStep, error) {
	f.s.mu.RLock()
	f.prefetchLogged()
	step, err := f.plan()
	f.s.mu.RUnlock()
	if admit := f.s.opts.AdmitRead; step == fetchCold && admit != nil {
		defer admit()()
		f.s.mu.RLock()
		f.next, f.isolated = f.cursor, false
		step, err = f.plan() // a write-back during the wait would otherwise restart the read
		f.s.mu.RUnlock()
	}
	for step == fetchCold && err == nil {
		var ok bool
		if ok, err = f.readCold(); err != nil || !ok {
			return fetchRestart, err
		}
		f.s.mu.RLock()
		step, err = f.recheck()
		f.s.mu.RUnlock()
	}
	if step == fetchDone && err == nil && f.loggedFloor != noSeq {
		return f.readLogged()
	}
	return step, err
}

// source returns the queue to read, and the highest sequence that its reader may send. It needs mu.
func (f *fetch) source() (_ *queue, limit uint64, _ error) {
	s := f.s
	if f.find != nil {
		q, err := f.find()
		return q, noSeq, err
	}
	ss := s.find(f.ref.SessionKey)
	switch {
	case s.split.Phase.Child() || ss == nil && !s.answersFor(f.ref.SessionKey):
		return nil, 0, ErrNotServing
	case f.ref.Epoch > s.lastEpoch:
		return nil, 0, ErrNotYet
	case ss == nil || ss.epoch != f.ref.Epoch:
		return nil, 0, ErrStaleEpoch
	case ss.box != nil:
		limit, f.member = ss.box.sendLimit(ss), ss.memberWindow(s)
		if f.cursor <= ss.box.dupTo {
			f.withheld = ss.withholdings()
		}
	}
	return &ss.queue, limit, nil
}

// plan collects what is hot, or notes what has to be read from the store first.
// It needs mu.
func (f *fetch) plan() (fetchStep, error) {
	q, limit, err := f.source()
	if err != nil {
		return fetchRestart, err
	}
	s := f.s
	f.clock, f.loads, f.writeBacks, f.store, f.sid = s.messageNow(), s.loads, s.writeBacks, s.store, q.sid
	b := q.box
	if b == nil {
		f.next = max(f.next, 1)
		f.page = Page{Next: f.next, Floor: 1, Now: f.clock}
		return fetchDone, nil
	}
	f.next, f.inboxEnd, f.weakEnd = max(f.next, b.lowest()), b.end(), b.weakEnd
	f.end, f.dupTo, f.limit = b.hot, b.dupTo, limit
	f.isolate(b)
	if f.next < b.hot && b.coldLive() > 0 {
		f.dead = append(rangeSet(nil), b.dead[b.dead.find(f.next):]...)
		f.recv = append(rangeSet(nil), b.recv[b.recv.find(f.next):]...)
		return fetchCold, nil
	}
	f.hot(b)
	return fetchDone, f.mergeLogged(b)
}

// hot collects hot entries from next on and ends the page. It needs mu.
func (f *fetch) hot(b *inbox) {
	seq := max(f.next, b.hot)
	f.next = seq
	if len(f.items) == 0 && seq < b.next && seq <= f.limit { // one allocation in place of a slice that doubles
		f.items = slices.Grow(f.items, int(min(b.next-seq, b.hotLive, f.limit-seq+1, uint64(f.maxMsgs), fetchRoom)))
	}
	for ; seq < b.next; seq++ {
		e := b.at(seq)
		if e.bits&bitLive == 0 {
			continue
		}
		it := fetched{seq: seq, bits: e.bits & logicalBits, ids: e.idList(), held: f.s.canPassOn(b, seq, e.bits.qos())}
		it.share = shareOf(b.holds, seq)
		if e.msg != nil {
			it.body, it.expiresAt = e.msg.body, e.msg.expiresAt
		}
		if !f.add(&it) {
			break
		}
	}
	f.page = Page{Next: max(f.next, min(seq, b.next)), More: seq < b.next && !f.clamped, Clamped: f.clamped, Floor: b.lowest(), Now: f.clock}
	f.page.ClaimTo = b.claimTo()
}

// add takes an entry into the page; false if it is full.
func (f *fetch) add(it *fetched) bool {
	if it.seq > f.limit && !f.peek {
		f.clamped = true
		return false
	}
	if len(f.items) > 0 && (len(f.items) >= f.maxMsgs || f.bytes+it.size() > f.maxBytes) {
		return false
	}
	f.items = append(f.items, *it)
	f.bytes += it.size()
	return true
}

// readCold collects entries in [next, end) from the store, without mu; false if a
// message was gone when it was looked for.
func (f *fetch) readCold() (bool, error) {
	from := f.next
	f.next = f.end
	err := scanStored(f.store, f.sid, from, f.end, f.dead, func(c entryInfo, inline []byte) bool {
		it := fetched{seq: c.seq, bits: c.bits, ids: c.ids, expiresAt: c.expiresAt, shared: c.shared}
		switch {
		case f.recv.contains(c.seq):
			it = fetched{seq: c.seq, bits: receivedBits}
		case c.shared != 0:
			it.unread = int(c.size)
		default:
			it.body = slices.Clone(inline)
		}
		if !f.add(&it) {
			f.next = c.seq
		}
		return f.next == f.end
	})
	if err != nil {
		return false, fmt.Errorf("fetch from the store: %w", err)
	}
	return f.readShared()
}

// readShared reads the bodies that have records of their own; false if one is gone.
func (f *fetch) readShared() (bool, error) {
	for i := range f.items {
		it := &f.items[i]
		if it.shared == 0 {
			continue
		}
		body, err := readMessage(f.store, it.shared)
		if errors.Is(err, ErrNotFound) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		it.body, it.shared, it.unread = body, 0, 0
	}
	return true, nil
}

// recheck looks again at what was read without mu, and goes on with what is hot.
// It needs mu.
func (f *fetch) recheck() (fetchStep, error) {
	q, limit, err := f.source()
	if err != nil {
		return fetchRestart, err
	}
	b := q.box
	if f.s.loads != f.loads || f.s.writeBacks != f.writeBacks || q.sid != f.sid || b == nil {
		return fetchRestart, nil
	}
	f.limit = min(f.limit, limit) // an unclaimed entry may have arrived during the read
	f.isolate(b)
	keep := f.items[:0]
	for _, it := range f.items {
		it.held, it.share = f.s.canPassOn(b, it.seq, it.bits.qos()), shareOf(b.holds, it.seq)
		switch {
		case it.seq < b.floor || b.dead.contains(it.seq):
			continue
		case b.recv.contains(it.seq):
			it = fetched{seq: it.seq, bits: receivedBits}
		}
		keep = append(keep, it)
	}
	f.items = keep
	switch {
	case f.clamped:
		f.page = Page{Next: f.next, Clamped: true, ClaimTo: b.claimTo(), Floor: b.lowest(), Now: f.clock}
	case f.next >= f.end:
		// Without a write-back in between, nothing that lives became cold.
		f.hot(b)
	case len(f.items) > 0:
		f.page = Page{Next: f.next, More: true, Floor: b.lowest(), Now: f.clock}
	default:
		return fetchCold, nil
	}
	return fetchDone, f.mergeLogged(b)
}

// finish decodes the messages, without mu.
func (f *fetch) finish() (Page, error) {
	p := f.page
	p.Clamped, p.End, p.WeakEnd = p.Clamped && !f.isolated, f.inboxEnd, f.weakEnd
	if len(f.items) > 0 {
		p.Deliveries = make([]Delivery, len(f.items))
	}
	for i := range f.items {
		it := &f.items[i]
		d := &p.Deliveries[i]
		*d = Delivery{Seq: it.seq, QoS: it.bits.qos(), Retain: it.bits&bitRetain != 0, SubIDs: it.ids, State: Queued, Dup: it.seq <= f.dupTo, ExpiresAt: it.expiresAt}
		d.Weak = it.bits&bitWeak != 0
		if it.bits&bitReceived != 0 {
			d.State = Received
			continue
		}
		d.Shared, d.Share = it.held, it.share
		if err := d.Msg.Decode(it.body); err != nil {
			return Page{}, fmt.Errorf("fetch entry %d: %w", it.seq, err)
		}
		if d.Dup && it.expiresAt != 0 && it.expiresAt <= f.clock && f.mayBeWithheld(d) {
			d.Dup, d.Withheld = false, true // it may never have been sent, and must then not be sent late
		}
	}
	return p, nil
}
