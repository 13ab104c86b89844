package event

import (
	"context"
	"encoding/base64"
	"fmt"
	"iter"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// pageWait is how long a node waits for an event before it answers with an empty page.
	pageWait = 5 * time.Second
	// retryAfter is the pause after a node did not answer.
	retryAfter = 500 * time.Millisecond
	// askTimeout bounds a question while a reader waits for the answer.
	askTimeout = time.Second
	// membersEvery is how often a stream looks for new nodes.
	membersEvery = time.Second
)

// Position is how far a stream has read the events of one node.
type Position struct {
	// Start is the process of the node to which the positions belong. With 0 the node was
	// never reached, and Node is the time in unix ms from which on its events are wanted.
	Start   uint64 `json:"start"`
	Node    uint64 `json:"node"`
	Clients uint64 `json:"clients"`
}

// cursor is how far a stream has read the events of the whole cluster.
type cursor struct {
	control uint64
	nodes   map[string]Position
}

// String is the id of an event. Users need not understand it; they send it back to go on behind the event.
func (v *cursor) String() string {
	var b strings.Builder
	b.WriteString("1 " + strconv.FormatUint(v.control, 36))
	for _, id := range slices.Sorted(maps.Keys(v.nodes)) {
		p := v.nodes[id]
		fmt.Fprintf(&b, " %s=%s.%s.%s", url.QueryEscape(id), strconv.FormatUint(p.Start, 36), strconv.FormatUint(p.Node, 36), strconv.FormatUint(p.Clients, 36))
	}
	return base64.RawURLEncoding.EncodeToString([]byte(b.String()))
}

// maxIDBytes bounds an id that a user sends.
const maxIDBytes = 64 << 10

// parseCursor is the inverse of String. It reports false if id is not one of an event.
func parseCursor(id string) (cursor, bool) {
	v := cursor{nodes: map[string]Position{}}
	raw, err := base64.RawURLEncoding.DecodeString(id)
	parts := strings.Split(string(raw), " ")
	if err != nil || len(id) > maxIDBytes || len(parts) < 2 || parts[0] != "1" {
		return v, false
	}
	if v.control, err = strconv.ParseUint(parts[1], 36, 64); err != nil {
		return v, false
	}
	for _, part := range parts[2:] {
		name, nums, ok := strings.Cut(part, "=")
		three := strings.Split(nums, ".")
		node, err := url.QueryUnescape(name)
		if !ok || err != nil || len(three) != 3 {
			return v, false
		}
		var p Position
		for i, to := range []*uint64{&p.Start, &p.Node, &p.Clients} {
			if *to, err = strconv.ParseUint(three[i], 36, 64); err != nil {
				return v, false
			}
		}
		v.nodes[node] = p
	}
	return v, true
}

// Query asks a node for its events.
type Query struct {
	Filter Filter `json:"filter"`
	// Pos is where to go on with the events of the node, nil for none of them.
	// Now asks only for the position at which the node stands.
	Pos *Position `json:"pos,omitempty"`
	Now bool      `json:"now,omitempty"`
	// Control asks for the events of the control group behind this position, nil for none of them.
	Control *uint64 `json:"control,omitempty"`
	WaitMS  int64   `json:"wait_ms,omitempty"`
}

// Page is the answer of a node: its events, and the positions behind them.
type Page struct {
	Pos     Position     `json:"pos"`
	Control uint64       `json:"control,omitempty"`
	Events  []view.Event `json:"events,omitempty"`
	Gaps    []Gap        `json:"gaps,omitempty"`
	// At has for each event the ring from which it comes, and its position there.
	At []RingPosition `json:"at,omitempty"`
	// ControlGap says that events of the control group are missing here.
	ControlGap *Gap `json:"control_gap,omitempty"`

	node string
}

// RingPosition is the place of an event in a ring.
type RingPosition struct {
	Ring byte   `json:"r"`
	Pos  uint64 `json:"p"`
}

// byTime goes through the events of several rings in the order of time. It never goes back in a ring,
// although a clock may be set back: a reader that goes on behind an event must have had all events before it.
func byTime(parts [][]entry) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for {
			next := -1
			for i, part := range parts {
				if len(part) > 0 && (next < 0 || part[0].At.UnixNano() < parts[next][0].At.UnixNano()) {
					next = i
				}
			}
			if next < 0 || !yield(&parts[next][0]) {
				return
			}
			parts[next] = parts[next][1:]
		}
	}
}

