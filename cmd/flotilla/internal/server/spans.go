package server

import (
	"context"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/server/telemetry"
)

// openSpans reads the files of the otel section. It returns nil if the section has no endpoint.
func openSpans(c *config.Config) (*telemetry.Recorder, error) {
	o := &c.OTel
	if o.Endpoint == "" {
		return nil, nil
	}
	r, err := telemetry.New(telemetry.Config{
		Endpoint: string(o.Endpoint), Headers: string(o.Headers), HeadersFile: o.HeadersFile, CA: o.CA,
		ServiceName: o.ServiceName, SampleRatio: float64(o.SampleRatio), MaxSpans: int(o.MaxSpans),
	})
	if err != nil {
		return nil, fmt.Errorf("%w: otel.%w", config.ErrInvalid, err)
	}
	return r, nil
}

// startNode starts a node, and the export of its spans if that is configured. Call stopSpans after the node has
// stopped.
func startNode(
	ctx context.Context, c *config.Config, nodeConfig cluster.Config, reg prometheus.Registerer,
) (node *cluster.Node, stopSpans func(), _ error) {
	recorder, err := openSpans(c)
	if err != nil {
		return nil, nil, err
	}
	if recorder != nil {
		nodeConfig.Session.Spans = recorder
	}
	defer warnOfSlowStart(nodeConfig.Logger, nodeConfig.DataDir)()
	if node, err = cluster.Start(ctx, nodeConfig); err != nil {
		return nil, nil, &StartError{Err: err}
	}
	if recorder == nil {
		return node, func() {}, nil
	}
	stopSpans, err = recorder.Start(telemetry.Node{
		ID: node.ID(), Version: nodeConfig.Version, ClusterID: node.ClusterID, Log: node.Log.Named("otel"), Metrics: reg,
	})
	if err != nil {
		node.Kill()
		return nil, nil, &StartError{Err: err}
	}
	return node, stopSpans, nil
}
