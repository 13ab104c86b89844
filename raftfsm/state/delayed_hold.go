package state

import (
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// maxHolds and maxHoldBytes bound the holds of a partition and their filters, which are in its record. A message that
// would need a further one is published.
const maxHolds, maxHoldBytes = 128, 64 << 10

// delayedHold is a line of due messages that wait for the queues with one filter. They are appended to their partition
// again, without an expiry time and with the hold's id as entryTimes.latest.
//
// A message passes through all holds that match its topic, from the oldest to the newest, so it cannot overtake
// another message of that topic.
type delayedHold struct {
	filter     string
	id         uint64 // the offset of its first message
	next, last uint64 // its remaining messages are in this range
}

// release originates a due message, or copies it into a hold with an index of from or more. The caller removes the
// entry. The result is the extra items that this has cost.
func (d *delayedQueue) release(s *Shard, stored *message, from int, b *releaseBudget) int {
	m, _ := command.DecodeMessage(stored.body) // it was checked before it was stored
	h := d.holdFor(&m, from, b.full[d.key.Tenant])
	if h == nil {
		b.messages -= s.batchCost(stored.large != nil)
		s.originateDelayed(d.key.Tenant, stored)
		return 0
	}
	h.last = s.queues.append(&d.queue, s.msgs.create(stored.body, 0, stored.large), qosBits(m.QoS), d.stamp(s.clock, int64(h.id)))
	d.markDirty(s)
	return len(stored.body) / itemBytes
}

// holdFor returns the hold in which a message must wait, or nil. No queue refuses QoS 0.
func (d *delayedQueue) holdFor(m *command.Message, from int, full []string) *delayedHold {
	if m.QoS == 0 {
		return nil
	}
	_, topic, _ := router.SplitDelayed(m.Topic)
	size := 0
	for i, h := range d.holds {
		if size += len(h.filter); i >= from && router.Matches(h.filter, topic) {
			return h
		}
	}
	for _, filter := range full {
		if len(d.holds) < maxHolds && size < maxHoldBytes && router.Matches(filter, topic) {
			h := &delayedHold{filter: strings.Clone(filter), id: d.box.next, next: d.box.next}
			d.holds = append(d.holds, h)
			return h
		}
	}
	return nil
}

// resumeDelayed releases the held messages whose queues have space again. Each Tick starts with a pseudorandom partition,
// so that one tenant's backlog does not hold up the others.
func (s *Shard) resumeDelayed(b *releaseBudget) {
	var list []*delayedQueue
	for st := range s.streams.all {
		if d, ok := st.role.(*delayedQueue); ok && len(d.holds) > 0 {
			list = append(list, d)
		}
	}
	first := fold(0, s.matcher.index) >> 32 // the index itself may advance in multiples of len(list)
	for n := range list {
		d := list[(first+uint64(n))%uint64(len(list))]
		for i := 0; i < len(d.holds); i++ {
			if !slices.Contains(b.full[d.key.Tenant], d.holds[i].filter) {
				d.resume(s, i, b)
			}
		}
		d.holds = slices.DeleteFunc(d.holds, func(h *delayedHold) bool { return h.next > h.last })
	}
}

// resume releases messages of the i-th hold.
func (d *delayedQueue) resume(s *Shard, i int, b *releaseBudget) {
	for h := d.holds[i]; h.next <= h.last && s.mayRelease(b); b.items-- {
		seq := h.next
		c, ok := s.queues.get(&d.queue, seq)
		if d.markDirty(s); !ok {
			h.next = min(s.queues.next(&d.queue, seq), h.last+1)
			continue
		}
		if h.next++; c.expiresAt != 0 || timesOf(c.ids).latest != int64(h.id) {
			continue
		}
		stored := s.queues.message(&d.queue, seq)
		if stored == nil {
			return
		}
		extra := d.release(s, stored, i+1, b)
		b.items -= extra
		d.discard(s, seq)
		s.msgs.release(stored)
		d.checkLimits(s)
	}
}

// The bits of the flags in a partition's record.
const partitionFull, partitionHolds, partitionJumps = 1, 2, 4

// appendFlags writes whether the partition is full, followed by its numbering and its holds if it has any.
func (st *streamPartition) appendFlags(dst []byte) []byte {
	flags := len(dst)
	dst = putFlag(dst, st.full)
	if jumps := st.numbering.Append(nil); len(jumps) > 0 {
		dst[flags] |= partitionJumps
		dst = putBlob(dst, jumps)
	}
	if len(st.holds) == 0 {
		return dst
	}
	dst[flags] |= partitionHolds
	dst = putUvarint(dst, uint64(len(st.holds)))
	for _, h := range st.holds {
		dst = putUvarint(putUvarint(putUvarint(putBlob(dst, h.filter), h.id), h.next), h.last)
	}
	return dst
}

func (st *streamPartition) readFlags(r *recordReader) {
	flags := r.uint()
	if flags&partitionJumps != 0 && st.numbering.Decode(r.blob()) != nil {
		r.bad = true
	}
	if st.full = flags&partitionFull != 0; flags&partitionHolds == 0 {
		return
	}
	for n := r.uint(); n > 0 && len(r.b) > 0; n-- {
		st.holds = append(st.holds, &delayedHold{filter: r.string(), id: r.uint(), next: r.uint(), last: r.uint()})
	}
}

// DelayedHolds returns the tenants that have delayed messages here, each with the filters for which due ones wait.
// resumeAt is when a Tick should release those whose queues are no longer full. NextDue does not cover that.
func (s *Shard) DelayedHolds() (held map[string][]string, resumeAt int64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.streams.n == 0 || s.restore != nil || s.split.Phase != Serving {
		return nil, 0
	}
	held = map[string][]string{}
	for st := range s.streams.all {
		if _, ok := st.role.(*delayedQueue); ok && st.box.count > 0 {
			filters := held[st.key.Tenant]
			for _, h := range st.holds {
				filters = append(filters, h.filter)
			}
			held[st.key.Tenant] = filters
		}
	}
	if s.pacesDelayed() {
		return held, s.expiredAt + delayedRetry
	}
	return held, s.clock
}

// RefusingQueues is FullFilters for session queues and shared subscriptions, without Except. It looks only at the
// queues that are filling, and may repeat a filter.
func (s *Shard) RefusingQueues() (list []FullFilter) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.queues.full == 0 {
		return nil
	}
	for q := range s.queues.filling {
		kind := q.kind
		if dead, ok := kind.(*deadLetters); ok {
			kind = dead.of
		}
		if sh, ok := kind.(*share); ok && sh.refuses(s) {
			list = append(list, FullFilter{Tenant: q.key.Tenant, Filter: sh.route.filter})
		}
		if ss, ok := kind.(*session); ok && !ss.moved && s.inboxesRefuse() {
			for _, u := range ss.subs {
				if _, full := u.full(s); full {
					list = append(list, FullFilter{Tenant: q.key.Tenant, Filter: u.filter})
				}
			}
		}
	}
	return list
}