// Stream gives one reader the events of the whole cluster. Its methods are for one goroutine.
type Stream struct {
	ev     *Log
	peers  Peers
	tenant string // whose place the stream has
	filter Filter
	cursor cursor
	pages  chan *Page      // not buffered, so that a slow reader leaves the events in the rings
	ctx    context.Context // of the stream; ends its goroutines
	cancel context.CancelFunc
	wg     sync.WaitGroup
	once   sync.Once
}

// Peers are the nodes of the cluster, as far as a stream needs them.
type Peers interface {
	// Members returns all nodes that are not removed, and whether each is up.
	Members() map[string]bool
	// AskEvents sends a question to another node, and returns the answer.
	AskEvents(ctx context.Context, node string, q *Query) (*Page, error)
}

// Open begins a stream for q. The stream ends with life; the caller must close
// it. Errors: *view.Refusal, ErrTooMany.
func (ev *Log) Open(ctx, life context.Context, q view.EventQuery, peers Peers) (view.EventStream, error) {
	f, err := newFilter(q.Types, q.Client)
	if err != nil {
		return nil, err
	}
	vec := cursor{nodes: map[string]Position{}}
	if q.After != "" {
		var ok bool
		if vec, ok = parseCursor(q.After); !ok {
			return nil, view.Refuse(view.CodeInvalid, "invalid event ID %.40q: omit Last-Event-ID to start "+
				"with new events", q.After)
		}
	}
	tenant := view.TenantOf(ctx)
	if view.NamesTenant(ctx) || q.Client != "" { // a client id names a client only within a tenant
		f.Tenant = &tenant
	}
	if err := ev.streams.take(tenant); err != nil {
		return nil, err
	}
	ev.met.streams.Inc()
	s := &Stream{ev: ev, peers: peers, tenant: tenant, filter: f, cursor: vec, pages: make(chan *Page)}
	s.ctx, s.cancel = context.WithCancel(life)
	if q.After == "" {
		s.beginNow(ctx)
	}
	s.run()
	return s, nil
}

// beginNow asks every node for its position. A node that does not answer is
// asked later for the events from now on.
func (s *Stream) beginNow(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	now := Position{Node: uint64(s.ev.now())}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for id, up := range s.peers.Members() {
		wg.Go(func() { // a node that is down may have lost its lease only, and still has its events
			pos, control := now, uint64(0)
			if p, err := s.ask(ctx, id, &Query{Now: true}); err == nil {
				pos, control = p.Pos, p.Control
			} else if !up && id != s.ev.node {
				return // the node begins with new events when it comes up
			}
			mu.Lock()
			defer mu.Unlock()
			s.cursor.nodes[id] = pos
			if id == s.ev.node {
				s.cursor.control = control
			}
		})
	}
	wg.Wait()
	if _, ok := s.cursor.nodes[s.ev.node]; !ok { // not a member yet
		p := s.ev.Page(ctx, &Query{Now: true})
		s.cursor.nodes[s.ev.node], s.cursor.control = p.Pos, p.Control
	}
}

func (s *Stream) ask(ctx context.Context, node string, q *Query) (*Page, error) {
	if node == s.ev.node {
		return s.ev.Page(ctx, q), nil
	}
	p, err := s.peers.AskEvents(ctx, node, q)
	if err == nil && len(p.At) != len(p.Events) {
		err = wire.ErrMalformed
	}
	return p, err
}

// othersUp returns the other nodes that are up.
func (s *Stream) othersUp() (ids []string) {
	for id, up := range s.peers.Members() {
		if up && id != s.ev.node {
			ids = append(ids, id)
		}
	}
	return ids
}

// forgotten reports whether id is an ephemeral gateway that is no longer a member.
func (s *Stream) forgotten(id string) bool {
	if !command.Ephemeral(id) || id == s.ev.node {
		return false
	}
	_, member := s.peers.Members()[id]
	return !member
}

// run follows every node that is up, until the stream ends.
func (s *Stream) run() {
	// Next changes the positions of s, so these are copies.
	followed, known, control := map[string]bool{}, maps.Clone(s.cursor.nodes), s.cursor.control
	follow := func(id string) {
		if followed[id] {
			return
		}
		followed[id] = true
		s.wg.Go(func() { s.follow(id, known[id], control) }) // no position: all that the node still has
	}
	follow(s.ev.node)
	for _, id := range s.othersUp() {
		follow(id)
	}
	s.wg.Go(func() {
		for local.Sleep(s.ctx, membersEvery) == nil {
			maps.DeleteFunc(followed, func(id string, _ bool) bool { return s.forgotten(id) })
			for _, id := range s.othersUp() {
				follow(id)
			}
		}
	})
}

