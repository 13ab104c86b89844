package gateway

import (
	"hash/maphash"
	"sync"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/msgtime"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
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
	// overtaken counts a message that is dropped because a later one was delivered. It may be nil.
	overtaken func(tenant string, m *command.Message)
	seed      maphash.Seed

	mu      sync.Mutex
	sources map[string]*forwardSource
	origins map[uint32]*originSeen
}

// forwardSource is the position in the stream from one node to one incarnation of this node.
type forwardSource struct {
	target, inc, seq uint64
}

func newForwardSink(self func() uint64, deliver func(*forwarded, *command.Message)) *forwardSink {
	return &forwardSink{
		self: self, deliver: deliver, seed: maphash.MakeSeed(),
		sources: map[string]*forwardSource{}, origins: map[uint32]*originSeen{},
	}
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
		if f.origin.Shard != 0 && !s.keepUnserved(&f, &m) {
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
