package main

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// The membership of a paperNode is one operation on n3, and a node that guards protect: n1.

func (paperNode) DrainNode(_ context.Context, id string, rate int, dryRun bool) (view.Operation, error) {
	op, err := fakeOperation("drain", id, "", dryRun)
	if rate > 0 {
		op.Progress = fmt.Sprint(rate, " clients a second")
	}
	return op, err
}

func (paperNode) UndrainNode(_ context.Context, id string) error {
	_, err := fakeOperation("undrain", id, "", false)
	return err
}

func (paperNode) RemoveNode(_ context.Context, id, with string, dryRun bool) (view.Operation, error) {
	return fakeOperation("remove", id, with, dryRun)
}

func (paperNode) SafeToStop(_ context.Context, id string) (view.SafeToStop, error) {
	if id == "n1" {
		return view.SafeToStop{Reasons: []string{"group 1 would have 1 caught-up replicas of 3"}}, nil
	}
	return view.SafeToStop{Safe: true, Reasons: []string{}}, nil
}

func (paperNode) BeginMaintenance(_ context.Context, id string, ttl time.Duration) (view.Maintenance, error) {
	op, err := fakeOperation("maintenance", id, "", false)
	return view.Maintenance{Node: id, ExpiresAt: op.StartedAt.Add(ttl)}, err
}

func (paperNode) EndMaintenance(_ context.Context, id string) error {
	_, err := fakeOperation("maintenance", id, "", false)
	return err
}

func (paperNode) Rebalance(context.Context, bool) (view.Operation, error) {
	return view.Operation{Kind: "rebalance", State: view.OperationDone, Progress: "replicas are where they should be"}, nil
}

func (paperNode) TransferLeader(_ context.Context, group uint32, _ string) error {
	if group > 1 {
		return &view.Refusal{Code: view.CodeNotFound, Detail: "there is no such group"}
	}
	return nil
}

func (paperNode) OperationList(context.Context) []view.Operation {
	op, _ := fakeOperation("remove", "n3", "", false)
	return []view.Operation{op}
}

func (p paperNode) CancelOperation(ctx context.Context, id string) (view.Operation, error) {
	if op := p.OperationList(ctx)[0]; op.ID == id {
		return op, nil // it is done
	}
	return view.Operation{ID: id, State: view.OperationCancelled}, nil
}

func (paperNode) Tokens() []view.JoinToken { return []view.JoinToken{{ID: "t-1", Uses: 3}} }

func (paperNode) CreateToken(_ context.Context, uses uint32, ttl time.Duration) (view.JoinToken, error) {
	return view.JoinToken{ID: "t-2", Token: "flotilla-" + ttl.String(), Uses: uses}, nil
}

func (paperNode) RevokeToken(context.Context, string) error { return nil }

func fakeOperation(kind, node, with string, dryRun bool) (view.Operation, error) {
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
