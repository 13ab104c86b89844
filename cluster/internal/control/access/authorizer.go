package access

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// clearTimeout is how long a node may take to clear the authorizer's answers.
const clearTimeout = 4 * time.Second

// authorizing is implemented by Connections that use session.Config.Delegate.
type authorizing interface {
	ClearAuthorizer(ctx context.Context, scope authorizer.Scope) (answers, wills int)
	AskAuthorizer(ctx context.Context, id *session.Identity, filter string, q authorizer.Question) (authorizer.Result, error)
}

var _ authorizing = (*session.Server)(nil)

// startAuthorizer enforces a policy from the start, because only a policy delegates to the authorizer.
func (k *Keeper) startAuthorizer() {
	if k.delegate == nil {
		return
	}
	k.external = true
	k.conns.Enforce(k.current.Load().policy)
	if s, ok := k.delegate.Service.(interface {
		Run(context.Context, *zap.Logger)
	}); ok {
		k.node.Go(func() { s.Run(k.node.Ctx, k.node.Log.Named("session")) })
	}
}

// ClearAuthorizer removes the authorizer's cached answers for the caller's tenant from all nodes. user and client
// narrow that unless they are empty. It fails if a node with a lease does not confirm, or if the will of a
// connected client has no new answer. The other nodes have no clients, and empty their caches when they get a new
// lease.
func (k *Keeper) ClearAuthorizer(ctx context.Context, user, client string) (view.ClearedAnswers, error) {
	out := view.ClearedAnswers{Nodes: []string{}}
	r, err := k.read(ctx, false)
	if err == nil {
		err = checkUserName(ctx, &r.roster, user)
	}
	if err != nil {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, clearTimeout)
	defer cancel()
	// Strings can always be encoded.
	scope, _ := json.Marshal(authorizer.Scope{Tenant: view.TenantOf(ctx), Username: user, ClientID: client})
	nodes := slices.Sorted(slices.Values(placement.AllUp(k.host.View())))
	answers, errs := make([][]byte, len(nodes)), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, id := range nodes {
		wg.Go(func() { answers[i], errs[i] = k.host.Ask(ctx, id, wire.AskClearAuthorizer, scope) })
	}
	wg.Wait()
	var missed []string
	var wills uint64
	for i, id := range nodes {
		if errs[i] != nil {
			missed = append(missed, id)
		} else if len(answers[i]) > 0 {
			d := wire.Dec{B: answers[i]}
			out.Nodes, out.Answers = append(out.Nodes, id), out.Answers+d.Uint()
			wills += d.Uint()
		}
	}
	if missed != nil {
		return out, view.Refuse(view.CodeNodeUnreachable, "cached answers may still apply on %s, which did not "+
			"respond: repeat the request", strings.Join(missed, ", "))
	}
	if wills > 0 {
		return out, view.Refuse(view.CodeConflict, "the cache is cleared, but the authorizer has not answered about "+
			"all wills (wills that keep their permission: %d). The rechecks continue. To confirm a revocation, "+
			"repeat the request for that user or client", wills)
	}
	return out, nil
}

func (k *Keeper) answerClearAuthorizer(ctx context.Context, d *wire.Dec) ([]byte, error) {
	var scope authorizer.Scope
	if json.Unmarshal(d.B, &scope) != nil {
		return nil, wire.ErrMalformed
	}
	conns, ok := k.conns.(authorizing)
	if !ok || k.delegate == nil || !k.delegate.Serves(scope.Tenant) {
		return nil, nil
	}
	answers, wills := conns.ClearAuthorizer(ctx, scope)
	return wire.Uint(wire.Uint(nil, uint64(answers)), uint64(wills)), nil
}

// judgeDelegated returns the authorizer's verdict on a question that no rule decides. fallback is that of the ACL.
func (k *Keeper) judgeDelegated(ctx context.Context, id *session.Identity, q view.AccessQuestion, subject string,
	fallback view.AccessVerdict,
) view.AccessVerdict {
	conns, ok := k.conns.(authorizing)
	if !ok || q.SkipAuthorizer {
		return view.AccessVerdict{By: "error", Reason: "undecided: no rule matches, and the authorizer was not called"}
	}
	filter := ""
	if q.Action == view.ActionSubscribe {
		filter = router.CanonicalFilter(q.Topic)
	}
	question := authorizer.Question{Topic: subject, QoS: q.QoS, Publish: q.Action == view.ActionPublish, Retain: q.Retain}
	switch result, err := conns.AskAuthorizer(ctx, id, filter, question); result {
	case authorizer.Unknown:
		return view.AccessVerdict{By: "error", Reason: "undecided: no rule matches, and " + err.Error()}
	case authorizer.Allow:
		return view.AccessVerdict{Allowed: true, By: "authorizer", Reason: "allowed by the authorizer"}
	case authorizer.Deny:
		return view.AccessVerdict{By: "authorizer", Reason: "denied by the authorizer"}
	}
	fallback.Reason += ", and the authorizer ignores it"
	return fallback
}
