package state

import (
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// retained is the retained message of a topic. Its body is in memory only until
// it was written back, or longer while there is room.
type retained struct {
	tenant    *tenant
	topic     string
	msg       *message // nil while cold, or when deleted
	id        uint64   // of the P record
	size      uint64
	msgHash   uint64
	expiresAt int64
	storedAt  int64
	large     *body
	capped    bool // the settings let it expire before the message does
	inStore   bool // has a record there, perhaps an older one
	storedID  uint64
	dirty     bool
	gone      bool
	place     int // among those that expire, 1-based; 0: it does not
}

// retainedStore keeps the retained messages of all tenants, and the clients that wrote them.
type retainedStore struct {
	*storage
	msgs     *messageStore
	count    int
	bytes    uint64
	expiring indexedHeap[*retained, retainedByExpiry]
	dirty    []*retained

	authors      authors
	authorLimits authorLimits

	footprint int64 // see Shard.Footprint
}

func compareRetained(a, b *retained) int { return strings.Compare(a.topic, b.topic) }

func (t *tenant) findRetained(topic string) *retained {
	var found *retained
	t.retained.ascend(func(r *retained) int { return strings.Compare(r.topic, topic) }, func(r *retained) bool {
		if r.topic == topic {
			found = r
		}
		return false
	})
	return found
}

// retain stores, replaces or (with an empty payload) deletes a retained message.
func (s *Shard) retain(t *tenant, m *command.Message, msg *message, admitted bool) command.ResultCode {
	old := t.findRetained(string(m.Topic))
	if m.PayloadSize() == 0 { // v5:MQTT-3.3.1-6
		if old != nil {
			s.retained.drop(old)
		}
		return command.OK
	}
	if !admitted && s.exceedsRetained(t, m, old) {
		s.dropped.RetainedFull++
		return command.Full
	}
	s.retained.set(t, m.Topic, old, msg, &s.meta)
	return command.OK
}

// exceedsRetained reports whether a limit forbids retaining a non-empty message in place of old, which may be nil.
func (s *Shard) exceedsRetained(t *tenant, m *command.Message, old *retained) bool {
	size, count := uint64(s.settings.RetainedMaxPayload), s.settings.RetainedMaxMessages
	return size != 0 && uint64(m.PayloadSize()) > size || old == nil && count != 0 && uint64(t.retained.n) >= count
}

// levelReturning is the feature level from which command.Admitted also applies to the relayed message of a client.
const levelReturning = 26

// isReturning reports whether a gateway lets a client exceed the limits, because it restores a topic that it had.
func (s *Shard) isReturning(p *command.Publish) bool {
	return p.Flags&command.Admitted != 0 && s.settings.FeatureLevel >= levelReturning
}

// set retains a message in place of r, which is nil for a new topic.
func (rs *retainedStore) set(t *tenant, topic []byte, r *retained, msg *message, m *meta) {
	if r == nil {
		r = &retained{tenant: t, topic: string(topic)}
		t.retained.insert(r)
		t.shapes.insert(r)
	} else {
		rs.unhold(r)
	}
	msg.refs++
	rs.msgs.holdBody(msg.large)
	r.msg, r.id, r.size, r.msgHash, r.expiresAt = msg, msg.id, msg.size(), msg.hash, msg.expiresAt
	r.large, r.capped, r.storedAt = msg.large, false, m.clock
	maxAgeS := m.settings.RetainedExpiryS
	if end := m.messageNow() + int64(maxAgeS)*1000; maxAgeS != 0 && (r.expiresAt == 0 || r.expiresAt > end) {
		r.expiresAt, r.capped = end, true
	}
	rs.enter(r)
	rs.touch(r)
}

// enter adds a message to the totals, the digest and the order of expiry.
func (rs *retainedStore) enter(r *retained) {
	rs.count++
	rs.footprint += r.footprint()
	rs.bytes += r.size
	r.tenant.retainedBytes += r.size
	rs.sum.add(r.hash())
	rs.expiring.update(r, r.expiresAt != 0)
}

// unhold gives up the message that a record held.
func (rs *retainedStore) unhold(r *retained) {
	rs.sum.sub(r.hash())
	rs.count--
	rs.footprint -= r.footprint()
	rs.bytes -= r.size
	r.tenant.retainedBytes -= r.size
	rs.msgs.letBody(r.large)
	if r.storedID == r.id && r.inStore {
		rs.msgs.noteDeleted(r.size, r.large != nil)
		rs.msgs.unrefs[r.id]--
		r.storedID = 0
	}
	r.large = nil
	if r.msg != nil {
		rs.msgs.release(r.msg)
		r.msg = nil
	}
}

func (rs *retainedStore) drop(r *retained) {
	rs.unhold(r)
	r.tenant.retained.remove(r)
	r.tenant.shapes.remove(r)
	r.gone = true
	rs.expiring.update(r, false)
	if r.inStore {
		rs.touch(r)
	}
}

func (rs *retainedStore) touch(r *retained) {
	rs.opts.activity.retained(r)
	if !r.dirty {
		r.dirty = true
		rs.dirty = append(rs.dirty, r)
		rs.dirtyBytes += entryCost
	}
}

func (r *retained) hash() uint64 {
	h := fold(fold(fold(keyRetained, r.msgHash), uint64(r.storedAt)), r.size)
	if r.capped {
		h = fold(h, uint64(r.expiresAt))
	}
	h = fold(h, recordHash(keyRetained, []byte(r.topic)))
	return fold(h, recordHash(keyRetained, []byte(r.tenant.name)))
}

// append writes the record: message id, size, hash, expiry, stored at, capped, payload if it is in parts.
func (r *retained) append(dst []byte) []byte {
	dst = putUvarint(putUvarint(putUvarint(dst, r.id), r.size), r.msgHash)
	dst = putUvarint(putUvarint(dst, uint64(r.expiresAt)), uint64(r.storedAt))
	if r.capped || r.large != nil {
		dst = putFlag(dst, r.capped)
	}
	if r.large != nil {
		dst = putUvarint(dst, r.large.id)
	}
	return dst
}

func (r *retained) read(v []byte, bodies map[uint64]*body) error {
	rd := recordReader{b: v}
	r.id, r.size, r.msgHash, r.expiresAt, r.storedAt = rd.uint(), rd.uint(), rd.uint(), rd.int(), rd.int()
	r.capped = rd.flag()
	r.large = bodies[rd.uint()]
	r.storedID, r.inStore = r.id, true
	return rd.err("retained")
}

func (s *Shard) loadRetained(k, v []byte) error {
	key, err := splitKey(k)
	if err != nil {
		return err
	}
	r := &retained{tenant: s.makeTenant(key.Tenant), topic: key.ClientID}
	if err := r.read(v, s.msgs.bodies.byID); err != nil {
		return err
	}
	r.tenant.retained.insert(r)
	r.tenant.shapes.insert(r)
	s.retained.enter(r)
	return nil
}

func (w *writer) retained() {
	for _, r := range w.s.retained.dirty {
		r.dirty = false
		key := keyPair(w.key[:0], keyRetained, r.tenant.name, r.topic)
		if r.gone {
			w.b.Delete(key)
			continue
		}
		r.inStore = true
		if r.storedID != r.id {
			r.storedID = r.id
			w.message(r.msg)
		}
		w.set(keyPair(w.key[:0], keyRetained, r.tenant.name, r.topic), r.append(w.val[:0]))
	}
}

// retainedHot is the size up to which a retained message may stay in memory, in bytes.
const retainedHot = 1 << 10

// clean notes that everything is in the store, and evicts messages. It needs mu.
func (rs *retainedStore) clean() {
	for _, r := range rs.dirty {
		if m := r.msg; m != nil {
			m.settle()
			if len(m.body) > retainedHot || rs.msgs.hotBytes > rs.opts.hotLimit()/2 {
				r.msg = nil
				rs.msgs.release(m)
			}
		}
	}
	clear(rs.dirty)
	rs.dirty = rs.dirty[:0]
	clear(rs.authors.dirty)
	rs.authors.dirty = rs.authors.dirty[:0]
}
