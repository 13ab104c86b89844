package gateway_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestNoPatternIsAdmittedWithoutAHolder_I29(t *testing.T) {
	clustertest.Simulate(t, testNoPatternIsAdmittedWithoutAHolder)
}

func testNoPatternIsAdmittedWithoutAHolder(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
	clustertest.Subscribe(t, clustertest.Dial(t, store, "c", false, nil), "devices/1/#", 1)
	awaitRoutes(t, gateway, 1)
	setRouteKey(t, gateway, 2)
	awaitRoutes(t, gateway, 0)
	clustertest.Stop(t, store)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := gateway.Gateway.AdmitPattern(ctx, "devices/1/+"); !errors.Is(err, session.ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
}
