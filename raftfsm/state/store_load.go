package state

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/internal/fragment"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Load discards everything in memory and rebuilds it from the store: after a start,
// and after a snapshot was installed. It reads sessions, subscriptions, lanes and
// what is small, and no inbox entry: all of them are cold.
func (s *Shard) Load(st Store) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.publishService()
	s.reset()
	s.loads++
	s.store = st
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
	if err := s.loadSplit(); err != nil || !s.split.holdsState() {
		return err
	}
	if err := s.loadRestore(); err != nil {
		return fmt.Errorf("load restore: %w", err)
	}
	for _, step := range s.loadSteps() {
		if s.restore != nil && !s.restore.loaded && step.kind != keyLane {
			continue // it is no state yet
		}
		if err := eachOf(st, step.kind, step.read); err != nil {
			return fmt.Errorf("load %s: %w", step.what, err)
		}
	}
	return s.loaded()
}

// loadStep reads the records of one kind.
type loadStep struct {
	what string
	kind byte
	read func(k, v []byte) error
}

// loadSteps are in the order in which they need one another.
func (s *Shard) loadSteps() []loadStep {
	return []loadStep{
		{"lane", keyLane, s.loadLane},
		{"payload", keyBody, s.loadBody},
		{"broadcast log", keyLog, s.loadLog},
		{"broadcast log segment", keySegment, s.loadSegment},
		{"session", keySession, s.loadSession},
		{"share", keyShare, s.loadShare},
		{"dead letters", keyDead, s.loadDead},
		{"stream", keyStream, s.loadStream},
		{"message ID", keyDedup, s.loadID},
		{"subscription", keySub, s.loadSub},
		{"topic IDs", keyTopics, s.loadTopics},
		{"inbound message", keyInbound, s.loadInbound},
		{"originated message", keyOrigin, s.loadOrigin},
		{"ancestor", keyAncestor, s.loadAncestor},
		{"origin keys", keySource, s.loadSource},
		{"retained message", keyRetained, s.loadRetained},
		{"author", keyAuthor, s.loadAuthor},
		{"replaced connection", keyReplaced, s.loadReplaced},
		{"recent connection", keyOpened, s.loadOpened},
		{"swept inbox", keySwept, s.loadSwept},
	}
}

// storeStaged puts the records of a restore or a split into the store, so that they can be loaded. It replaces
// the fragments of each complete record in one batch, so a replica that crashes meanwhile can repeat it.
func (s *Shard) storeStaged() error {
	if err := s.WriteBack(); err != nil {
		return err
	}
	for from := []byte{fragment.Kind}; ; {
		var r fragment.Record
		complete := false
		err := s.store.Iterate(from, []byte{fragment.Kind + 1}, func(k, v []byte) bool {
			complete = r.Add(k, v)
			return !complete
		})
		if err != nil || !complete {
			return err
		}
		lo, hi := r.Span()
		b := s.store.NewBatch()
		b.Set(r.Key, r.Value)
		b.DeleteRange(lo, hi)
		if err := b.Commit(); err != nil {
			return fmt.Errorf("store the record of %s: %w", DescribeRecord(r.Key), err)
		}
		from = hi
	}
}

