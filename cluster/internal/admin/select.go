package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/rank"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/report"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

const (
	// maxScans is the number of passes over the sessions of a shard that a node runs at a time. Each holds up to two
	// pages in memory. Further passes wait until their timeout.
	maxScans = 2
	// scanTimeout is how long a request waits for the clients of a node before it reports the node as missing.
	scanTimeout = 5 * time.Second
	// scanChunk is the number of sessions that a pass reads under the shard's lock at a time.
	scanChunk = 256
	// shardsAtOnce is the number of shards that one request reads at a time.
	shardsAtOnce = 8
)

// selectQuery asks a node for its part of a sorted and filtered list.
type selectQuery struct {
	rank.Query
	Tenant string `json:"tenant,omitempty"`
	// Shard and Stale apply to sessions, as in a sessionQuery.
	Shard uint32 `json:"shard,omitempty"`
	Stale bool   `json:"stale,omitempty"`
	// Match is sent only with wire.AskMatchSessions.
	Match view.SessionSelector `json:"match,omitzero"`
}

func newSelectQuery(ctx context.Context, q view.Query, sel view.Selection) selectQuery {
	return selectQuery{Query: rank.Query{Selection: sel, After: q.After, Limit: q.Limit}, Tenant: view.TenantOf(ctx), Stale: q.Stale}
}

func (ad *Admin) registerSelect(q *wire.Questions) {
	q.Handle(wire.AskSelectClients, answerWithJSON(ad, ad.selectLocalClients))
	q.Handle(wire.AskTop, answerWithJSON(ad, ad.localTop))
	sessions := answerWithJSON(ad, func(ctx context.Context, q selectQuery) (*rank.Part[view.Session], error) {
		r := ad.groups.ServingReplica(q.Shard)
		if r == nil {
			return nil, local.ErrNoLeader
		}
		return ad.selectLocalSessions(ctx, r, q)
	})
	q.Handle(wire.AskSelectSessions, sessions)
	q.Handle(wire.AskMatchSessions, sessions)
}

func answerWithJSON[Q, A any](ad *Admin, answer func(context.Context, Q) (A, error)) wire.Answer {
	return func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		var q Q
		if err := json.Unmarshal(d.B, &q); err != nil {
			return nil, wire.ErrMalformed
		}
		a, err := answer(ctx, q)
		if err != nil {
			return nil, err
		}
		return ad.encodeList(ctx, a)
	}
}

// gatherNodes calls get for all nodes that are up, and merge for each result, one at a time. It returns the
// nodes for which get failed.
func gatherNodes[A any](ctx context.Context, ad *Admin, get func(ctx context.Context, node string) (A, error), merge func(A)) []view.Unanswered {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	missing := []view.Unanswered{}
	ad.eachNodeUp(func(node string) func() {
		a, err := get(ctx, node)
		return func() {
			if err != nil {
				missing = append(missing, view.Unanswered{Node: node, Reason: "did not answer"})
				return
			}
			merge(a)
		}
	})
	slices.SortFunc(missing, func(a, b view.Unanswered) int { return strings.Compare(a.Node, b.Node) })
	return missing
}

// scanSessions calls visit for the sessions of a tenant in a shard that follow a key, until it returns false. In its
// last turn it calls end, and tells it whether visit has stopped the scan.
func (ad *Admin) scanSessions(ctx context.Context, r *group.Replica, after command.SessionKey,
	visit func(*state.SessionInfo) bool, end func(stopped bool),
) error {
	return ad.sessionScans.repeat(ctx, func() bool {
		infos, more := r.State.Sessions(after, scanChunk)
		for i := range infos {
			if own := infos[i].Key.Tenant == after.Tenant; !own || !visit(&infos[i]) {
				end(own)
				return false
			}
			after = infos[i].Key
		}
		if !more {
			end(false)
		}
		return more
	})
}

// scanClients calls offer for the clients of a tenant on this node. offer must not keep its argument.
func (ad *Admin) scanClients(ctx context.Context, tenant string, offer func(*view.ClientInfo)) error {
	err := ad.lists.run(ctx, func() {
		var info view.ClientInfo
		ad.server.EachClient(tenant, func(c session.ClientInfo) bool {
			info = (&clientAt{ad.NodeID, c}).info()
			offer(&info)
			return ctx.Err() == nil
		})
	})
	return cmp.Or(err, ctx.Err())
}

// SelectClients returns a page of the sorted and filtered clients of all nodes that are up. The page names the
// nodes that did not answer.
func (ad *Admin) SelectClients(ctx context.Context, q view.Query, sel view.Selection) (view.Page[view.ClientInfo], error) {
	query := newSelectQuery(ctx, q, sel)
	best, err := rank.Clients().Select(query.Query)
	if err != nil {
		return view.Page[view.ClientInfo]{}, err
	}
	missing := gatherNodes(ctx, ad, func(ctx context.Context, node string) (*rank.Part[view.ClientInfo], error) {
		if node == ad.NodeID {
			return ad.selectLocalClients(ctx, query)
		}
		return ask.JSON[rank.Part[view.ClientInfo]](ctx, ad.peers, node, wire.AskSelectClients, query, local.ErrUnreachable)
	}, best.Merge)
	page := best.Page()
	page.Missing = missing
	return page, nil
}