// follow asks one node for its events, again and again, and hands the pages to
// the reader. The stream's own node also tells the events of the control group.
func (s *Stream) follow(id string, pos Position, control uint64) {
	q := Query{Filter: s.filter, Pos: &pos, WaitMS: pageWait.Milliseconds()}
	if id == s.ev.node {
		q.Control = &control
	}
	for s.ctx.Err() == nil {
		p, err := s.ask(s.ctx, id, &q)
		if err != nil {
			if s.forgotten(id) || local.Sleep(s.ctx, retryAfter) != nil {
				return
			}
			continue
		}
		if p.ControlGap != nil {
			s.mend(p, control)
		}
		p.node = id
		select {
		case s.pages <- p:
		case <-s.ctx.Done():
			return
		}
		pos = p.Pos
		if q.Control != nil {
			control = p.Control
		}
	}
}

// mend asks other nodes for events of the control group that this node does not
// have. A node that has just started has none.
func (s *Stream) mend(p *Page, from uint64) {
	ctx, cancel := context.WithTimeout(s.ctx, askTimeout)
	defer cancel()
	for _, id := range s.othersUp() {
		other, err := s.ask(ctx, id, &Query{Filter: s.filter, Control: &from})
		if err != nil || other.ControlGap != nil || other.Control < from {
			continue
		}
		// The list of the other node replaces the part that this node had.
		var events []view.Event
		var at []RingPosition
		for i := range p.Events {
			if p.At[i].Ring != ringControl {
				events, at = append(events, p.Events[i]), append(at, p.At[i])
			}
		}
		p.Events, p.At = append(other.Events, events...), append(other.At, at...)
		p.Control, p.ControlGap = other.Control, nil
		return
	}
}

// Next waits for events until ctx ends. It returns them with the id from which to go on. When
// ctx ends that is no error: there are no events, but the id may have moved. Errors: ErrStopped.
func (s *Stream) Next(ctx context.Context) (list []view.Event, id string, err error) {
	select {
	case p := <-s.pages:
		return s.take(p), s.cursor.String(), nil
	case <-ctx.Done():
		return nil, s.cursor.String(), nil
	case <-s.ctx.Done():
		return nil, s.cursor.String(), local.ErrStopped
	}
}

// take gives every event of a page its id. Before the events it reports the gaps.
func (s *Stream) take(p *Page) []view.Event {
	if _, known := s.cursor.nodes[p.node]; !known { // event IDs must not grow with every gateway that ever ran
		maps.DeleteFunc(s.cursor.nodes, func(id string, _ Position) bool { return s.forgotten(id) })
	}
	pos := s.cursor.nodes[p.node]
	if pos.Start != p.Pos.Start {
		pos = Position{Start: p.Pos.Start}
	}
	var out []view.Event
	gaps := p.Gaps
	if p.ControlGap != nil {
		gaps = append(gaps, *p.ControlGap)
	}
	s.cursor.nodes[p.node] = pos
	for _, g := range gaps {
		data := map[string]any{"missed": nil}
		if g.Missed >= 0 {
			data["missed"] = g.Missed
			s.ev.met.missed.Add(float64(g.Missed))
		}
		out = append(out, view.Event{ID: s.cursor.String(), Type: view.EventLost, At: time.Now().UTC(), Node: p.node, Reason: g.Reason, Data: data})
	}
	for i := range p.Events {
		e := p.Events[i]
		switch at := p.At[i]; at.Ring {
		case ringControl:
			s.cursor.control = at.Pos
		case ringNode:
			pos.Node = at.Pos
		case ringClients:
			pos.Clients = at.Pos
		}
		s.cursor.nodes[p.node] = pos
		e.ID = s.cursor.String()
		out = append(out, e)
	}
	s.cursor.nodes[p.node] = p.Pos
	if p.node == s.ev.node {
		s.cursor.control = max(s.cursor.control, p.Control)
	}
	return out
}

// Close ends the stream. More calls do nothing.
func (s *Stream) Close() {
	s.once.Do(func() {
		s.cancel()
		s.wg.Wait()
		s.ev.streams.free(s.tenant)
		s.ev.met.streams.Dec()
	})
}
