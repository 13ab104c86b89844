package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/msglog"
)

// Audit checks that the records of a store that was just written back fit
// together: every shared message is referred to as often as its count says and by
// nobody else, and the expiry index names exactly the entries that expire. Inboxes
// that wait to be swept are exempt from the index, not from the counts.
func Audit(st Store) error {
	refs := map[uint64]uint64{}
	index := map[string]bool{}
	swept := map[uint64]bool{}
	err := eachOf(st, keySwept, func(k, _ []byte) error {
		swept[binary.BigEndian.Uint64(k[1:])] = true
		return nil
	})
	if err != nil {
		return err
	}
	err = eachOf(st, keyEntry, func(k, v []byte) error {
		sid, seq := binary.BigEndian.Uint64(k[1:]), binary.BigEndian.Uint64(k[9:])
		c, _, err := readEntry(seq, v)
		if err != nil {
			return err
		}
		if c.shared != 0 {
			refs[c.shared]++
		}
		if c.expiresAt != 0 {
			index[string(keyX(nil, c.expiresAt, sid, seq))] = true
		}
		return nil
	})
	if err == nil {
		err = eachOf(st, keySegment, eachLogEntry(func(e msglog.Entry) { refs[e.Message]++ }))
	}
	if err == nil {
		err = eachOf(st, keyRetained, func(_, v []byte) error {
			var r retained
			err := r.read(v, nil)
			refs[r.id]++
			return err
		})
	}
	if err == nil {
		err = eachOf(st, keyExpiry, func(k, _ []byte) error {
			if !index[string(k)] && !swept[binary.BigEndian.Uint64(k[9:])] {
				return fmt.Errorf("expiry index names an entry that is gone: %x", k)
			}
			delete(index, string(k))
			return nil
		})
	}
	for k := range index {
		if !swept[binary.BigEndian.Uint64([]byte(k[9:]))] {
			return fmt.Errorf("entry is missing in the expiry index: %x", k)
		}
	}
	if err != nil {
		return err
	}
	if err := auditBodies(st); err != nil {
		return err
	}
	return errors.Join(auditCounts(st, refs), AuditKeys(st))
}

func eachLogEntry(fn func(msglog.Entry)) func(k, v []byte) error {
	return func(k, v []byte) error {
		var seg msglog.Record
		if err := decodeSegment(&seg, k, v); err != nil {
			return err
		}
		for _, e := range seg.Entries {
			if e.Message != 0 {
				fn(e)
			}
		}
		return nil
	}
}

// auditBodies checks that each payload in parts has as many holders as its record says, or an upload, and
// that no part is left of others.
func auditBodies(st Store) error {
	s := NewShard(1, Options{})
	if err := eachOf(st, keyBody, s.loadBody); err != nil {
		return err
	}
	refs := map[uint64]int64{}
	hold := func(raw []byte) {
		if b := s.msgs.bodyOf(raw); b != nil {
			refs[b.id]++
		}
	}
	for kind, read := range map[byte]func(k, v []byte) error{
		keyEntry: func(_, v []byte) error {
			c, _, err := readEntry(1, v)
			if c.large != 0 {
				refs[c.large]++
			}
			return err
		},
		keySegment: eachLogEntry(func(e msglog.Entry) {
			if e.Payload != 0 {
				refs[e.Payload]++
			}
		}),
		keyRetained: func(_, v []byte) error {
			var r retained
			err := r.read(v, s.msgs.bodies.byID)
			if r.large != nil {
				refs[r.large.id]++
			}
			return err
		},
		keyInbound: func(_, v []byte) error {
			r := recordReader{b: v}
			r.uint()
			r.int()
			if len(r.b) > 9 && r.b[0] == fingerprintTag {
				r.b = r.b[9:]
			}
			hold(r.rest())
			return nil
		},
		keyOrigin: func(_, v []byte) error {
			r := recordReader{b: v}
			flags := r.uint()
			r.flag()
			r.int()
			r.blob()
			r.blob()
			r.blob()
			if flags&originCommand != 0 {
				r.blob()
			}
			hold(r.rest())
			return nil
		},
	} {
		if err := eachOf(st, kind, read); err != nil {
			return err
		}
	}
	for id, b := range s.msgs.bodies.byID {
		if b.refs != refs[id] || b.refs == 0 && b.upload.number == 0 {
			return fmt.Errorf("payload %d: %d holders, its record says %d, upload %v", id, refs[id], b.refs, b.upload)
		}
		delete(refs, id)
	}
	if len(refs) > 0 {
		return fmt.Errorf("payloads without a record: %v", refs)
	}
	return eachOf(st, keyPart, func(k, _ []byte) error {
		if id := binary.BigEndian.Uint64(k[1:]); s.msgs.bodies.byID[id] == nil {
			return fmt.Errorf("a part of payload %d belongs to nobody", id)
		}
		return nil
	})
}

