package state

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// authorKept is how long, in ms, a client is remembered after its last retained message. It bounds how
	// late a lane may send again and be known for late: a gateway that keeps its lease reaches a shard's
	// leader far sooner.
	authorKept = 3600_000
	// maxAuthors bounds how many a shard remembers, some 250 bytes each. Beyond it those that wrote longest
	// ago go first: their lanes have had the most time.
	maxAuthors = 1 << 16
)

// authorLimits are those, but for tests. They are part of what machines agree on.
type authorLimits struct {
	kept int64
	most int
}

// fresh is how much of kept may pass before it is noted that a client still writes: each note is a record.
func (l authorLimits) fresh() int64 { return l.kept / 6 }

// fences is how many topic fences a shard remembers in addition. The oldest one is folded into its client's floor.
func (l authorLimits) fences() int { return max(1, l.most/8) }

// author is a client whose retained messages are stored here, with the epoch of its connection: what an older
// connection sent may not replace them any more (I13). Whose message a topic holds does not matter: once the
// newer connection has written, others may have replaced that, and what it repeated may not come back over
// theirs.
type author struct {
	key   command.SessionKey
	epoch uint64
	seen  int64 // unix ms of the group's clock: its last message, or up to a sixth of authorKept before it
	// floor is the highest epoch that is fenced off on all topics, or 0. See foldFence.
	floor uint64
	// ofTopic marks the fence of one topic. Its epoch is the highest that may no longer write there.
	ofTopic bool
	inStore bool
	dirty   bool
	gone    bool
}

// authors are those that a shard remembers.
type authors struct {
	byKey map[command.SessionKey]*author
	// The topic fences age separately, because a client that writes many topics would displace all other clients.
	byAge, fencesByAge *ordered[*author]

	dirty []*author
	// sum is apart from that of the shard: no backup brings authors back.
	sum sum
}

func newAuthors() authors {
	return authors{byKey: make(map[command.SessionKey]*author), byAge: newOrdered(compareAuthors), fencesByAge: newOrdered(compareAuthors)}
}

func compareAuthors(a, b *author) int {
	if a.seen != b.seen { // cmp.Or would compare the keys in any case, which takes several times as long
		return cmp.Compare(a.seen, b.seen)
	}
	return compareKeys(a.key, b.key)
}

// takeAuthor notes that a connection of a client writes; false if a later one has written already.
func (rs *retainedStore) takeAuthor(key command.SessionKey, epoch uint64, now int64) bool {
	return rs.raiseEpoch(rs.authors.byKey[key], key, epoch, now, false)
}

// raiseEpoch updates a, which is the record of key, unless it has a higher epoch. If a is nil, it creates the record.
func (rs *retainedStore) raiseEpoch(a *author, key command.SessionKey, epoch uint64, now int64, ofTopic bool) bool {
	switch {
	case a == nil && (strings.IndexByte(key.Tenant, 0) >= 0 || strings.IndexByte(key.ClientID, 0) >= 0):
		return true // no client is called that
	case a == nil:
		a = &author{key: command.SessionKey{Tenant: strings.Clone(key.Tenant), ClientID: strings.Clone(key.ClientID)}}
		rs.authors.byKey[a.key] = a
	case epoch < a.epoch:
		return false
	case epoch == a.epoch && now-a.seen < rs.authorLimits.fresh():
		return true
	default:
		rs.authors.unplace(a)
	}
	a.epoch, a.seen, a.ofTopic = epoch, now, ofTopic
	rs.placeChanged(a)
	if ofTopic {
		rs.forgetAuthors(rs.authors.fencesByAge, rs.authorLimits.fences(), now)
	} else {
		rs.forgetAuthors(rs.authors.byAge, rs.authorLimits.most, now)
	}
	return true
}

// placeChanged places an author, and makes the next write-back write it.
func (rs *retainedStore) placeChanged(a *author) {
	rs.authors.place(a)
	if !a.dirty {
		a.dirty = true
		rs.authors.dirty = append(rs.authors.dirty, a)
		rs.dirtyBytes += entryCost
	}
}

// forgetAuthors drops those that need not be remembered, at most two: each call follows one that may be new.
func (rs *retainedStore) forgetAuthors(byAge *ordered[*author], most int, now int64) {
	as := &rs.authors
	for range 2 {
		oldest := byAge.chunks[0][0]
		expired := now-oldest.seen >= rs.authorLimits.kept
		if !expired && byAge.n <= most {
			return
		}
		as.unplace(oldest)
		delete(as.byKey, oldest.key)
		oldest.gone = true
		if oldest.inStore {
			rs.ops.delete(keyPair(nil, keyAuthor, oldest.key.Tenant, oldest.key.ClientID))
		}
		if oldest.ofTopic && !expired {
			rs.foldFence(oldest)
		}
	}
}

// dropAuthors forgets all of them: their epochs are of a past in which more had happened than is known now.
func (rs *retainedStore) dropAuthors() {
	rs.authors = newAuthors()
	rs.ops.add(storeOp{key: []byte{keyAuthor}, hi: []byte{keyAuthor + 1}})
}

func (as *authors) listOf(a *author) *ordered[*author] {
	if a.ofTopic {
		return as.fencesByAge
	}
	return as.byAge
}

func (as *authors) place(a *author) {
	as.listOf(a).insert(a)
	as.sum.add(a.hash())
}

func (as *authors) unplace(a *author) {
	as.listOf(a).remove(a)
	as.sum.sub(a.hash())
}

// tail is the last field of the record, from format 18. It is left out if it is 0.
func (a *author) tail() uint64 {
	if a.ofTopic {
		return 1
	}
	return a.floor << 1
}

func (a *author) hash() uint64 {
	h := fold(fold(keyAuthor, a.epoch), uint64(a.seen))
	if tail := a.tail(); tail != 0 {
		h = fold(h, tail)
	}
	h = fold(h, recordHash(keyAuthor, []byte(a.key.ClientID)))
	return fold(h, recordHash(keyAuthor, []byte(a.key.Tenant)))
}

// authors writes the records of those that wrote.
func (w *writer) authors() {
	for _, a := range w.s.retained.authors.dirty {
		a.dirty = false
		if a.gone {
			continue
		}
		a.inStore = true
		val := putUvarint(putUvarint(w.val[:0], a.epoch), uint64(a.seen))
		if tail := a.tail(); tail != 0 {
			val = putUvarint(val, tail)
		}
		w.set(keyPair(w.key[:0], keyAuthor, a.key.Tenant, a.key.ClientID), val)
	}
}

func (s *Shard) loadAuthor(k, v []byte) error {
	key, err := splitKey(k)
	if err != nil {
		return err
	}
	r := recordReader{b: v}
	a := &author{key: key, epoch: r.uint(), seen: r.int(), inStore: true}
	if len(r.b) > 0 {
		tail := r.uint()
		a.ofTopic, a.floor = tail&1 != 0, tail>>1
	}
	if a.epoch == 0 {
		return fmt.Errorf("client %q has no epoch: %w", key.ClientID, ErrCorrupt)
	}
	s.retained.authors.byKey[key] = a
	s.retained.authors.place(a)
	return r.err("author")
}
