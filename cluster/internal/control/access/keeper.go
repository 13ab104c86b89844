package access

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
	"github.com/flotilla-mqtt/flotilla/session/auth"
	"github.com/flotilla-mqtt/flotilla/session/auth/guess"
)

// reviewPause lies between two passes over all connections.
const reviewPause = 250 * time.Millisecond

// Connections are the clients of the node; a *session.Server has them.
type Connections interface {
	Enforce(r session.Rights)
	Review()
	IdentityOf(key command.SessionKey) *session.Identity
}

// Keeper keeps the users and rules on one node. All methods are safe for concurrent use after Start.
type Keeper struct {
	node     *local.Node
	host     Host
	conns    Connections
	builtin  bool         // clients of this node log in as users of the cluster
	external bool         // or by the word of another system
	guard    *guess.Guard // nil unless nodes tell each other which passwords were right

	delegate *authorizer.Cache // nil without an authorizer

	mu      sync.Mutex // held while current is replaced
	current atomic.Pointer[revision]
	owed    atomic.Uint64 // the revision that the last renewal of the lease has named

	changed, reviewDue, removalDue signal
	rehashes                       chan command.User
}

var (
	_ session.RightsSource = (*Keeper)(nil)
	_ auth.Directory       = (*Keeper)(nil)
)

// revision is what the node decides by.
type revision struct {
	roster roster.Roster
	policy *acl.Policy
	over   chan struct{} // closed when the next revision is in force
}

// signal wakes a goroutine. Signals that it has not taken yet count as one.
type signal chan struct{}

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// wait returns false when ctx ends.
func (s signal) wait(ctx context.Context) bool {
	select {
	case <-s:
		return true
	case <-ctx.Done():
		return false
	}
}

// New returns a Keeper, and puts it into the configuration with which the session server will be made.
func New(node *local.Node, host Host, cfg *session.Config) *Keeper {
	k := &Keeper{
		node: node, host: host, rehashes: make(chan command.User, maxRehashes),
		changed: make(signal, 1), reviewDue: make(signal, 1), removalDue: make(signal, 1),
	}
	oldAccess := func() bool { return setting.KeepsOldAccess(host.View().Settings) }
	policy := acl.NewPolicy(cfg.Authorizer).KeepingOldAccess(oldAccess)
	if k.delegate = cfg.Delegate; k.delegate != nil {
		policy = policy.Delegating(k.delegate.Serves)
	}
	k.current.Store(&revision{policy: policy, over: make(chan struct{})})
	cfg.RightsSource, cfg.Directory = k, k
	switch chain := cfg.Authenticator.(type) {
	case nil, session.AllowAll:
		checks := func() bool { return !oldAccess() }
		cfg.Authenticator, cfg.UnverifiedNames = auth.NewKnownUsers(k, checks), true
	case *auth.Chain:
		k.builtin = chain.HasBuiltin()
		for _, b := range chain.Externals() {
			b.KeepOldAccess(oldAccess)
		}
		bound := auth.Tenants{Chain: chain.Bound(k), Dir: k}
		cfg.Authenticator, k.guard = bound, bound.Chain.SharedGuard()
		if k.builtin || cfg.EnhancedAuth != nil {
			cfg.EnhancedAuth = bound
		}
	}
	return k
}

// Register names the questions that a Keeper answers.
func (k *Keeper) Register(q *wire.Questions) {
	q.Handle(wire.AskInForce, k.answerInForce)
	q.Handle(wire.AskEndUser, k.answerEndUser)
	q.Handle(wire.AskJudge, k.answerJudge)
	q.Handle(wire.AskProofs, k.answerProofs)
	q.Handle(wire.AskClearAuthorizer, k.answerClearAuthorizer)
}

