package state

import (
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// The heap that each item takes in a replica besides its names, in bytes. TestFootprintMatchesHeap checks them. No
// result of a command depends on them, so they may differ between versions.
const (
	sessionFootprint      = 800
	subscriptionFootprint = 32
	filterFootprint       = 70 // once for all subscriptions of a shard that have the filter
	trieFilterFootprint   = 60 // in addition, for a filter in the trie
	trieSubFootprint      = 50 // for each further subscription of such a filter
	retainedFootprint     = 150
	shapeEntryFootprint   = 22 // for each index that has a retained topic
)

// footprintPage is about how many items EachFootprint visits before it releases the lock.
const footprintPage = 4096

// footprint sums up persistent sessions. It follows from the state, and is no part of it.
type footprint struct {
	sessionBytes, subscriptions, filterBytes int64
	cleanFilterBytes                         int64 // see OtherFootprint
}

// countSession adds (n = 1) or subtracts (n = -1) a session without its subscriptions.
func (f *footprint) countSession(ss *session, n int64) {
	if ss.durable {
		f.sessionBytes += n * int64(sessionFootprint+len(ss.key.ClientID)+len(ss.username))
	}
}

func (f *footprint) countSub(u *sub, n int64) {
	if u.sess.durable {
		f.subscriptions += n
		f.filterBytes += n * int64(len(u.filter))
	} else {
		f.cleanFilterBytes += n * int64(len(u.filter))
	}
}

func (f *footprint) countWithSubs(ss *session, n int64) {
	f.countSession(ss, n)
	for _, u := range ss.subs {
		f.countSub(u, n)
	}
}

// bytes returns the estimate if the subscriptions have at most so many distinct filters, of which inTrie are also in
// the trie. The text of a filter is in both places.
func (f *footprint) bytes(filters, inTrie int64) int64 {
	meanLength := f.filterBytes / max(f.subscriptions, 1)
	filters = min(filters, f.subscriptions)
	return f.sessionBytes + f.subscriptions*subscriptionFootprint + (f.subscriptions-filters)*trieSubFootprint +
		filters*(filterFootprint+meanLength) + inTrie*(trieFilterFootprint+meanLength)
}

// subsInTrie counts the subscriptions that are not the exact subscriber of their route.
func (ss *session) subsInTrie() (n int64) {
	for _, u := range ss.subs {
		if u.exact != u {
			n++
		}
	}
	return n
}

func (r *retained) footprint() int64 { return int64(retainedFootprint + len(r.topic)) }

func (s *Shard) setUsername(ss *session, name string) {
	s.footprint.countSession(ss, -1)
	ss.username = name
	s.footprint.countSession(ss, 1)
}

// persists reports whether a session with this expiry interval can be abandoned. A clean MQTT-SN session has 1 s.
func persists(expiryS uint32) bool { return expiryS > 1 }

// Footprint estimates the bytes of heap that persistent sessions, their subscriptions and retained topics take in this
// replica. It leaves out messages, which the replica can evict.
func (s *Shard) Footprint() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.split.Phase.Child() { // its parent reports the same state
		return 0
	}
	var filters, inTrie, indexed int64
	for _, t := range s.tenants {
		filters += int64(t.routeCount())
		inTrie += int64(t.trie.Filters())
		for _, x := range t.shapes {
			indexed += int64(x.entries.n)
		}
	}
	return s.footprint.bytes(filters, inTrie) + s.retained.footprint + indexed*shapeEntryFootprint
}

// FootprintOwner is the part of a tenant to which a session or a retained topic belongs.
type FootprintOwner struct {
	Tenant   string
	Retained bool
	// Name is the user name of a session, or the first level of a retained topic.
	Name string
}

// EachFootprint calls fn for each persistent session and retained topic. A session is charged in full for a filter
// that others have too. Commands are applied between the calls, and fn must not use the shard.
func (s *Shard) EachFootprint(fn func(owner FootprintOwner, bytes int64)) {
	if s.IsCopy() {
		return
	}
	for after, more := (command.SessionKey{}), true; more; {
		after, more = s.sessionFootprints(after, fn)
	}
	for _, id := range s.Tenants() {
		for from, more := "", true; more; {
			from, more = s.retainedFootprints(id, from, fn)
		}
	}
}

func (s *Shard) sessionFootprints(after command.SessionKey, fn func(FootprintOwner, int64)) (last command.SessionKey, more bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	visited := 0
	s.sessions.ascend(afterKey[*session](after), func(ss *session) bool {
		if ss.durable {
			var f footprint
			f.countWithSubs(ss, 1)
			fn(FootprintOwner{Tenant: ss.key.Tenant, Name: ss.username}, f.bytes(f.subscriptions, ss.subsInTrie()))
		}
		visited += 1 + len(ss.subs)
		last, more = ss.key, visited >= footprintPage
		return !more
	})
	return last, more
}

func (s *Shard) retainedFootprints(id, from string, fn func(FootprintOwner, int64)) (next string, more bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t, visited := s.tenants[id], 0
	if t == nil {
		return "", false
	}
	t.retained.ascend(func(r *retained) int { return strings.Compare(r.topic, from) }, func(r *retained) bool {
		if visited++; visited > footprintPage {
			next, more = r.topic, true
			return false
		}
		level, _, _ := strings.Cut(r.topic, "/")
		fn(FootprintOwner{Tenant: id, Retained: true, Name: level}, r.footprint())
		return true
	})
	return next, more
}
