package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// removalTime is how long a request starts new batches. The rest of its time lets the last one outlast an election.
const removalTime = 2 * time.Second

// A batch ends when it reaches one of these limits, because the shard's clients wait while it is applied.
const (
	removalScanned       = 4096
	removalSessions      = 256
	removalSubscriptions = 4096
	removalMessages      = 65_536
	removalIDBytes       = 64 << 10
)

// removalQuery asks a shard for the next batch of a removal.
type removalQuery struct {
	Tenant string               `json:"tenant,omitempty"`
	Shard  uint32               `json:"shard"`
	After  string               `json:"after,omitempty"`
	Match  view.SessionSelector `json:"match"`
}

// removalPlan is the answer to a removalQuery.
type removalPlan struct {
	Sessions []plannedSession `json:"sessions"`
	// Counts is the result if all of them are deleted.
	Counts view.RemovedSessions `json:"counts"`
	// Next is the After of the next batch, or empty at the end of the shard.
	Next string `json:"next,omitempty"`
}

type plannedSession struct {
	ID            string `json:"id"`
	Epoch         uint64 `json:"epoch"`
	Subscriptions uint64 `json:"subscriptions"`
	Messages      uint64 `json:"messages"`
}

// RemoveSessions deletes offline sessions that match a selector, for about removalTime. after is empty, or the
// NextCursor of the previous call. After an error, the result counts what is known to be deleted.
func (ad *Admin) RemoveSessions(ctx context.Context, match view.SessionSelector, after string, dryRun bool) (view.RemovedSessions, error) {
	out := view.RemovedSessions{DryRun: dryRun}
	if match == (view.SessionSelector{}) {
		return out, view.Refuse(view.CodeInvalid, "give at least one of client, user and offline_s")
	}
	if err := ad.health.CaughtUpFor(false); err != nil {
		return out, err
	}
	out.TotalHint = max(0, ad.counts(ctx).Sessions)
	shard, key := splitPosition(after)
	q := removalQuery{Tenant: view.TenantOf(ctx), Shard: max(shard, 1), After: key, Match: match}
	for began := time.Now(); q.Shard <= ad.groups.RoutedShards(); { // a split moves sessions only to a later shard
		if time.Since(began) >= removalTime {
			out.NextCursor = joinPosition(q.Shard, q.After)
			break
		}
		plan, err := ad.planRemoval(ctx, q)
		for errors.Is(err, local.ErrNoLeader) && ad.lease.Held() && local.Sleep(ctx, lane.Retry) == nil {
			plan, err = ad.planRemoval(ctx, q) // the shard elects a leader
		}
		if err != nil {
			return out, err
		}
		if !dryRun && len(plan.Sessions) > 0 {
			err = ad.commitRemoval(ctx, plan)
		}
		if out.Add(plan.Counts); err != nil {
			return out, err
		}
		if q.After = plan.Next; q.After == "" {
			q.Shard++
		}
	}
	return out, nil
}

// commitRemoval ends the sessions of a plan, and subtracts the others from its counts. Each command names the epoch
// under which the session was offline, so the state machine refuses it if the client has connected since.
func (ad *Admin) commitRemoval(ctx context.Context, plan *removalPlan) (failed error) {
	defer ad.Admission.Yield(ctx, time.Now())
	codes, errs := make([]command.ResultCode, len(plan.Sessions)), make([]error, len(plan.Sessions))
	var wg sync.WaitGroup
	for i, s := range plan.Sessions {
		wg.Go(func() { codes[i], errs[i] = ad.endEpoch(ctx, s.ID, s.Epoch) })
	}
	wg.Wait()
	for i, s := range plan.Sessions {
		switch {
		case errs[i] != nil:
			failed = cmp.Or(failed, errs[i])
		case codes[i] == command.OK:
			continue
		case codes[i] == command.StaleEpoch:
			plan.Counts.KeptInUse++
		case codes[i] != command.UnknownSession:
			failed = view.Refuse(view.CodeConflict, "the shard refused to delete session %q: %v", s.ID, codes[i])
		}
		plan.Counts.Count--
		plan.Counts.Subscriptions -= s.Subscriptions
		plan.Counts.Messages -= s.Messages
	}
	return failed
}

