package state

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
)

// Load discards everything in memory and rebuilds it from the store: after a start,
// and after a snapshot was installed. It reads sessions, subscriptions, lanes and
// what is small, and no inbox entry: all of them are cold.
func (s *Shard) Load(st Store) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.publishService()
	s.store = st
	s.reset()
	s.loads++
	v, err := st.Get([]byte{keyMeta})
	if errors.Is(err, ErrNotFound) {
		return s.loadEmpty()
	}
	if err == nil {
		err = s.meta.read(v)
	}
	if err != nil {
		return fmt.Errorf("load meta: %w", err)
	}
	if err := s.loadOne(keySplit, s.split.read); err != nil || !s.split.holdsState() {
		return err
	}
	err = s.loadOne(keyRestore, func(v []byte) error {
		s.restore = new(restoring)
		return s.restore.read(v)
	})
	if err != nil {
		return err
	}
	if s.restore != nil && !s.restore.loaded { // the other records are no state yet
		return s.loadType(typeOfRecord([]byte{keyLane}))
	}
	defer s.untouchRoutes()
	return s.loadRecords(inGroup)
}

// loadOne reads a record whose key is only its type, if there is one.
func (s *Shard) loadOne(key byte, read func(v []byte) error) error {
	v, err := s.store.Get([]byte{key})
	if err == nil {
		err = read(v)
	}
	if err != nil && !errors.Is(err, ErrNotFound) {
		return fmt.Errorf("load %s: %w", typeOfRecord([]byte{key}).name, err)
	}
	return nil
}

// loadType loads all records of a type. An error of the store is also fatal, unlike a record that is corrupt.
func (s *Shard) loadType(t *recordType) (err error) {
	s.fail(s.store.Iterate([]byte{t.key}, []byte{t.key + 1}, func(k, v []byte) bool {
		err = t.load(s, k, v)
		return err == nil
	}))
	if err = cmp.Or(s.fatal, err); err != nil {
		return fmt.Errorf("load %s: %w", t.name, err)
	}
	return nil
}

// loadRecords makes state of the records that have at least the given reach.
func (s *Shard) loadRecords(least reach) error {
	for _, t := range recordTypes {
		if t.load == nil || t.reach < least {
			continue
		}
		if err := s.loadType(&t); err != nil {
			return err
		}
	}
	return s.derive()
}

// untouchRoutes keeps the routes that were loaded out of the next effects.
func (s *Shard) untouchRoutes() {
	for i := range s.touchedRoutes {
		s.touchedRoutes[i].r.touched = false
	}
	s.touchedRoutes = nil
}

// eachOf visits all records of a kind.
func eachOf(st Store, kind byte, read func(k, v []byte) error) error {
	var bad error
	err := st.Iterate([]byte{kind}, []byte{kind + 1}, func(k, v []byte) bool {
		bad = read(k, v)
		return bad == nil
	})
	if bad != nil {
		return bad
	}
	return err
}

// loadEmpty accepts a store without anything in it.
func (s *Shard) loadEmpty() error {
	empty := true
	err := s.store.Iterate(nil, nil, func(_, _ []byte) bool {
		empty = false
		return false
	})
	if err == nil && !empty {
		err = fmt.Errorf("the store has records but no meta record: %w", ErrCorrupt)
	}
	return err
}

// derive counts what was read, and makes what follows from it.
func (s *Shard) derive() error {
	for _, q := range s.queues.bySID() {
		s.queues.loaded(q)
		if err := q.kind.afterLoad(s); err != nil {
			return err
		}
		if q.box != nil {
			q.checkFilling(s)
		}
		q.schedule(s)
	}
	s.queues.rehash()
	s.queues.loadExpiry(s.expiryDone)
	return cmp.Or(s.fatal, s.deriveLogs())
}

// reset empties the machine's memory.
func (s *Shard) reset() {
	fn := s.matcher.fn
	s.resetRecords()
	s.restore, s.split = nil, splitState{}
	s.lastTenant, s.touchedRoutes, s.fx = nil, nil, effectsInProgress{}
	s.matcher = matcher{fn: fn}
	s.cmd, s.fatal = scratch{}, nil
}

