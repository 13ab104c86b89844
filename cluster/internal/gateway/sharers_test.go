package gateway_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestSharersForgetWhoWasTakenOver_I29: a member of a share whose session was taken over is forgotten, as one
// that disconnects is. Else a node would remember every client that ever moved.
func TestSharersForgetWhoWasTakenOver_I29(t *testing.T) {
	clustertest.Simulate(t, testSharersForgetWhoWasTakenOver)
}

func testSharersForgetWhoWasTakenOver(t *testing.T) {
	n := clustertest.Start(t, clustertest.MemberConfig(t, "n1"))
	defer n.Kill()
	clustertest.WaitReady(t, n)
	first := clustertest.Dial(t, n, "c", true, nil)
	defer first.Abort()
	clustertest.Subscribe(t, first, "$share/g/t", 1)
	if n.Gateway.Sharers() != 1 {
		t.Fatalf("%d members", n.Gateway.Sharers())
	}
	second := clustertest.Dial(t, n, "c", true, nil) // in no share
	second.Abort()
	clustertest.WaitFor(t, 10*time.Second, "the first connection to be forgotten", func() string {
		if n.Gateway.Sharers() != 0 {
			return "it is not"
		}
		return ""
	})
}
