package admin

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Operations: what takes long, kept in the control group, so that any later leader goes on with it and any node shows it.

// CancelOperation stops an operation where that is still possible.
func (ad *Admin) CancelOperation(ctx context.Context, id string) (view.Operation, error) {
	op, err := ad.control.Cancel(ctx, id)
	var g *view.Refusal
	if errors.As(err, &g) && g.Code == view.CodeNotFound {
		if op, ok := ad.cancelKick(ctx, id); ok {
			return op, nil
		}
	}
	return op, err
}

// OperationList are the operations of the cluster and those of single nodes, newest first.
func (ad *Admin) OperationList(ctx context.Context) []view.Operation {
	out := append(ad.control.Operations(), ad.kickOperations(ctx)...)
	slices.SortStableFunc(out, func(a, b view.Operation) int { return strings.Compare(b.ID, a.ID) })
	return out
}