// resetRecords empties all but the scratch space of the entry that is being applied.
func (s *Shard) resetRecords() {
	s.shares, s.streams = newOrdered(byKey[*share]), newOrdered(byKey[*streamPartition])
	s.meta = meta{settings: s.opts.Settings}
	s.tenants = make(map[string]*tenant)
	s.sessions = newOrdered(compareSessions)
	s.owners = make(map[ownerKey]*owner)
	s.lanes = make(map[string]*lane)
	s.sources = make(map[uint32]*source)
	s.origins, s.ancestors, s.leftovers = originList{}, nil, nil
	s.replaced, s.opened = replacedConns{}, openedRing{}
	s.receipts, s.commands, s.keysSwept = map[string]receipts{}, newReceiptStore(), 0
	s.msgs = newMessageStore(&s.storage, &s.lastMsg)
	s.queues = newQueueStore(&s.msgs)
	s.retained = retainedStore{storage: &s.storage, msgs: &s.msgs, authors: newAuthors(), authorLimits: s.retained.authorLimits}
	s.skipWork, s.pending = skipWork{}, pendingRecords{}
	s.logs = newBroadcasts(s.store)
	s.timers, s.sum, s.ops, s.newLinks = timers[byDeadline]{}, sum{}, storeOps{}, nil
	s.durables, s.subscriptions, s.inboundCount, s.sleepers = 0, 0, 0, 0
	s.footprint, s.dedupIDs = footprint{}, 0
	s.dirtyBytes, s.logBytes, s.changed = 0, 0, false
	s.settles, s.lastTenant = nil, nil
}

func (s *Shard) loadLane(k, v []byte) error {
	l := &lane{node: string(k[1:])}
	s.lanes[l.node] = l
	return l.read(v)
}

func (s *Shard) loadSession(k, v []byte) error {
	key, err := splitKey(k)
	if err != nil {
		return err
	}
	ss := new(session)
	ss.queue = newQueue(ss, sessionTraits, s.makeTenant(key.Tenant), key.ClientID)
	owner, err := ss.read(v, s.logs.byID)
	if err != nil {
		return err
	}
	s.register(ss)
	s.setOwner(ss, owner)
	return nil
}

func (s *Shard) loadSub(k, v []byte) error {
	if len(k) < 10 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	ss := ownerOfRecord[*session](s, k)
	if ss == nil {
		return fmt.Errorf("record belongs to an unknown session: %w", ErrCorrupt)
	}
	r := recordReader{b: v}
	u := s.newSub(ss, string(k[9:]))
	u.bits, u.id, u.store = subBits(r.uint()), r.u32(), subInStore
	if fence := r.uint(); u.shared {
		u.live.fence = fence
	}
	u.setCursor(r.string())
	u.setSuspendedAt(r.int())
	s.subscriptions++
	ss.tenant.subscriptions++
	s.footprint.countSub(u, 1)
	ss.subs = append(ss.subs, u) // keys come in the order of filters
	if ss.durable && !u.shared && !ss.attachedTo().has(u.filter) {
		ss.tenant.startMatching(u)
	}
	s.sum.add(u.hash())
	return r.err("subscription")
}

func (s *Shard) loadInbound(k, v []byte) error {
	if len(k) != 17 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	ss := ownerOfRecord[*session](s, k)
	if ss == nil {
		return fmt.Errorf("record belongs to an unknown session: %w", ErrCorrupt)
	}
	r := recordReader{b: v}
	in := inbound{pid: uint16(binary.BigEndian.Uint64(k[9:])), order: r.uint(), inStore: true}
	n, body := r.uint(), r.rest()
	if len(body) >= 9 && body[0] == fingerprintTag {
		in.fingerprint, body = binary.BigEndian.Uint64(body[1:]), body[9:]
	}
	if len(body) == 0 {
		in.origin = n
	} else {
		in.msg = s.msgs.load(append([]byte(nil), body...), int64(n))
		in.msg.large = s.msgs.bodyOf(in.msg.body)
		in.msg.refs++
		ss.tenant.inboxBytes += in.msg.size()
	}
	at := len(ss.inbound)
	for at > 0 && ss.inbound[at-1].order > in.order {
		at--
	}
	ss.inbound = append(ss.inbound, inbound{})
	copy(ss.inbound[at+1:], ss.inbound[at:])
	ss.inbound[at] = in
	s.inboundCount++
	s.sum.add(in.hash(ss.sid))
	return r.err("inbound message")
}

func (s *Shard) loadSource(k, v []byte) error {
	if len(k) != 5 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	src := &source{shard: binary.BigEndian.Uint32(k[1:])}
	s.sources[src.shard] = src
	return src.read(v)
}

func (s *Shard) loadSwept(k, _ []byte) error {
	if len(k) != 9 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	s.queues.sweeps = append(s.queues.sweeps, binary.BigEndian.Uint64(k[1:]))
	return nil
}

func errFormat(have uint64) error {
	return fmt.Errorf("the state store has format %d, but this version supports %d: %w", have, formatVersion, ErrCorrupt)
}
