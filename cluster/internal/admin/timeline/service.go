package timeline

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// maxRequests limits the requests that a node coordinates at a time, and with them the memory for their
	// pages. Requests for a named tenant get at most half, so that tenants cannot lock out the operators.
	maxRequests = 8
	// maxSearches limits the searches that a node runs in its own journal at a time.
	maxSearches = 2
	// admitWait is how long a request waits for its turn before it is refused.
	admitWait = 2 * time.Second
)

// Recent returns the newest events that the nodes have in memory.
type Recent func(ctx context.Context, q view.EventQuery, node string, limit int) (view.RecentEvents, error)

// member is a node of the cluster. If absent is set, it says why the node is not asked.
type member struct{ id, absent string }

// Service queries the journals of all nodes, and answers their queries of this node's journal.
type Service struct {
	// Flush writes the summaries that the node has not added to its journal yet. Set it before Register.
	Flush func()

	nodeID   string
	journal  *journal.Journal
	recent   Recent
	now      func() time.Time
	led      func() []uint32 // the shards that this node leads
	members  func() []member
	ask      func(ctx context.Context, node string, body []byte) ([]byte, error)
	askDrops func(ctx context.Context, node string, body []byte) ([]byte, error)
	excluded func() []string // the names of the tenants whose messages are not recorded

	requests, tenantRequests, searches semaphore
}

// New returns the service of a node.
func New(peers *ask.Peers, groups *group.Set, recent Recent) *Service {
	s := newService(peers.NodeID, peers.Journal)
	s.recent, s.now = recent, peers.Cfg.Clock
	s.members = func() []member { return membersOf(peers, groups) }
	s.led = func() (shards []uint32) {
		for _, l := range groups.LedShards() {
			shards = append(shards, l.Shard)
		}
		return shards
	}
	s.ask = func(ctx context.Context, node string, body []byte) ([]byte, error) {
		return peers.Ask(ctx, node, wire.AskJournal, body)
	}
	s.askDrops = func(ctx context.Context, node string, body []byte) ([]byte, error) {
		return peers.Ask(ctx, node, wire.AskDrops, body)
	}
	s.excluded = func() []string { return setting.JournalExcludes(groups.View()) }
	return s
}

func newService(nodeID string, j *journal.Journal) *Service {
	return &Service{
		Flush: func() {}, nodeID: nodeID, journal: j, requests: make(semaphore, maxRequests),
		tenantRequests: make(semaphore, maxRequests/2), searches: make(semaphore, maxSearches),
	}
}

// Register registers the requests that the service answers.
func (s *Service) Register(q *wire.Questions) {
	q.Handle(wire.AskJournal, func(ctx context.Context, d *wire.Dec) ([]byte, error) { return s.answer(ctx, d.B) })
	q.Handle(wire.AskDrops, func(ctx context.Context, d *wire.Dec) ([]byte, error) { return s.answerDrops(ctx, d.B) })
}

// excludes reports whether the messages of a tenant are not recorded.
func (s *Service) excludes(tenantID string) bool {
	return slices.Contains(s.excluded(), command.TenantName(tenantID))
}

func membersOf(peers *ask.Peers, groups *group.Set) []member {
	all := []member{{id: peers.NodeID}}
	for id, n := range groups.View().Nodes {
		switch {
		case id == peers.NodeID || n.State == command.NodeRemoved:
		case n.Up || peers.Links.Up(id): // a node without a lease can still read its journal
			all = append(all, member{id: id})
		case n.Departed():
			all = append(all, member{id, "this ephemeral gateway has stopped"})
		default:
			all = append(all, member{id, "the node is down"})
		}
	}
	slices.SortFunc(all, func(a, b member) int { return strings.Compare(a.id, b.id) })
	return all
}

// admit waits for the turn of a request. The caller must call done unless there is an error.
func (s *Service) admit(ctx context.Context) (done func(), err error) {
	wait, cancel := context.WithTimeout(ctx, admitWait)
	defer cancel()
	needed := []semaphore{s.requests}
	if view.NamesTenant(ctx) {
		needed = []semaphore{s.tenantRequests, s.requests}
	}
	var held []semaphore
	done = func() {
		for _, sem := range held {
			sem.release()
		}
	}
	for _, sem := range needed {
		if !sem.acquire(wait) {
			done()
			return nil, view.Refuse(view.CodeLimitExceeded, "this node is busy with other history queries: "+
				"try again, or ask another node")
		}
		held = append(held, sem)
	}
	return done, nil
}

type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) bool {
	select {
	case s <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s semaphore) release() { <-s }
