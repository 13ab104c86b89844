package gateway

import (
	"hash/maphash"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// keepUnserved removes from a forward the recipients that must not get its originated message, and reports whether
// any remain. A second forward is not always a duplicate: a shared subscription may have fallen back to this node.
func (s *forwardSink) keepUnserved(f *forwarded, m *command.Message) bool {
	if !f.plain && len(f.picks) == 0 { // the forward carries only its origin key; see publish.Fence
		s.record(f.origin, sharePick{}, 0)
		return false
	}
	f.plain = f.plain && !s.skips(f.origin, sharePick{}, f.tenant, m)
	f.picks = slices.DeleteFunc(f.picks, func(p sharePick) bool { return s.skips(f.origin, p, f.tenant, m) })
	return f.plain || len(f.picks) > 0
}

// skips records one copy of an originated message, and reports whether it must not be delivered. That is so for a
// duplicate, and for a QoS 0 message that a later one of its series has overtaken (I4, I14). A shard forgets a QoS 0
// message that is stuck in a cut link (see unlessSilent), so the shard's next leader can overtake it.
func (s *forwardSink) skips(key command.OriginKey, pick sharePick, tenant string, m *command.Message) bool {
	var series uint64
	if m.Version != 0 { // the relayed messages of a topic have one order, whatever their publisher and QoS
		series = maphash.Comparable(s.seed, originSeries{tenant, "", maphash.Bytes(s.seed, m.Topic), pick})
	} else if m.QoS == 0 {
		series = maphash.Comparable(s.seed, originSeries{tenant, m.Publisher, maphash.Bytes(s.seed, m.Topic), pick})
	}
	seen, overtaken := s.record(key, pick, series)
	overtaken = overtaken && m.QoS == 0
	if overtaken && s.overtaken != nil {
		s.overtaken(tenant, m)
	}
	return seen || overtaken
}

// originCopy is an originated message for one shared subscription or, with the zero pick, for all other subscribers.
type originCopy struct {
	seq  uint64
	pick sharePick
}

// originSeries identifies the copies that must arrive in order.
type originSeries struct {
	tenant, publisher string
	topic             uint64
	pick              sharePick
}

// originSeen records which originated messages of one shard were delivered here: all numbers below low, and
// the numbers in the set above.
type originSeen struct {
	low   uint64
	above map[originCopy]struct{}
	// latest has the highest of those numbers for the hash of each originSeries.
	latest map[uint64]uint64
}

// record notes one copy of an originated message, whose series is 0 if it cannot be overtaken. The source guarantees
// that all sequences below Low are complete.
func (s *forwardSink) record(key command.OriginKey, pick sharePick, series uint64) (seen, overtaken bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.origins[key.Shard]
	if o == nil {
		o = &originSeen{above: map[originCopy]struct{}{}, latest: map[uint64]uint64{}}
		s.origins[key.Shard] = o
	}
	if key.Low > o.low {
		o.low = key.Low
		maps.DeleteFunc(o.above, func(c originCopy, _ struct{}) bool { return c.seq < o.low })
		maps.DeleteFunc(o.latest, func(_, seq uint64) bool { return seq < o.low })
	}
	if _, ok := o.above[originCopy{key.Seq, pick}]; ok || key.Seq < o.low {
		return true, false
	}
	o.above[originCopy{key.Seq, pick}] = struct{}{}
	if o.latest[series] > key.Seq {
		return false, true
	}
	if series != 0 {
		o.latest[series] = key.Seq
	}
	return false, false
}
