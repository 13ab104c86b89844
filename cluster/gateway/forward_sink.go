package gateway

import (
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/msgtime"
	"github.com/flotilla-mqtt/flotilla/cluster/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// forwardSink is the receiving end of all forwards to this node.
type forwardSink struct {
	self    func() uint64 // this node's incarnation
	deliver func(f *forwarded, m *command.Message)
	// payload attaches the payload that the source uploaded before the message. It may be nil if no payloads
	// are transferred separately.
	payload func(from string, inc uint64, m *command.Message) bool
	// stampOf is group.Set.StampOf. It may be nil if no forward has a stamp.
	stampOf func(node string) msgtime.Stamp

	mu      sync.Mutex
	sources map[string]*forwardSource
	origins map[uint32]*originSeen
}

// forwardSource is the position in the stream from one node to one incarnation of this node.
type forwardSource struct {
	target, inc, seq uint64
}

func newForwardSink(self func() uint64, deliver func(*forwarded, *command.Message)) *forwardSink {
	return &forwardSink{self: self, deliver: deliver, sources: map[string]*forwardSource{}, origins: map[uint32]*originSeen{}}
}

// HandleForward delivers a frame of forwards from another node, and confirms it.
func (gw *Gateway) HandleForward(from string, payload []byte, reply func([]byte, error)) {
	err := gw.sink.handle(from, payload)
	if reply != nil {
		reply(nil, err)
	}
}

// handle processes one frame. It returns nil if every message in it has been delivered, now or from an
// earlier copy of the frame.
func (s *forwardSink) handle(from string, frame []byte) error {
	d := wire.Dec{B: frame}
	h := forwardHeader{targetInc: d.Uint(), sourceInc: d.Uint(), seq: d.Uint()}
	if d.Bad {
		return wire.ErrMalformed
	}
	if inc := s.self(); inc == 0 || h.targetInc != inc {
		return errForwardStale
	}
	fresh, err := s.advance(from, h)
	if err != nil || !fresh {
		return err
	}
	var f forwarded
	var now msgtime.Stamp
	for len(d.B) > 0 {
		readForwarded(&d, &f)
		if d.Bad {
			return wire.ErrMalformed
		}
		m, err := command.DecodeMessage(f.raw)
		if err != nil {
			return wire.ErrMalformed
		}
		// A duplicate has its own upload. Claiming it lets the spool delete the file.
		complete := s.payload == nil || s.payload(from, h.sourceInc, &m)
		if f.origin.Shard != 0 && !s.keepUnserved(&f) {
			continue
		}
		if !complete {
			return wire.ErrMalformed // the source uploads every part first, so the upload must have expired
		}
		if f.routedAt != 0 {
			if now == 0 {
				now = s.stampOf(from)
			}
			m.LateMS = lateMS(f.lateMS + now.Since(f.routedAt))
		}
		s.deliver(&f, &m)
	}
	return nil
}

// advance updates a source's position. The frames of a source arrive in order on one link, so the position
// can be updated before the messages are delivered.
func (s *forwardSink) advance(from string, h forwardHeader) (fresh bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	src := s.sources[from]
	if src == nil {
		src = new(forwardSource)
		s.sources[from] = src
	}
	// This node may have begun a new incarnation since handle checked the frame. A position in the old stream
	// means nothing in the new one.
	if h.targetInc > src.target {
		*src = forwardSource{target: h.targetInc}
	}
	if h.targetInc < src.target || h.sourceInc < src.inc {
		return false, errForwardStale
	}
	if h.sourceInc > src.inc {
		src.inc, src.seq = h.sourceInc, 0
	}
	switch {
	case h.seq <= src.seq:
		return false, nil
	case h.seq > src.seq+1:
		return false, errForwardGap
	}
	src.seq = h.seq
	return true, nil
}

// reset forgets all sources when a new incarnation of this node starts.
func (s *forwardSink) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sources = map[string]*forwardSource{}
}

// keepUnserved removes from a forward the recipients that already have its originated message, and reports whether
// any remain. A second forward is not always a duplicate: a shared subscription may have fallen back to this node.
func (s *forwardSink) keepUnserved(f *forwarded) bool {
	if !f.plain && len(f.picks) == 0 { // the forward carries only its origin key; see publish.Fence
		s.seenBy(f.origin, sharePick{})
		return false
	}
	f.plain = f.plain && !s.seenBy(f.origin, sharePick{})
	f.picks = slices.DeleteFunc(f.picks, func(p sharePick) bool { return s.seenBy(f.origin, p) })
	return f.plain || len(f.picks) > 0
}

// originCopy is an originated message for one shared subscription or, with the zero pick, for all other subscribers.
type originCopy struct {
	seq  uint64
	pick sharePick
}

// originSeen records which originated messages of one shard were delivered here: all numbers below low, and
// the numbers in the set above.
type originSeen struct {
	low   uint64
	above map[originCopy]struct{}
}

// seenBy records one copy of an originated message, and reports whether it was delivered before. The source
// guarantees that all sequences below Low are complete.
func (s *forwardSink) seenBy(key command.OriginKey, pick sharePick) bool {
	shard, seq, low := key.Shard, key.Seq, key.Low
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.origins[shard]
	if o == nil {
		o = &originSeen{above: map[originCopy]struct{}{}}
		s.origins[shard] = o
	}
	if low > o.low {
		o.low = low
		for k := range o.above {
			if k.seq < low {
				delete(o.above, k)
			}
		}
	}
	if seq < o.low {
		return true
	}
	if _, ok := o.above[originCopy{seq, pick}]; ok {
		return true
	}
	o.above[originCopy{seq, pick}] = struct{}{}
	return false
}
