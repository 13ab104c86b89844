package trace

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

const (
	// lease is how long a capture outlives its last poll.
	lease = 10 * time.Second
	// pollWait is how long a poll waits for a record.
	pollWait = time.Second
	// maxTraces bounds the captures of a node. Every trace runs on every node, so it also bounds the traces
	// of the cluster. The keys of one tenant may have maxPerTenant of them, and those of all tenants
	// maxOfTenants, so that tenants cannot lock the cluster's operators out. Topic watches have the same
	// limits, and are counted apart. Those of viewers count with the tenants'.
	maxTraces, maxOfTenants, maxPerTenant = 16, 12, 3
)

// Parts are what a Service needs from its node.
type Parts struct {
	// Ctx ends when the node stops.
	Ctx    context.Context
	NodeID string
	Clock  func() time.Time
	// Members returns the nodes that may serve clients, whether or not they are up.
	Members func() []string
	// Ask sends an RPC to a node, which may be this one.
	Ask func(ctx context.Context, node string, number byte, body []byte) ([]byte, error)
	// SetTap is session.Server.SetTap.
	SetTap func(session.PacketTap)
	// SetWatch is gateway.Gateway.SetWatch.
	SetWatch func(WatchFn)
	Retained RetainedFn
}

// WatchFn is gateway.WatchFn.
type WatchFn = func(tenant string, m *command.Message) (accepted func())

// RetainedFn returns a page of retained messages in the order of topics, and the position of the next page.
type RetainedFn func(ctx context.Context, q *session.RetainedQuery) (page []Stored, next string, err error)

// Service runs the traces that were started on its node, and the captures of all traces.
type Service struct {
	parts Parts

	mu       sync.Mutex
	captures captures      // guarded by mu; replaced, never changed
	woken    chan struct{} // guarded by mu; closed by Wake, nil while nobody waits
}

// New returns a Service. It starts no goroutine.
func New(p Parts) *Service { return &Service{parts: p} }

// Register registers the RPCs that a Service answers.
func (s *Service) Register(q *wire.Questions) {
	q.Handle(wire.AskTrace, s.answer)
	q.Handle(wire.AskWatch, s.answer)
}

// Wake makes running traces look for new and restarted nodes at once. A node registers with the control group
// before it accepts clients, so a call after each change of that group lets a trace see their CONNECTs.
func (s *Service) Wake() {
	s.mu.Lock()
	woken := s.woken
	s.woken = nil
	s.mu.Unlock()
	if woken != nil {
		close(woken)
	}
}

// nextWake returns a channel that the next call of Wake closes.
func (s *Service) nextWake() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.woken == nil {
		s.woken = make(chan struct{})
	}
	return s.woken
}

// captures is the tap of the session server.
type captures []*capture

// Observe implements session.PacketTap.
func (cs captures) Observe(e session.TapEvent) {
	for _, c := range cs {
		c.observe(&e)
	}
}

// The actions of a poll. All but actionClose renew the lease.
const (
	actionOpen  = "open"  // create the capture unless it exists
	actionFetch = "fetch" // return records, and wait for one if there is none
	actionRenew = "renew" // return nothing: the reader is behind
	actionClose = "close" // remove the capture
)

// poll is the request of wire.AskTrace and wire.AskWatch. Repeating one has no further effect.
type poll struct {
	ID     string `json:"id"`
	Action string `json:"action"`
	// Selector is set for actionOpen.
	Selector *selector `json:"selector,omitempty"`
	// After is the number of the last record that the serving node has received.
	After uint64 `json:"after,omitempty"`
	// Ended says that the time is over: the capture records nothing more, and a fetch does not wait.
	Ended bool `json:"ended,omitempty"`
}

// reply is the reply to a poll.
type reply struct {
	Records []view.TraceRecord `json:"records,omitempty"`
	Last    uint64             `json:"last,omitempty"`
	// Unknown says that the capture does not exist: its lease has expired, or the node has restarted.
	Unknown bool `json:"unknown,omitempty"`
	// Refused says why the capture was not created.
	Refused string `json:"refused,omitempty"`
}

func (s *Service) answer(ctx context.Context, d *wire.Dec) ([]byte, error) {
	var p poll
	if err := json.Unmarshal(d.B, &p); err != nil || p.Action == actionOpen && p.Selector == nil {
		return nil, wire.ErrMalformed
	}
	return json.Marshal(s.handle(ctx, &p))
}

func (s *Service) handle(ctx context.Context, p *poll) reply {
	switch p.Action {
	case actionOpen:
		return reply{Refused: s.open(p.ID, p.Selector)}
	case actionClose:
		s.remove(p.ID)
		return reply{}
	}
	c := s.renew(p.ID)
	if c == nil {
		return reply{Unknown: true}
	}
	if p.Ended {
		c.ended.Store(true)
	}
	if p.Action != actionFetch {
		return reply{}
	}
	records, last, changed := c.take(p.After)
	if len(records) == 0 && !p.Ended {
		select {
		case <-changed:
			records, last, _ = c.take(p.After)
		case <-time.After(pollWait):
		case <-ctx.Done():
		}
	}
	return reply{Records: records, Last: last}
}

// yields reports whether a capture must leave some slots to the cluster's operators.
func (s *selector) yields() bool { return s.Owner != "" || s.Watch && s.PayloadBytes == 0 }

// open creates a capture, or says which limit prevents that.
func (s *Service) open(id string, sel *selector) (refused string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, own, ofTenants := 0, 0, 0
	for _, c := range s.captures {
		if c.id == id {
			c.expiry.Reset(lease)
			return ""
		}
		if c.sel.Watch != sel.Watch {
			continue
		}
		if all++; c.sel.yields() {
			ofTenants++
		}
		if c.sel.Owner == sel.Owner {
			own++
		}
	}
	kinds := "traces"
	if sel.Watch {
		kinds = "topic watches"
	}
	switch {
	case sel.Owner != "" && own >= maxPerTenant:
		return fmt.Sprintf("the keys of this tenant already run %d %s", maxPerTenant, kinds)
	case all >= maxTraces, sel.yields() && ofTenants >= maxOfTenants:
		return "the cluster already runs its maximum number of " + kinds
	}
	c := &capture{id: id, sel: *sel, node: s.parts.NodeID, clock: s.parts.Clock}
	c.sel.PayloadBytes = min(max(sel.PayloadBytes, 0), view.TraceMaxPayloadBytes)
	if sel.Watch {
		c.sampler = newSampler()
	}
	c.expiry = time.AfterFunc(lease, func() { s.remove(id) })
	s.setLocked(append(slices.Clip(s.captures), c))
	return ""
}

// renew extends the lease of a capture and returns it, or returns nil.
func (s *Service) renew(id string) *capture {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.captures {
		if c.id == id {
			c.expiry.Reset(lease)
			return c
		}
	}
	return nil
}

func (s *Service) remove(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.captures, func(c *capture) bool { return c.id == id }); i >= 0 {
		s.captures[i].expiry.Stop()
		s.setLocked(slices.Concat(s.captures[:i], s.captures[i+1:]))
	}
}

func (s *Service) setLocked(cs captures) {
	s.captures = cs
	var (
		traces captures
		ws     watches
		tap    session.PacketTap
		watch  WatchFn
	)
	for _, c := range cs {
		if c.sel.Watch {
			ws = append(ws, c)
			watch = ws.observe
		} else {
			traces = append(traces, c)
			tap = traces
		}
	}
	s.parts.SetTap(tap)
	s.parts.SetWatch(watch)
}