// Start begins to hold the connections to the users and rules.
func (k *Keeper) Start(conns Connections) {
	k.conns = conns
	if policy := k.current.Load().policy; policy.HasFile() { // the file alone does not close the queues of connectors
		conns.Enforce(policy)
	}
	k.startExternals()
	k.startAuthorizer()
	k.node.Go(k.follow)
	k.node.Go(k.reviewConnections)
	k.node.Go(k.finishRemovals)
	k.node.Go(k.dropRemovedTenants)
	k.node.Go(k.rehash)
	if k.guard != nil {
		k.node.Go(k.collectProofs)
	}
}

// Changed says that the view of the control group is another one. The apply goroutine calls it.
func (k *Keeper) Changed() {
	switch v := k.host.View(); {
	case v.Roster.Revision == k.Revision():
	case v.Restore != nil:
		k.refresh() // the next entry may let clients in
	default:
		k.changed.send()
	}
}

// startExternals starts the backends that believe another system. Their clients bring rules, which only a
// policy asks. So one is in force from the start, also while the cluster has no users and rules.
func (k *Keeper) startExternals() {
	chain, ok := k.node.Cfg.Session.Authenticator.(*auth.Chain)
	if !ok {
		return
	}
	for _, b := range chain.Externals() {
		k.external = true
		k.conns.Enforce(k.current.Load().policy)
		k.node.Go(func() { b.Run(k.node.Ctx, k.node.Log.Named("session")) })
	}
}

func (k *Keeper) follow() {
	logged := ""
	for k.changed.wait(k.node.Ctx) {
		k.refresh()
		if warning := k.unenforced(); warning != logged {
			if logged = warning; warning != "" {
				k.node.Log.Warn(warning, zap.String("event", "config.warning"))
			}
		}
	}
}

// refresh puts in force what the replica has applied. It never goes back to an older revision.
func (k *Keeper) refresh() *revision {
	k.mu.Lock()
	defer k.mu.Unlock()
	old, r := k.current.Load(), k.host.View().Roster
	if r.Revision <= old.roster.Revision {
		return old
	}
	next := &revision{roster: r, policy: old.policy, over: make(chan struct{})}
	if r.Rights != old.roster.Rights {
		next.policy = old.policy.With(r)
		k.conns.Enforce(next.policy) // first, or a new user could log in and be unknown to the policy
		k.reviewDue.send()
	}
	k.current.Store(next)
	close(old.over)
	k.removalDue.send()
	return next
}

// Review ends, in the background, the subscriptions that the node's ACL file or Authorizer no longer allows.
// Call it after their rules have changed.
func (k *Keeper) Review() { k.reviewDue.send() }

func (k *Keeper) reviewConnections() {
	for k.reviewDue.wait(k.node.Ctx) {
		k.conns.Review()
		if err := k.refresh().policy.Err(); err != nil {
			k.node.Log.Error("cannot parse an ACL rule, so the rules after it grant no access", zap.Error(err))
		}
		_ = local.Sleep(k.node.Ctx, reviewPause) // the next wait sees the end of the node
	}
}

// Secret implements auth.Directory. The cluster's id is random, and follows from no password.
func (k *Keeper) Secret() []byte { return []byte(k.host.View().ClusterID) }

// Roster implements auth.Directory.
func (k *Keeper) Roster() *roster.Roster { return &k.current.Load().roster }

// Revision implements session.RightsSource.
func (k *Keeper) Revision() uint64 { return k.Roster().Revision }

// CatchUp implements session.RightsSource. A node that decides by its files alone asks nobody.
func (k *Keeper) CatchUp(ctx context.Context) error {
	if !k.builtin && k.Revision() == 0 && len(k.node.Cfg.Session.ListenerTenants) == 0 {
		return nil
	}
	_, err := k.read(ctx, false)
	return err
}

// await returns when the revision in force meets a condition.
func (k *Keeper) await(ctx context.Context, met func(*roster.Roster) bool) error {
	for {
		r := k.current.Load()
		if met(&r.roster) {
			return nil
		}
		select {
		case <-r.over:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
