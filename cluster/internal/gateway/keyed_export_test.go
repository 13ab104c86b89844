package gateway

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// HeldRoutes returns the number of records in the route table.
func (gw *Gateway) HeldRoutes() int { return gw.routes.Table.Len() }

// AdmitPattern asks the holders whether a filter of the default tenant stays within the limit on patterns.
func (gw *Gateway) AdmitPattern(ctx context.Context, filter string) error {
	return gw.keyed.admitPatterns(ctx, "", []command.Subscription{{Filter: filter}})
}
