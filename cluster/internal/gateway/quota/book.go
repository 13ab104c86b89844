package quota

import (
	"context"
	"fmt"
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Cluster is what a Book needs of its node.
type Cluster interface {
	View() *state.ControlView
	// AskLeader puts a question to the leader of a group, which may be this node.
	AskLeader(ctx context.Context, group uint32, question byte, body []byte) ([]byte, error)
	// ServingReplica returns this node's replica of a shard, or nil.
	ServingReplica(shard uint32) *group.Replica
	SessionShard(key command.SessionKey) uint32
}

// Book has the accounts of the tenants on one node. All methods are safe for concurrent use.
type Book struct {
	node    *local.Node
	cluster Cluster
	met     *metrics
	ledger  ledger
	logins  logins
	claims  claims
	due     chan struct{} // wakes the reporter

	accounts sync.Map      // the id of a tenant to its *account
	revision atomic.Uint64 // of the roster that the accounts follow
	mu       sync.Mutex    // held while accounts are added, or follow the roster
}

var _ session.Quotas = (*Book)(nil)

// New returns a Book, and starts its reporter.
func New(node *local.Node, c Cluster) *Book {
	b := &Book{node: node, cluster: c, met: newMetrics(node.Cfg.Registerer), due: make(chan struct{}, 1)}
	b.claims.seed = maphash.MakeSeed()
	node.Go(b.keepReporting)
	return b
}

// Register names the questions that a Book answers.
func (b *Book) Register(q *wire.Questions) {
	q.Handle(wire.AskAllowance, b.answerAllowance)
	q.Handle(wire.AskUsage, b.answerUsage)
	q.Handle(wire.AskHasSession, b.answerHasSession)
}

// account returns that of a tenant, with its newest limits.
func (b *Book) account(id string) *account {
	b.follow()
	if a, ok := b.accounts.Load(id); ok {
		return a.(*account)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	a, v := &account{book: b, id: strings.Clone(id)}, b.cluster.View()
	a.stored.turn = make(chan struct{}, 1)
	a.follow(v)
	kept, _ := b.accounts.LoadOrStore(a.id, a)
	return kept.(*account)
}

// follow gives the accounts the limits that the control group has now.
func (b *Book) follow() {
	if b.cluster.View().Roster.Revision == b.revision.Load() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	v := b.cluster.View()
	if v.Roster.Revision == b.revision.Load() {
		return
	}
	for id, a := range b.accounts.Range {
		a.(*account).follow(v)
		if v.Roster.Removed(id.(string)) {
			b.accounts.Delete(id)
		}
	}
	b.met.forget(&v.Roster)
	b.revision.Store(v.Roster.Revision)
}

// Enter implements session.Quotas.
func (b *Book) Enter(ctx context.Context, id *session.Identity) (session.Seat, error) {
	a, key := b.account(id.Tenant), command.SessionKey{Tenant: id.Tenant, ClientID: id.ClientID}
	if err := b.admitLogin(a, id); err != nil {
		return nil, err
	}
	if !a.takePlace(ctx) {
		if !b.sessionOf(ctx, key).Connected {
			return nil, a.refuse(command.QuotaConnections)
		}
		a.addPlaces(1) // the old connection is about to free its place
	}
	if err := b.AdmitSession(ctx, key); err != nil {
		a.Leave()
		return nil, err
	}
	return a, nil
}

// AdmitSession returns a refusal unless a session exists, or its tenant has room for it.
func (b *Book) AdmitSession(ctx context.Context, key command.SessionKey) error {
	a := b.account(key.Tenant)
	limit := a.Limits()[command.QuotaSessions]
	if limit != 0 && b.HadSession(key) {
		limit = WithHeadroom(limit)
	}
	if a.reserve(ctx, sessions, 1, limit) == 0 && !b.sessionOf(ctx, key).Exists {
		return a.refuse(command.QuotaSessions)
	}
	return nil
}

var errGaveWay = fmt.Errorf("the tenant has reached its rate limit, and other requests wait for this one's memory: %w", view.ErrLimitExceeded)

// Pace holds a publish that comes from no connection to the rates of its tenant, and counts it. It refuses instead of
// waiting while other requests need the memory that this one has reserved.
func (b *Book) Pace(ctx context.Context, tenant string, bytes int) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	a := b.account(tenant)
	if resource.GivesWay(ctx, false) {
		return errGaveWay
	}
	if wait := a.Take(bytes); wait != nil {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		if resource.GivesWay(ctx, true) {
			cancel(errGaveWay) // the wait returns its ticket
		}
		if wait(ctx) != nil || ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	a.Count(1, bytes)
	return nil
}
