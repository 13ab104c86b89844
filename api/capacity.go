package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (s *Server) capacityRoute(a huma.API) {
	op := operation("get-capacity", "/capacity", "Get the load of all nodes and shards, and the advised size of the cluster")
	op.Description = "Loads are averages over the last minute. The request needs no quorum."
	answer(s, a, op, func(ctx context.Context, _ *struct{}) (view.Capacity, error) {
		return s.opt.Node.Capacity(ctx), nil
	})
}

func capacityExample() view.Capacity {
	return view.Capacity{
		Gateways: view.CapacityAdvice{Current: 1, Advised: 1, Utilization: new(0.25), Target: 0.6, Reason: "enough"},
		Stores:   view.CapacityAdvice{Current: 1, Advised: 1, Utilization: new(0.5), Target: 0.7, Reason: "enough"},
		Shards:   view.CapacityAdvice{Current: 1, Advised: 1, Utilization: new(0.1), Target: 0.5, Reason: "enough"},
		NodeLoads: []view.NodeLoad{{
			Node: "n1", GatewayUtilization: new(0.25), StoreUtilization: new(0.5),
			CPU: view.Resource{Used: 1, Limit: 4}, Memory: view.Resource{Used: 1 << 30, Limit: 8 << 30},
			Connections: view.Resource{Used: 812, Limit: 58_000}, Disk: view.Resource{Used: 7 << 30, Limit: 14 << 30},
		}},
		ShardLoads: []view.ShardLoad{{ID: 1, Leader: "n1", Sessions: 812, BusyRatio: 0.1}},
		Missing:    []string{},
	}
}
