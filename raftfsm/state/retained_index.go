package state

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"
)

const (
	// maxShapeIndexes bounds the indexes of a tenant. Each has at most one entry for a topic.
	maxShapeIndexes = 16
	// shapeIdleMS is how long an index must be unused before that of another shape may replace it.
	shapeIdleMS = 60_000
	// toleratedMisses is how many topics a search may visit in vain before it helps to build an index.
	toleratedMisses = 16
)

// shapeIndex orders a tenant's retained topics so that the matches of any filter of one shape are adjacent. Filters
// have the same shape if they differ only in the text of their literal levels. An index is a cache of one replica, and
// no part of the replicated state.
type shapeIndex struct {
	filter  string // any filter of the shape
	entries *ordered[shapeEntry]
	// Until the index is complete, it covers the topics below next.
	next     string
	complete bool
	usedAt   atomic.Int64 // the shard's clock; searches hold only the read lock
}

type shapeEntry struct {
	key uint64 // see shapeIndex.key
	r   *retained
}

func (e shapeEntry) compare(key uint64, topic string) int {
	if e.key != key {
		return cmp.Compare(e.key, key)
	}
	return strings.Compare(e.r.topic, topic)
}

func compareShapeEntries(a, b shapeEntry) int { return a.compare(b.key, b.r.topic) }

func isWildcard(level string) bool { return level == "+" || level == "#" }

// hiddenFrom reports whether a topic begins with $ and a filter with a wildcard (v5:MQTT-4.7.2-1).
func hiddenFrom(filter, topic string) bool {
	return strings.HasPrefix(topic, "$") && filter != "" && isWildcard(filter[:1])
}

func sameShape(a, b string) bool {
	for {
		x, restA, moreA := strings.Cut(a, "/")
		y, restB, moreB := strings.Cut(b, "/")
		if moreA != moreB || x != y && (isWildcard(x) || isWildcard(y)) {
			return false
		}
		if !moreA {
			return true
		}
		a, b = restA, restB
	}
}

// key hashes the levels of a topic or a filter that are literal in the shape. It returns false if no filter of the
// shape matches the topic.
func (x *shapeIndex) key(name string) (key uint64, ok bool) {
	if hiddenFrom(x.filter, name) {
		return 0, false
	}
	more := true
	for want := range strings.SplitSeq(x.filter, "/") {
		if want == "#" || !more {
			return key, want == "#"
		}
		var level string
		if level, name, more = strings.Cut(name, "/"); want != "+" {
			key = fold(key, stringHash(keyRetained, level))
		}
	}
	return key, !more
}

// entryOf returns the entry of a topic, and whether it belongs in the part of the index that is built.
func (x *shapeIndex) entryOf(r *retained) (shapeEntry, bool) {
	key, ok := x.key(r.topic)
	return shapeEntry{key, r}, ok && (x.complete || r.topic < x.next)
}

// extend covers up to n further topics.
func (x *shapeIndex) extend(topics *ordered[*retained], n int) {
	x.complete = true
	topics.ascend(func(r *retained) int { return strings.Compare(r.topic, x.next) }, func(r *retained) bool {
		if n--; n < 0 {
			x.next, x.complete = r.topic, false
		} else if key, ok := x.key(r.topic); ok {
			x.entries.insert(shapeEntry{key, r})
		}
		return x.complete
	})
}

// shapeIndexes are the indexes of one tenant.
type shapeIndexes []*shapeIndex

func (xs shapeIndexes) insert(r *retained) {
	for _, x := range xs {
		if e, ok := x.entryOf(r); ok {
			x.entries.insert(e)
		}
	}
}

func (xs shapeIndexes) remove(r *retained) {
	for _, x := range xs {
		if e, ok := x.entryOf(r); ok {
			x.entries.remove(e)
		}
	}
}

// use returns the index for a filter, or nil.
func (xs shapeIndexes) use(filter string, now int64) *shapeIndex {
	for _, x := range xs {
		if sameShape(x.filter, filter) {
			x.usedAt.Store(now)
			return x
		}
	}
	return nil
}

// add begins an index for a filter. It returns nil if there is no space for one.
func (xs *shapeIndexes) add(filter string, now int64) *shapeIndex {
	if len(*xs) == maxShapeIndexes {
		*xs = slices.DeleteFunc(*xs, func(x *shapeIndex) bool { return now-x.usedAt.Load() >= shapeIdleMS })
	}
	if len(*xs) == maxShapeIndexes {
		return nil
	}
	x := &shapeIndex{filter: strings.Clone(filter), entries: newOrdered(compareShapeEntries)}
	x.usedAt.Store(now)
	*xs = append(*xs, x)
	return x
}

// extendIndex adds as many topics to the index for the filter as the last step has visited in vain. Building an index
// thus costs no more than the searches that lacked it, and holds mu for one step at a time.
func (q *retainedQuery) extendIndex() {
	if q.missed <= toleratedMisses {
		return
	}
	s := q.s
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tenants[q.Tenant]
	if t == nil {
		return
	}
	x := t.shapes.use(q.Filter, s.clock)
	if x == nil {
		x = t.shapes.add(q.Filter, s.clock)
	}
	if x != nil && !x.complete {
		x.extend(t.retained, q.missed)
	}
}