// endEpoch ends a session if it still has the given epoch, and waits for the commit.
func (ad *Admin) endEpoch(ctx context.Context, clientID string, epoch uint64) (command.ResultCode, error) {
	cmd := command.EndSession{Key: sessionKey(view.TenantOf(ctx), clientID), Epoch: epoch, At: ad.Now()}
	encode := func(dst []byte) []byte { return command.AppendEndSession(dst, &cmd) }
	res, _, err := ad.gateway.ProposeThrough(ctx, ad.groups.Routing().SessionLane(cmd.Key), encode, nil)
	if err != nil {
		return res.Code, fmt.Errorf("%w: %w", local.ErrNoLeader, err)
	}
	return res.Code, nil
}

// planRemoval asks the local replica of a shard, or else its leader. It waits through a split.
func (ad *Admin) planRemoval(ctx context.Context, q removalQuery) (plan *removalPlan, err error) {
	err = ad.groups.Read(ctx, func(routing *group.Routing) error {
		here, err := routing.Local(q.Shard, func(r *group.Replica) (err error) {
			plan, err = ad.localRemovalPlan(ctx, r, q)
			return err
		})
		if here {
			return err
		}
		raw, err := json.Marshal(q)
		if err != nil {
			return err
		}
		node := ad.groups.LeaderOf(q.Shard)
		if node == "" {
			return fmt.Errorf("%w: shard %d", local.ErrNoLeader, q.Shard)
		}
		if raw, err = routing.Ask(ctx, node, q.Shard, wire.AskPlanRemoval, raw); err != nil {
			ad.groups.Hint(q.Shard, "")
			return fmt.Errorf("shard %d: %w: request to %s: %w", q.Shard, local.ErrNoLeader, node, err)
		}
		plan, err = ask.Decode[removalPlan](raw)
		return err
	})
	return plan, err
}

func (ad *Admin) answerPlanRemoval(ctx context.Context, q removalQuery) (*removalPlan, error) {
	r := ad.groups.ServingReplica(q.Shard)
	if r == nil {
		return nil, local.ErrNoLeader
	}
	return ad.localRemovalPlan(ctx, r, q)
}

func (ad *Admin) localRemovalPlan(ctx context.Context, r *group.Replica, q removalQuery) (*removalPlan, error) {
	if err := ad.awaitRead(ctx, r, false); err != nil {
		return nil, err
	}
	plan, match, idBytes := new(removalPlan), newSessionMatcher(q.Match, r.Now()), 0
	n := &plan.Counts
	err := ad.scanSessions(ctx, r, sessionKey(q.Tenant, q.After), func(in *state.SessionInfo) bool {
		n.Scanned++
		plan.Next = in.Key.ClientID
		switch {
		case !match.names(in):
		case !match.age(in):
			if in.Offline() && in.OfflineSince() == 0 {
				n.KeptUnknown++
			}
		case !in.Offline():
			n.KeptInUse++
		default:
			s := plannedSession{in.Key.ClientID, in.Epoch, uint64(in.Subscriptions), in.InboxMessages}
			plan.Sessions, idBytes = append(plan.Sessions, s), idBytes+len(s.ID)
			n.Add(view.RemovedSessions{Count: 1, Subscriptions: s.Subscriptions, Messages: s.Messages})
		}
		return n.Scanned < removalScanned && n.Count < removalSessions && n.Subscriptions < removalSubscriptions &&
			n.Messages < removalMessages && idBytes < removalIDBytes
	}, func(stopped bool) {
		if !stopped {
			plan.Next = ""
		}
	})
	return plan, err
}
