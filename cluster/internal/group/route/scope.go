package route

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Key returns the route key of a topic or a filter: its first levels, if it has that many and none of them is
// a wildcard. A filter with a key matches only topics with the same key. Names that start with $ have no key,
// so that the broker's own topics never depend on a lookup.
func Key[T string | []byte](name T, levels int) (key T, ok bool) {
	if levels == 0 || len(name) == 0 || name[0] == '$' {
		return key, false
	}
	for i := range len(name) {
		switch name[i] {
		case '+', '#':
			return key, false
		case '/':
			if levels--; levels == 0 {
				return name[:i], true
			}
		}
	}
	return name, levels == 1
}

// SlotSet is a set of slots.
type SlotSet [router.Slots / 64]uint64

// Add puts a slot into the set.
func (s *SlotSet) Add(slot uint16) { s[slot/64] |= 1 << (slot % 64) }

// Has reports whether a slot is in the set.
func (s *SlotSet) Has(slot uint16) bool { return s[slot/64]&(1<<(slot%64)) != 0 }

// Scope says which routes a feed sends to a node: the filters without a route key, the filters of shared
// subscriptions, and the filters whose key hashes to one of Slots. A nil Scope stands for all routes. A Scope
// is immutable.
type Scope struct {
	// Levels has the route_key_levels of the tenants that have set it, by tenant id.
	Levels map[string]int
	Slots  SlotSet
}

// Covers reports whether the scope includes every filter that can match a topic.
func (s *Scope) Covers(tenant string, topic []byte) bool {
	if s == nil {
		return true
	}
	key, keyed := Key(topic, s.Levels[tenant])
	return !keyed || s.Slots.Has(router.SlotBytes(tenant, key))
}

// includes reports whether the scope includes a filter that has no shared subscription.
func (s *Scope) includes(tenant, filter string) bool {
	key, keyed := Key(filter, s.Levels[tenant])
	return !keyed || s.Slots.Has(router.Slot(tenant, key))
}

// partial reports whether the scope can exclude a filter.
func (s *Scope) partial() bool {
	return s != nil && slices.Min(s.Slots[:]) != math.MaxUint64
}

func (s *Scope) equal(other *Scope) bool {
	return s == other || s != nil && other != nil && s.Slots == other.Slots && maps.Equal(s.Levels, other.Levels)
}

func appendScope(b []byte, s *Scope) []byte {
	for _, word := range s.Slots {
		b = wire.Uint(b, word)
	}
	b = wire.Uint(b, uint64(len(s.Levels)))
	for _, tenant := range slices.Sorted(maps.Keys(s.Levels)) {
		b = wire.Uint(wire.Bytes(b, tenant), uint64(s.Levels[tenant]))
	}
	return b
}

func decodeScope(d *wire.Dec) *Scope {
	s := &Scope{Levels: map[string]int{}}
	for i := range s.Slots {
		s.Slots[i] = d.Uint()
	}
	for range d.Count() {
		tenant := d.String()
		s.Levels[tenant] = int(min(d.Uint(), math.MaxInt32))
	}
	return s
}

// sieve removes the routes outside a scope from one dump and the changes that follow it. The goroutine that
// sends to the node owns it. A nil sieve removes nothing.
type sieve struct {
	scope *Scope
	index uint64 // of the dump
	// shared has the filters outside the scope that the node holds for their shared subscriptions. The node
	// must be told when the last of those ends.
	shared map[tenantFilter]bool
}

type tenantFilter struct{ tenant, filter string }

// sieveDump returns the part of a dump that is in a scope, and the sieve for the changes after it.
func sieveDump(scope *Scope, index uint64, all []router.RouteChange) (*sieve, []router.RouteChange) {
	if !scope.partial() {
		return nil, all
	}
	s := &sieve{scope: scope, index: index, shared: map[tenantFilter]bool{}}
	return s, s.filter(all)
}

// changes returns the changes of a log index that the node needs.
func (s *sieve) changes(index uint64, all []router.RouteChange) []router.RouteChange {
	switch {
	case s == nil:
		return all
	case index <= s.index: // the dump has them, and the table would ignore them
		return nil
	}
	return s.filter(all)
}

func (s *sieve) filter(all []router.RouteChange) (kept []router.RouteChange) {
	for _, c := range all {
		switch key := (tenantFilter{c.Tenant, c.Filter}); {
		case s.scope.includes(c.Tenant, c.Filter):
			kept = append(kept, c)
		case len(c.Groups) > 0:
			s.shared[tenantFilter{strings.Clone(c.Tenant), strings.Clone(c.Filter)}] = true
			kept = append(kept, c)
		case s.shared[key]:
			delete(s.shared, key)
			kept = append(kept, router.RouteChange{Tenant: c.Tenant, Filter: c.Filter})
		}
	}
	return kept
}
