package apitest

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// DrainNode implements api.Membership.
func (*Node) DrainNode(_ context.Context, id string, rate int, dryRun bool) (view.Operation, error) {
	op, err := operation("drain", id, "", dryRun)
	if rate > 0 {
		op.Progress = fmt.Sprint(rate, " clients a second")
	}
	return op, err
}

// UndrainNode implements api.Membership.
func (*Node) UndrainNode(_ context.Context, id string) error {
	_, err := operation("undrain", id, "", false)
	return err
}

// RemoveNode implements api.Membership.
func (*Node) RemoveNode(_ context.Context, id, with string, dryRun bool) (view.Operation, error) {
	return operation("remove", id, with, dryRun)
}

// SafeToStop implements api.Membership.
func (*Node) SafeToStop(_ context.Context, id string) (view.SafeToStop, error) {
	if id == "n1" {
		return view.SafeToStop{Reasons: []string{"group 1 would have 1 caught-up replicas of 3"}}, nil
	}
	return view.SafeToStop{Safe: true, Reasons: []string{}}, nil
}

// BeginMaintenance implements api.Membership.
func (*Node) BeginMaintenance(_ context.Context, id string, ttl time.Duration) (view.Maintenance, error) {
	op, err := operation("maintenance", id, "", false)
	return view.Maintenance{Node: id, ExpiresAt: op.StartedAt.Add(ttl)}, err
}

// EndMaintenance implements api.Membership.
func (*Node) EndMaintenance(_ context.Context, id string) error {
	_, err := operation("maintenance", id, "", false)
	return err
}

// FinalizeUpgrade implements api.Membership.
func (f *Node) FinalizeUpgrade(context.Context, bool) (view.Finalized, error) {
	return view.Finalized{}, f.Err
}

// SiteStatus describes a cluster without sites.
func (*Node) SiteStatus(context.Context) view.SiteStatus {
	return view.SiteStatus{}
}

// PromoteSite implements api.Membership.
func (*Node) PromoteSite(_ context.Context, name string, _ bool) (view.SiteStatus, error) {
	return view.SiteStatus{}, view.Refuse(view.CodeNotFound, "there is no site %s", name)
}

// OperationList implements api.Membership.
func (*Node) OperationList(context.Context) []view.Operation {
	op, _ := operation("remove", "n3", "", false)
	return []view.Operation{op}
}

// CancelOperation implements api.Membership.
func (*Node) CancelOperation(_ context.Context, id string) (view.Operation, error) {
	return view.Operation{ID: id, State: view.OperationCancelled}, nil
}

// Tokens implements api.Membership.
func (*Node) Tokens() []view.JoinToken { return []view.JoinToken{{ID: "t-1", Uses: 3}} }

// CreateToken implements api.Membership.
func (*Node) CreateToken(_ context.Context, uses uint32, ttl time.Duration) (view.JoinToken, error) {
	return view.JoinToken{ID: "t-2", Token: "flotilla-" + ttl.String(), Uses: uses}, nil
}

// CreatePoolToken implements api.Membership.
func (*Node) CreatePoolToken(_ context.Context, pool string, ttl time.Duration) (view.JoinToken, error) {
	return view.JoinToken{ID: "t-3", Token: "flotilla-" + ttl.String(), Pool: pool}, nil
}

// RevokeToken implements api.Membership.
func (*Node) RevokeToken(context.Context, string) error { return nil }

// Rebalance implements api.ShardAdmin.
func (*Node) Rebalance(context.Context, bool) (view.Operation, error) {
	return view.Operation{Kind: "rebalance", State: view.OperationDone, Progress: "replicas are where they should be"}, nil
}

// TransferLeader implements api.ShardAdmin.
func (*Node) TransferLeader(_ context.Context, group uint32, _ string) error {
	if group > 1 {
		return &view.Refusal{Code: view.CodeNotFound, Detail: "there is no such group"}
	}
	return nil
}

// SplitShard reports its arguments in the progress of its operation, as Grow does.
func (*Node) SplitShard(_ context.Context, shard uint32, o view.SplitOptions) (view.SplitPlan, error) {
	if shard > 1 {
		return view.SplitPlan{}, view.Refuse(view.CodeNotFound, "there is no shard %d", shard)
	}
	op := view.Operation{ID: "op-1", Kind: "split", State: view.OperationRunning, Progress: fmt.Sprint("split ", shard, o)}
	return view.SplitPlan{Operation: op, Steps: []view.SplitStep{{Shard: shard, Child: 2}}}, nil
}

// Grow implements api.ShardAdmin.
func (*Node) Grow(_ context.Context, shards uint32, o view.SplitOptions) (view.SplitPlan, error) {
	return view.SplitPlan{Operation: view.Operation{Progress: fmt.Sprint("grow ", shards, o)}}, nil
}

// operation is the result of a change of membership. A guard protects n1, and there is no n9.
func operation(kind, node, with string, dryRun bool) (view.Operation, error) {
	switch node {
	case "n1":
		return view.Operation{}, &view.Refusal{Code: view.CodeQuorumAtRisk, Detail: "without node n1 there is no healthy majority in group 1"}
	case "n9":
		return view.Operation{}, &view.Refusal{Code: view.CodeNotFound, Detail: "there is no node n9 in this cluster"}
	}
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	op := view.Operation{ID: "op-1", Kind: kind, Node: node, With: with, State: view.OperationDone, Progress: "the node is out of the cluster", Done: 5, Total: 5, StartedAt: at, UpdatedAt: at}
	if dryRun {
		op.ID, op.State, op.Warnings = "", "", []string{"2 nodes are left for 3 replicas"}
	}
	return op, nil
}
