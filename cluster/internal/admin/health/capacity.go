package health

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Capacity returns the load of all nodes and shards, with the advised size of the cluster. It needs no quorum.
func (mo *Monitor) Capacity(ctx context.Context) view.Capacity { return mo.load.Capacity(ctx) }