// loadRestore reads whether a restore is under way.
func (s *Shard) loadRestore() error {
	v, err := s.store.Get([]byte{keyRestore})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	if err == nil {
		s.restore = new(restoring)
		err = s.restore.read(v)
	}
	return err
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

// loaded ends a load: nothing of it is news to anybody.
func (s *Shard) loaded() error {
	if s.restore != nil && !s.restore.loaded {
		return nil
	}
	if err := s.derive(); err != nil {
		return err
	}
	for i := range s.touchedRoutes {
		s.touchedRoutes[i].r.touched = false
	}
	s.touchedRoutes = nil
	return nil
}

// derive counts what was read, and makes what follows from it.
func (s *Shard) derive() error {
	for _, ss := range s.bySID() {
		if ss.share != nil && ss.share.queue != nil && ss.share.queue.dead == nil {
			return fmt.Errorf("%s has no record of its dead letters: %w", nameOf(ss), ErrCorrupt)
		}
		s.countRoutes(ss, 1)
		if b := ss.box; b != nil {
			s.inboxMessages += b.count
			s.inboxReceived += b.received
			s.inboxBytes += b.bytes
			ss.tenant.inboxBytes += b.bytes
			s.sum.addSum(b.sum)
			if b.count == 0 {
				b.floor = b.hot
			}
			if err := s.deriveLogged(ss); err != nil {
				return err
			}
			s.checkFilling(ss)
		}
		if ss.full {
			s.fullSessions++
		}
		if ss.sleeping() {
			s.sleepers++
		}
		s.updateLife(ss)
		ss.rehash = true
		s.rehashList = append(s.rehashList, ss)
	}
	s.rehash()
	if err := s.deriveLogs(); err != nil {
		return err
	}
	done := keyX(nil, s.expiryDone.at, s.expiryDone.sid, s.expiryDone.seq)
	return s.store.Iterate(append(done, 0), []byte{keyExpiry + 1}, func(k, _ []byte) bool {
		if len(k) > 8 {
			s.coldExpiry = int64(binary.BigEndian.Uint64(k[1:]))
		}
		return false
	})
}

// reset empties the machine's memory.
func (s *Shard) reset() {
	fn := s.matcher.fn
	s.resetRecords()
	s.restore, s.split = nil, splitState{}
	s.lastTenant, s.touchedRoutes, s.fx = nil, nil, effectsInProgress{}
	s.matcher = matcher{fn: fn}
	s.cold, s.cmd, s.fatal = make(map[coldKey]coldEntry), scratch{}, nil
}

// resetRecords empties all but the scratch space of the entry that is being applied.
func (s *Shard) resetRecords() {
	s.shares, s.streams = newOrdered(compareSessions), newOrdered(compareSessions)
	s.meta = meta{settings: s.opts.Settings}
	s.tenants = make(map[string]*tenant)
	s.byID = make(map[uint64]*session)
	s.sessions = newOrdered(compareSessions)
	s.owners = make(map[ownerKey]*owner)
	s.lanes = make(map[string]*lane)
	s.sources = make(map[uint32]*source)
	s.origins, s.expiring, s.ancestors, s.leftovers = originList{}, nil, nil, nil
	s.authors, s.replaced, s.opened = newAuthors(), replacedConns{}, openedRing{}
	s.skipWork = skipWork{}
	s.bodies, s.logs = newBodies(), newBroadcasts()
	s.timers, s.expiries = timers{at: lifeTimer}, timers{at: expiryTimer}
	s.sum = sum{}
	s.inboxMessages, s.inboxBytes, s.retainedBytes = 0, 0, 0
	s.retainedCount, s.durables, s.fullSessions, s.subscriptions, s.inboundCount = 0, 0, 0, 0, 0
	s.sleepers, s.inboxReceived, s.summaries = 0, 0, 0
	s.dirtyList, s.rehashList, s.retainedList, s.ops = nil, nil, nil, storeOps{}
	s.unrefs = make(map[uint64]int64)
	s.dirtyBytes, s.logBytes, s.sweeps, s.newSweeps, s.changed = 0, 0, nil, nil, false
	s.hotList, s.hotBytes, s.hotEntries, s.freeMsgs = hotList{}, 0, 0, nil
	s.coldExpiry, s.due, s.settles = 0, dueScan{}, nil
	s.lastTenant, s.filling = nil, make(map[*session]struct{})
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
	t := s.makeTenant(key.Tenant)
	ss := &session{key: command.SessionKey{Tenant: t.name, ClientID: key.ClientID}, tenant: t, inStore: true}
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
	ss := s.byID[binary.BigEndian.Uint64(k[1:])]
	if ss == nil {
		return fmt.Errorf("record belongs to an unknown session: %w", ErrCorrupt)
	}
	r := recordReader{b: v}
	u := s.newSub(ss, string(k[9:]))
	u.bits, u.id, u.fence, u.inStore = subBits(r.uint()), r.u32(), r.uint(), true
	u.setCursor(r.string())
	s.subscriptions++
	ss.tenant.subscriptions++
	ss.subs = append(ss.subs, u) // keys come in the order of filters
	if ss.durable && u.route != nil && !ss.attachedTo().has(u.filter) {
		ss.tenant.trie.Set(u.filter, ss.sid, u)
	}
	s.sum.add(u.hash())
	return r.err("subscription")
}

func (s *Shard) loadInbound(k, v []byte) error {
	if len(k) != 17 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	ss := s.byID[binary.BigEndian.Uint64(k[1:])]
	if ss == nil {
		return fmt.Errorf("record belongs to an unknown session: %w", ErrCorrupt)
	}
	r := recordReader{b: v}
	in := inbound{pid: uint16(binary.BigEndian.Uint64(k[9:])), order: r.uint(), inStore: true}
	switch n, body := r.uint(), r.rest(); {
	case len(body) == 0:
		in.origin = n
	case len(body) == 9 && body[0] == fingerprintTag:
		in.origin, in.fingerprint = n, binary.BigEndian.Uint64(body[1:])
	default:
		in.msg = s.loadMessage(0, append([]byte(nil), body...), int64(n), false)
		in.msg.large = s.bodyOf(in.msg.body)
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

func (s *Shard) loadRetained(k, v []byte) error {
	key, err := splitKey(k)
	if err != nil {
		return err
	}
	r := &retained{tenant: s.makeTenant(key.Tenant), topic: key.ClientID}
	if err := r.read(v, s.bodies.byID); err != nil {
		return err
	}
	r.tenant.retained.insert(r)
	s.retainedCount++
	s.retainedBytes += r.size
	r.tenant.retainedBytes += r.size
	s.sum.add(r.hash())
	s.expiring.update(r)
	return nil
}

func (s *Shard) loadSwept(k, _ []byte) error {
	if len(k) != 9 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	s.sweeps = append(s.sweeps, binary.BigEndian.Uint64(k[1:]))
	return nil
}

func errFormat(have uint64) error {
	return fmt.Errorf("the state store has format %d, but this version supports %d: %w", have, formatVersion, ErrCorrupt)
}
