package router

import (
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// MaxPartitions is the highest number of queues that one shared subscription may have.
const MaxPartitions = 64

// Partition is one of the queues of a shared subscription. Partition 0 is called the home. The zero value is
// the only queue of a shared subscription that is not partitioned, so Count is never 1.
type Partition struct {
	Index, Count uint16
}

// Takes reports whether the messages of a topic belong to p. The mapping is frozen, because replicas must
// agree on it. It uses the upper half of the hash, and the strategy hash_topic the remainder of the whole.
func (p Partition) Takes(topic []byte) bool {
	return p.Count == 0 || (xxhash.Sum64(topic)>>32)%uint64(p.Count) == uint64(p.Index)
}

// Mark appends p to a string that contains no zero byte. Routes carry partitions as marked share names.
func (p Partition) Mark(s string) string {
	if p.Count == 0 {
		return s
	}
	return s + "\x00" + strconv.Itoa(int(p.Index)) + "/" + strconv.Itoa(int(p.Count))
}

// Key returns the key under which a shard stores p, given the whole $share filter. The key of the home is the
// filter itself, so that a member can find it without knowing the number of partitions.
func (p Partition) Key(filter string) string {
	if p.Index == 0 {
		return filter
	}
	return p.Mark(filter)
}

// CutPartition is the inverse of Mark and Key. It returns a string without a valid mark unchanged.
func CutPartition(s string) (plain string, p Partition) {
	plain, mark, marked := strings.Cut(s, "\x00")
	if !marked {
		return s, Partition{}
	}
	first, second, _ := strings.Cut(mark, "/")
	index, indexErr := strconv.ParseUint(first, 10, 16)
	count, countErr := strconv.ParseUint(second, 10, 16)
	if indexErr != nil || countErr != nil || count < 2 || count > MaxPartitions || index >= count {
		return s, Partition{}
	}
	return plain, Partition{Index: uint16(index), Count: uint16(count)}
}

// KeySlot is Slot for a key that may be that of a partition. Partitions follow their home at equal distances.
// A shard owns one range of slots, so they spread evenly over the shards, also after splits. The mapping is
// frozen.
func KeySlot(tenant, key string) uint16 {
	plain, p := CutPartition(key)
	slot := Slot(tenant, plain)
	if p.Index == 0 {
		return slot
	}
	return uint16((int(slot) + int(p.Index)*Slots/int(p.Count)) % Slots)
}

// Partitions returns the number of queues of a shared subscription, or 0 if it does not exist. filter is the
// plain filter.
func (t *Table) Partitions(tenant, filter, name string) (count int) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if routes := t.tenants[tenant]; routes != nil {
		routes.trie.At(filter, func(_ uint64, r *record) {
			for i := range r.groups {
				if plain, p := cutShareName(r.groups[i].Name); plain == name && p.Index == 0 {
					count = max(1, int(p.Count))
				}
			}
		})
	}
	return count
}

// choosePartitions keeps of each shared subscription the partition that takes the topic, under its plain
// name. It skips partitions whose home has another count: they belong to a predecessor that is being deleted.
func choosePartitions(groups []ShareRoute, topic []byte) []ShareRoute {
	if !slices.ContainsFunc(groups, func(g ShareRoute) bool { return strings.IndexByte(g.Name, 0) >= 0 }) {
		return groups
	}
	type share struct{ name, filter string }
	counts := make(map[share]uint16)
	for _, g := range groups {
		if name, p := CutPartition(g.Name); p.Index == 0 {
			counts[share{name, g.Filter}] = p.Count
		}
	}
	chosen := make([]ShareRoute, 0, len(counts)) // the cache keeps the result, so it must be small
	for _, g := range groups {
		name, p := CutPartition(g.Name)
		if count, known := counts[share{name, g.Filter}]; (!known || count == p.Count) && p.TakesFor(name, topic) {
			g.Name = name
			chosen = append(chosen, g)
		}
	}
	return chosen
}
