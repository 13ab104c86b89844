package access

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// leaderWait is how long a read waits for a control leader: an election is over before.
	leaderWait = 4 * time.Second
	// retryPause lies between two attempts.
	retryPause = 50 * time.Millisecond
)

// read returns the newest revision of the cluster, or with stale that of this node.
func (k *Keeper) read(ctx context.Context, stale bool) (*revision, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for !stale {
		err := k.host.Barrier(ctx)
		if err == nil {
			break
		}
		if local.Sleep(ctx, retryPause) != nil {
			return nil, fmt.Errorf("%w of the control group: %w", view.ErrNoLeader, err)
		}
	}
	return k.refresh(), nil
}

// change commits the commands that plan makes of the newest revision, and returns a revision that has them.
// plan is asked again if another change comes in between.
func (k *Keeper) change(ctx context.Context, plan func(*revision) ([][]byte, error)) (*revision, error) {
	for {
		r, err := k.read(ctx, false)
		if err == nil {
			err = k.changeable()
		}
		if err != nil {
			return nil, err
		}
		if id := view.TenantOf(ctx); r.roster.Tenant(id) == nil || r.roster.Removed(id) {
			return nil, noTenant(command.TenantName(id))
		}
		if r.roster.List(view.TenantOf(ctx)).Revision > view.RulesAsOf(ctx) {
			return nil, view.Refuse(view.CodeVersionMismatch, "another caller has changed the ACL")
		}
		cmds, err := plan(r)
		if err != nil || len(cmds) == 0 {
			return r, err
		}
		switch code, err := k.commit(ctx, cmds); {
		case err != nil:
			return nil, fmt.Errorf("the outcome of the change is unknown: %w", err)
		case code == command.OK:
			if r, err = k.read(ctx, false); err != nil {
				return nil, fmt.Errorf("the change is committed, but this node cannot confirm it: %w", err)
			}
			return r, nil
		case code != command.Overtaken:
			return nil, view.Refuse(view.CodeInvalid, "the control group rejected the change: %s", code)
		}
		// Two long edits that began anew at the same moment would overtake each other again.
		if err := local.Sleep(ctx, rand.N(retryPause*time.Duration(len(cmds)))); err != nil {
			return nil, view.Refuse(view.CodeConflict, "the change conflicted with concurrent changes: try again")
		}
	}
}

// commit commits commands one after the other, until one is refused.
func (k *Keeper) commit(ctx context.Context, cmds [][]byte) (code command.ResultCode, err error) {
	for _, cmd := range cmds {
		if code, err = k.host.CommitRoster(ctx, cmd); err != nil || code != command.OK {
			break
		}
	}
	return code, err
}

// changeable says why users and rules cannot be changed now.
func (k *Keeper) changeable() error {
	if k.host.View().Restore != nil {
		return view.Refuse(view.CodeOperationInProgress, "a backup is being restored, including its users and ACL rules: wait until it has finished")
	}
	return nil
}

func invalid(err error) error { return view.Refuse(view.CodeInvalid, "%v", err) }

// tell logs a change in the tenant of ctx, such as "user changed". The log line becomes an event of this node.
func (k *Keeper) tell(ctx context.Context, event, how string, fields ...zap.Field) {
	k.node.Log.Info(strings.ReplaceAll(event, ".", " "), append(fields,
		zap.String("event", event), zap.String("tenant", view.TenantOf(ctx)), zap.String("reason", how))...)
}
