package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestTraceSeesAClientOfAnotherNode(t *testing.T) {
	clustertest.Simulate(t, testTraceSeesAClientOfAnotherNode)
}

func testTraceSeesAClientOfAnotherNode(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(cfg *cluster.Config) { cfg.Settings.Shards = 1 })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := store.Traces.OpenTrace(ctx, view.TraceQuery{Client: "dev"}, "")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for ctx.Err() == nil {
		for _, r := range s.Next(ctx) {
			switch {
			case r.Type == view.TraceStarted && len(r.Nodes) == 2, r.Type == view.TraceNodeJoined:
				clustertest.Dial(t, gateway, "dev", true, nil).Abort()
			case r.Packet != nil && r.Packet.Type == "CONNACK" && r.Node == gateway.ID():
				return
			}
		}
	}
	t.Error("the trace did not show the CONNACK")
}