func auditCounts(st Store, refs map[uint64]uint64) error {
	counts := 0
	err := eachOf(st, keyCount, func(k, v []byte) error {
		counts++
		id := binary.BigEndian.Uint64(k[1:])
		r := recordReader{b: v}
		if n := r.uint(); n != refs[id] {
			return fmt.Errorf("message %d: count %d, references %d", id, n, refs[id])
		}
		return nil
	})
	if err != nil {
		return err
	}
	if counts != len(refs) {
		return fmt.Errorf("%d counts for %d messages that are referred to", counts, len(refs))
	}
	return eachOf(st, keyMessage, func(k, _ []byte) error {
		counts--
		if id := binary.BigEndian.Uint64(k[1:]); refs[id] == 0 {
			return fmt.Errorf("message %d belongs to nobody", id)
		}
		return nil
	})
}

// RetainedLooked is how many topics a search looks at, and how many of them before it lets others in.
func RetainedLooked(s *Shard, tenant, filter string) (all, atOnce int) {
	q := newRetainedQuery(s, RetainedQuery{Filter: filter, Limit: 1 << 30})
	for done := false; !done; {
		before := q.looked
		done = q.collect(s.tenants[tenant], lookAtOnce)
		atOnce = max(atOnce, q.looked-before)
	}
	return q.looked, atOnce
}

// Ordered is the sorted list, for its test.
type Ordered struct{ o *ordered[int] }

func NewOrdered() Ordered { return Ordered{newOrdered(func(a, b int) int { return a - b })} }

func (o Ordered) Insert(v int) { o.o.insert(v) }
func (o Ordered) Remove(v int) { o.o.remove(v) }
func (o Ordered) Len() int     { return o.o.n }

func (o Ordered) From(v int) (out []int) {
	o.o.ascend(func(it int) int { return it - v }, func(it int) bool { out = append(out, it); return true })
	return out
}

// RangeSet is the set of sequences, for its test.
type RangeSet struct{ s rangeSet }

func (r *RangeSet) Add(v uint64) bool  { return r.s.add(v) }
func (r *RangeSet) Has(v uint64) bool  { return r.s.contains(v) }
func (r *RangeSet) DropBelow(v uint64) { r.s.dropBelow(v) }
func (r *RangeSet) Ranges() int        { return len(r.s) }
func (r *RangeSet) Valid() bool {
	for i := range r.s {
		if r.s[i].From > r.s[i].To || i > 0 && r.s[i].From <= r.s[i-1].To+1 {
			return false
		}
	}
	return true
}

// SetAuthorLimits changes how long (in ms) and how many authors are remembered, on all machines of a test.
func SetAuthorLimits(s *Shard, kept int64, most int) {
	s.retained.authorLimits = authorLimits{kept, most}
}

// Authors lists them, those that wrote longest ago first: tenant, client, epoch and when.
func Authors(s *Shard) (out []string) {
	s.retained.authors.byAge.ascend(func(*author) int { return 1 }, func(a *author) bool {
		out = append(out, fmt.Sprintf("%s/%s %d at %d", a.key.Tenant, a.key.ClientID, a.epoch, a.seen))
		return true
	})
	if len(out)+s.retained.authors.fencesByAge.n != len(s.retained.authors.byKey) {
		out = append(out, fmt.Sprintf("and %d by name", len(s.retained.authors.byKey)))
	}
	return out
}

// SetTickItems changes how much one Tick does, on all machines of a test.
func SetTickItems(s *Shard, n int) { s.tickItems = n }

// RingSlots is how many places for entries are in memory, those of entries that are gone included.
func RingSlots(s *Shard) (n int) {
	for _, ss := range s.queues.byID {
		if ss.box != nil {
			n += len(ss.box.ring)
		}
	}
	return n
}

// DueInboxes is how many inboxes a Tick looks through for hot entries that expired.
func DueInboxes(s *Shard, limit int) int {
	list, touched := s.queues.dueHot(s.expiryDone, s.clock, limit)
	s.queues.endExpiry(touched, list)
	return len(touched)
}

// ExpiringRetained is how many places the order of retained messages by expiry has.
func ExpiringRetained(s *Shard) int { return len(s.retained.expiring) }

// LoggedCopies counts the queue entries that are in broadcast logs, one by one.
func LoggedCopies(s *Shard) (n uint64) {
	for _, ss := range s.queues.bySID() {
		if b := ss.box; b != nil && b.logged != nil {
			for range b.loggedIn(0, noSeq, func(err error) { panic(err) }) {
				n++
			}
			n += b.logged.received.size()
		}
	}
	return n
}

// Summaries is how much of maxSummaries is in use.
func Summaries(s *Shard) int { return s.queues.summaries }

// AuditKeys checks that each stored key has a row in recordTypes. Without one, backups would leave it out.
func AuditKeys(st Store) (bad error) {
	err := st.Iterate(nil, nil, func(k, _ []byte) bool {
		if typeOfRecord(k) == nil {
			bad = fmt.Errorf("key %q has no row in recordTypes", k)
		}
		return bad == nil
	})
	return errors.Join(err, bad)
}

// IsFull reports whether the inbox of a session is full.
func (s *Shard) IsFull(key command.SessionKey) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	ss := s.find(key)
	return ss != nil && ss.full
}

// LaneNodes returns the nodes that have a lane, sorted.
func (s *Shard) LaneNodes() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var nodes []string
	for node := range s.lanes {
		if node != fenceLane {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// RecordTypes returns the first byte of the keys of each type of record, by the type's name.
func RecordTypes() map[string]string {
	types := map[string]string{}
	for _, t := range recordTypes {
		types[t.name] = string([]byte{t.key})
	}
	return types
}
