package state

import (
	"fmt"
	"math"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// maxOpened is how many connections a shard remembers, at about 100 bytes each.
	maxOpened = 1 << 13
)

// opened says when a client opened a connection.
type opened struct {
	client, node uint64 // hashes
	epoch        uint64
	applied      int64  // the shard's clock at the Connect
	ageMS        uint32 // of the connection at that time, or less
	at           int64  // see command.Connect.OpenedAt
}

// openedRing holds the latest connections of a shard, whether or not their sessions still exist.
type openedRing struct {
	list   []opened
	oldest int            // the position that is overwritten next, once list is full
	latest map[uint64]int // the position by client
	// sum is separate from that of the shard, because a backup does not restore connections.
	sum sum
}

func (o *opened) append(dst []byte) []byte {
	dst = putUvarint(putUvarint(putUvarint(dst, o.client), o.node), o.epoch)
	return putUvarint(putUvarint(putUvarint(dst, uint64(o.applied)), uint64(o.ageMS)), uint64(o.at))
}

func (o *opened) hash() uint64 {
	h := fold(fold(fold(keyOpened, o.client), o.node), o.epoch)
	return fold(fold(fold(h, uint64(o.applied)), uint64(o.ageMS)), uint64(o.at))
}

// add returns the position of the new entry.
func (r *openedRing) add(o opened) int {
	at := len(r.list)
	if at == 0 {
		r.latest = make(map[uint64]int)
	}
	if at < maxOpened {
		r.list = append(r.list, o)
	} else {
		at, r.oldest = r.oldest, (r.oldest+1)%maxOpened
		old := &r.list[at]
		if r.sum.sub(old.hash()); r.latest[old.client] == at {
			delete(r.latest, old.client)
		}
		*old = o
	}
	if other, ok := r.latest[o.client]; !ok || r.list[other].epoch < o.epoch { // a load is not in the order of epochs
		r.latest[o.client] = at
	}
	r.sum.add(o.hash())
	return at
}

func (s *Shard) openedBy(c *command.Connect) opened {
	return opened{
		client: xxhash.Sum64String(c.Key.Tenant + "\x00" + c.Key.ClientID), node: xxhash.Sum64String(c.Node),
		epoch: s.lastEpoch, applied: s.clock, ageMS: c.AgeMS, at: c.OpenedAt,
	}
}

// nextEpoch records a new connection, and returns its epoch.
func (s *Shard) nextEpoch(c *command.Connect) uint64 {
	s.lastEpoch++
	if s.ordersConnects() {
		o := s.openedBy(c)
		s.ops.add(storeOp{key: keyU64(s.ops.keySpace(9), keyOpened, uint64(s.opened.add(o))), value: o.append(make([]byte, 0, 48))})
	}
	return s.lastEpoch
}

// overtaken reports whether the client may have a connection that is newer than c, and returns the result for that
// case. ss is the client's session, or nil.
func (s *Shard) overtaken(ss *session, c *command.Connect) (command.Result, bool) {
	res := command.Result{Code: command.StaleEpoch, Epoch: s.lastEpoch}
	stale := c.Since != 0 && ss != nil && ss.epoch >= c.Since
	if c.Since == 0 || !s.ordersConnects() {
		return res, stale
	}
	var last opened
	this, r := s.openedBy(c), &s.opened
	if at, ok := r.latest[this.client]; ok {
		// The shard's clock stops during an outage, so the clock of a common node is more exact.
		if last = r.list[at]; last.node == this.node && last.at != 0 && last.at < this.at {
			return res, false
		}
	} else if len(r.list) == maxOpened { // a forgotten connection precedes the oldest entry
		last.epoch, last.applied = r.list[r.oldest].epoch, r.list[r.oldest].applied
	} else if stale && ss.owner != nil { // it connected below this feature level, so before the first entry
		if last.applied = s.clock; len(r.list) > 0 {
			last.applied = r.list[0].applied
		}
	}
	res.AgeMS = uint32(min(max(0, s.clock-last.applied)+int64(last.ageMS), math.MaxUint32))
	return res, stale || last.epoch >= c.Since
}

func (s *Shard) loadOpened(k, v []byte) error {
	r, ring := recordReader{b: v}, &s.opened
	if len(k) != 9 || beUint64(k[1:]) != uint64(len(ring.list)) || len(ring.list) == maxOpened {
		return fmt.Errorf("key %x: %w", k, ErrCorrupt)
	}
	o := opened{client: r.uint(), node: r.uint(), epoch: r.uint(), applied: r.int(), ageMS: r.u32(), at: r.int()}
	if at := ring.add(o); o.epoch < ring.list[ring.oldest].epoch {
		ring.oldest = at
	}
	return r.err("recent connection")
}
