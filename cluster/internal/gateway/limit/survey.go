package limit

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// A family is the queues of a tenant whose filters have the same first level, the same number of levels, and
// wildcards in the same places. The queues of commands/1 and commands/2 are one, with the filter commands/+.

const (
	// familyKind is the StorageKey.Kind of a family, whose Name is the result of familyName.
	familyKind state.StorageKind = 255
	// namedFamilies is how many families are told apart by their first level, which may be the ID of a device.
	// Further ones differ only in their form, and familiesMost bounds them all.
	namedFamilies, familiesMost = 256, 512
)

// usage is a state.Storage, summed over the replicas of this node.
type usage struct {
	state.Storage
	grown int64 // since the baseline
	// critical means that a part of it is in a shard that has no majority with space.
	critical bool
	refused  bool
	families []*usage // that a queue belongs to
}

func (u *usage) isFamily() bool { return u.Kind == familyKind }

// baseline is what growth is measured against.
type baseline struct {
	least    int64                                 // disk_free_min
	base     map[uint32]map[state.StorageKey]int64 // the sizes at each shard's first survey
	families map[state.StorageKey]bool
}

func newBaseline(least int64) baseline {
	return baseline{least: least, base: map[uint32]map[state.StorageKey]int64{}, families: map[state.StorageKey]bool{}}
}

// survey measures what the replicas of this node store.
func (l *Guard) survey(b *baseline) map[state.StorageKey]*usage {
	all, v, reports := map[state.StorageKey]*usage{}, l.groups.View(), l.Fitness().Reports
	hasSpace := func(id string) bool { return id != l.NodeID && reports[id] != nil && reports[id].Space < refuseFrom }
	for _, r := range l.groups.Replicas() {
		if !r.State.IsCopy() { // the messages that a split moves are no growth
			b.add(all, r.ID, r.State.Storages(0), !canCommit(v, v.Placement[r.ID], hasSpace))
		}
	}
	return all
}

// add adds the content of a shard to all. It sums up the small session queues, so that all stays small.
func (b *baseline) add(all map[state.StorageKey]*usage, shard uint32, content iter.Seq[state.Storage], critical bool) {
	sizes := map[state.StorageKey]int64{}
	count := func(st state.Storage) *usage {
		u := all[st.StorageKey]
		if u == nil {
			u = &usage{Storage: st}
			all[st.StorageKey] = u
		} else {
			u.Bytes, u.Headroom = u.Bytes+st.Bytes, u.Headroom+st.Headroom
		}
		u.critical = u.critical || critical
		sizes[st.StorageKey] += st.Bytes
		return u
	}
	for st := range content {
		var families []*usage
		for key, filter := range b.familiesOf(&st) {
			family := all[key]
			if !slices.Contains(families, family) {
				family = count(state.Storage{StorageKey: key, Bytes: st.Bytes, Filters: []string{filter}})
				families = append(families, family)
			}
			family.Filters[0] = cover(family.Filters[0], filter)
		}
		if st.Kind == state.StorageSmallSessions || st.Kind == state.StorageSession && st.Bytes < b.least/smallShare {
			st, families = smallQueues(st.Bytes, st.Drops), nil
		}
		if u := count(st); families != nil {
			u.families = families
		}
	}
	if b.base[shard] == nil {
		b.base[shard] = sizes
	}
	for key, size := range sizes {
		all[key].grown += size - b.base[shard][key]
	}
}

// smallQueues returns a part of the sum of the small session queues. Those that drop messages have their own sum.
func smallQueues(bytes int64, drops bool) state.Storage {
	st := state.Storage{StorageKey: state.StorageKey{Kind: state.StorageSmallSessions}, Bytes: bytes, Drops: drops}
	if drops {
		st.Name = " with drop_oldest"
	}
	return st
}

// familiesOf yields the family of each filter of a queue. A queue that drops its messages has none, because it shrinks.
func (b *baseline) familiesOf(st *state.Storage) iter.Seq2[state.StorageKey, string] {
	return func(yield func(state.StorageKey, string) bool) {
		if st.Kind != state.StorageSession && st.Kind != state.StorageShare || st.Drops || st.Bytes == 0 {
			return
		}
		for _, filter := range st.Filters {
			key := state.StorageKey{Kind: familyKind, Tenant: st.Tenant, Name: familyName(filter, true)}
			if !b.families[key] && len(b.families) >= namedFamilies {
				key.Name = familyName(filter, strings.HasPrefix(filter, "$")) // + does not match such a level
			}
			if len(b.families) < familiesMost {
				b.families[key] = true
			}
			if b.families[key] && !yield(key, filter) {
				return
			}
		}
	}
}

// familyName empties the levels of a filter that are no wildcards, except perhaps the first one.
func familyName(filter string, keepFirst bool) string {
	levels := strings.Split(filter, "/")
	for i, level := range levels {
		if level != "+" && level != "#" && (i > 0 || !keepFirst) {
			levels[i] = ""
		}
	}
	return strings.Join(levels, "/")
}

// cover returns the narrowest filter that includes two filters of one family.
func cover(a, b string) string {
	levels := strings.Split(a, "/")
	for i, level := range strings.Split(b, "/") {
		if level != levels[i] {
			levels[i] = "+"
		}
	}
	return strings.Join(levels, "/")
}

// byGrowth lists a survey, beginning with what has grown most.
func byGrowth(all map[state.StorageKey]*usage) []*usage {
	return slices.SortedFunc(maps.Values(all), func(a, b *usage) int {
		return cmp.Or(cmp.Compare(b.grown, a.grown), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Tenant, b.Tenant))
	})
}

func (u *usage) name() string {
	what := "small session queues" + u.Name
	switch u.Kind {
	case familyKind:
		what = fmt.Sprintf("the queues for %q", u.Filters[0])
	case state.StorageSession:
		what = fmt.Sprintf("the queue of session %q", u.Name)
	case state.StorageShare:
		what = fmt.Sprintf("the queue of shared subscription %q", u.Name)
	case state.StorageStream:
		what = fmt.Sprintf("stream %q", u.Name)
	case state.StorageDelayed:
		what = "the delayed messages"
	case state.StorageRetained:
		what = "the retained messages"
	}
	return what + ofTenant(u.Tenant)
}
