package state

import "hash/maphash"

// minRouteSlots is the size of the smallest routeIndex. It is a power of two.
const minRouteSlots = 8

// routeIndex finds the routes of a tenant by their filters. It is a hash table with linear probing. A Go map would
// repeat each filter's string header, take three times the memory, and never shrink.
type routeIndex struct {
	seed  maphash.Seed
	slots []*route
	tags  []uint8 // 0 for an empty slot. A probe reads a route only if its tag fits.
	n     int
}

func newRouteIndex() routeIndex {
	x := routeIndex{seed: maphash.MakeSeed()}
	x.resize(minRouteSlots)
	return x
}

func routeTag(hash uint32) uint8 { return uint8(hash>>24) | 1 }

func (x *routeIndex) wrap(i uint32) uint32 { return i & uint32(len(x.slots)-1) }

// get returns the route of a filter, or nil.
func (x *routeIndex) get(filter string) *route {
	return probeRoutes(x, filter, uint32(maphash.String(x.seed, filter)))
}

// ofTopic returns the route whose filter equals a topic, or nil.
func (x *routeIndex) ofTopic(topic []byte) *route {
	return probeRoutes(x, topic, uint32(maphash.Bytes(x.seed, topic)))
}

func probeRoutes[S string | []byte](x *routeIndex, filter S, hash uint32) *route {
	for i := x.wrap(hash); x.tags[i] != 0; i = x.wrap(i + 1) {
		if x.tags[i] == routeTag(hash) && x.slots[i].filter == string(filter) {
			return x.slots[i]
		}
	}
	return nil
}

// add inserts a route whose filter is new.
func (x *routeIndex) add(r *route) {
	if x.n++; x.n*4 > len(x.slots)*3 {
		x.resize(2 * len(x.slots))
	}
	r.indexHash = uint32(maphash.String(x.seed, r.filter))
	x.place(r)
}

func (x *routeIndex) place(r *route) {
	i := x.wrap(r.indexHash)
	for x.tags[i] != 0 {
		i = x.wrap(i + 1)
	}
	x.slots[i], x.tags[i] = r, routeTag(r.indexHash)
}

// remove deletes a route, if the index has it.
func (x *routeIndex) remove(r *route) {
	gap := x.wrap(r.indexHash)
	for ; x.slots[gap] != r; gap = x.wrap(gap + 1) {
		if x.slots[gap] == nil {
			return
		}
	}
	for i := x.wrap(gap + 1); x.tags[i] != 0; i = x.wrap(i + 1) {
		if x.wrap(i-x.slots[i].indexHash) >= x.wrap(i-gap) { // its probe would stop at the gap
			x.slots[gap], x.tags[gap] = x.slots[i], x.tags[i]
			gap = i
		}
	}
	x.slots[gap], x.tags[gap] = nil, 0
	if x.n--; len(x.slots) > minRouteSlots && x.n*8 < len(x.slots) {
		x.resize(len(x.slots) / 2)
	}
}

func (x *routeIndex) resize(size int) {
	old := *x
	x.slots, x.tags = make([]*route, size), make([]uint8, size)
	for r := range old.all {
		x.place(r)
	}
}

// all yields the routes in an order that differs between replicas. The index must not change meanwhile.
func (x *routeIndex) all(yield func(*route) bool) {
	for _, r := range x.slots {
		if r != nil && !yield(r) {
			return
		}
	}
}
