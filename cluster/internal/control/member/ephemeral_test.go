package member

import (
	"errors"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// A quick recovery must end a gateway that had a lease a moment ago. It would otherwise wait for ever.
func TestEphemeralGatewayObeysARecovery(t *testing.T) {
	cfg := local.DefaultConfig()
	cfg.Ephemeral, cfg.DataDir = true, t.TempDir()
	var failure error
	me := &Self{Node: local.New("edge~0123456789ab", cfg, zap.NewNop(), func(err error) { failure = err }), lease: lease.New()}
	refusal := &transport.RefusedError{Status: transport.StatusRemoved, Message: "removed" + byRecovery + "1"}
	me.lease.Extend(time.Now(), time.Hour)
	if me.endIfRemoved(refusal) {
		t.Fatal("a gateway exits while its own cluster renews its lease")
	}
	me.lease.Drop()
	if !me.endIfRemoved(refusal) || !errors.Is(failure, local.ErrForgotten) {
		t.Fatalf("a gateway without a lease ends with %v", failure)
	}
}
