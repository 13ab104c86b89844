package admin

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control/backfill"
)

// An operation is a task that takes long. The control group keeps most of them, so that a later leader can go
// on and any node can show them. Kicks belong to one node (kick.go). This file shows them together with
// the backfills of all tenants.

// CancelOperation stops an operation where that is still possible.
func (ad *Admin) CancelOperation(ctx context.Context, id string) (view.Operation, error) {
	op, err := ad.control.Cancel(ctx, id)
	var g *view.Refusal
	if errors.As(err, &g) && g.Code == view.CodeNotFound {
		if r, err := ad.backfills.Cancel(ctx, id); err == nil {
			return backfillOperation(r), nil
		} else if !errors.Is(err, view.ErrNotFound) {
			return view.Operation{}, err
		}
		if op, ok := ad.cancelKick(ctx, id); ok {
			return op, nil
		}
	}
	return op, err
}

// OperationList returns the operations of the cluster and those of single nodes, newest first.
func (ad *Admin) OperationList(ctx context.Context) []view.Operation {
	out := append(ad.control.Operations(), ad.kickOperations(ctx)...)
	for _, r := range backfill.Records(ad.groups.View()) {
		out = append(out, backfillOperation(r))
	}
	slices.SortStableFunc(out, func(a, b view.Operation) int { return strings.Compare(b.ID, a.ID) })
	return out
}