func (ad *Admin) selectLocalClients(ctx context.Context, q selectQuery) (*rank.Part[view.ClientInfo], error) {
	best, err := rank.Clients().Select(q.Query)
	if err != nil {
		return nil, err
	}
	if err := ad.scanClients(ctx, q.Tenant, best.Offer); err != nil {
		return nil, err
	}
	return best.Part(), nil
}

// MatchSessions returns a page of the sorted and filtered sessions of all shards that match a selector. Like
// Sessions, it fails if a shard is unavailable.
func (ad *Admin) MatchSessions(ctx context.Context, q view.Query, sel view.Selection,
	match view.SessionSelector,
) (page view.Page[view.Session], err error) {
	query := newSelectQuery(ctx, q, sel)
	query.Match = match
	if err := ad.health.CaughtUpFor(q.Stale); err != nil {
		return page, err
	}
	// All shards are read with one routing snapshot, so a split neither hides nor repeats a session.
	err = ad.groups.Read(ctx, func(routing *group.Routing) (err error) {
		page, err = ad.selectAllShards(ctx, routing, query)
		return err
	})
	if err == nil {
		ad.liveInflight(ctx, page.Items, q.Stale)
	}
	return page, err
}

func (ad *Admin) selectAllShards(ctx context.Context, routing *group.Routing, q selectQuery) (view.Page[view.Session], error) {
	best, err := rank.Sessions().Select(q.Query)
	if err != nil {
		return view.Page[view.Session]{}, err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var mu sync.Mutex // guards best
	var wg sync.WaitGroup
	for first := range uint32(shardsAtOnce) {
		wg.Go(func() {
			q := q
			for q.Shard = first + 1; q.Shard <= routing.Shards() && ctx.Err() == nil; q.Shard += shardsAtOnce {
				part, err := ad.selectShard(ctx, routing, q)
				if err != nil {
					fail(err)
					return
				}
				mu.Lock()
				best.Merge(part)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return best.Page(), context.Cause(ctx)
}

// selectShard asks the local replica of a shard, or else its leader.
func (ad *Admin) selectShard(ctx context.Context, routing *group.Routing, q selectQuery) (part *rank.Part[view.Session], err error) {
	here, err := routing.Local(q.Shard, func(r *group.Replica) (err error) {
		part, err = ad.selectLocalSessions(ctx, r, q)
		return err
	})
	if here {
		return part, err
	}
	node := ad.groups.LeaderOf(q.Shard)
	if node == "" || node == ad.NodeID {
		return nil, fmt.Errorf("%w: shard %d", local.ErrNoLeader, q.Shard)
	}
	raw, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	rpc := wire.AskSelectSessions
	if q.Match != (view.SessionSelector{}) {
		rpc = wire.AskMatchSessions
	}
	if raw, err = routing.Ask(ctx, node, q.Shard, rpc, raw); err != nil {
		ad.groups.Hint(q.Shard, "")
		return nil, fmt.Errorf("shard %d: %w: request to %s: %w", q.Shard, local.ErrNoLeader, node, err)
	}
	return ask.Decode[rank.Part[view.Session]](raw)
}

func (ad *Admin) selectLocalSessions(ctx context.Context, r *group.Replica, q selectQuery) (*rank.Part[view.Session], error) {
	best, err := rank.Sessions().Select(q.Query)
	if err != nil {
		return nil, err
	}
	if err := ad.awaitRead(ctx, r, q.Stale); err != nil {
		return nil, err
	}
	select {
	case ad.scans <- struct{}{}:
		defer func() { <-ad.scans }()
	case <-ctx.Done():
		return nil, errBusy(ctx)
	}
	var one view.Session
	match := newSessionMatcher(q.Match, r.Now())
	var part *rank.Part[view.Session]
	err = ad.scanSessions(ctx, r, sessionKey(q.Tenant, ""), func(info *state.SessionInfo) bool {
		if match.names(info) && match.age(info) {
			one = report.Session(r.ID, info)
			best.Offer(&one)
		}
		return true
	}, func(bool) {
		part = best.Part()
		for i := range part.Items {
			if s := &part.Items[i]; s.InboxDepth > 0 {
				if info, ok := r.State.Session(sessionKey(q.Tenant, s.ClientID)); ok {
					s.Inflight = report.Inflight(r.State, &info)
				}
			}
		}
		(&sessionPage{Items: part.Items}).date(r, ad.Now())
	})
	return part, err
}
