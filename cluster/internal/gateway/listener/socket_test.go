package listener_test

import (
	"net"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestDrainedNodeRefusesConnections: whoever knows several addresses finds the next one in the same attempt.
// The ports open again with the undrain, and stay shut over a restart before it.
func TestDrainedNodeRefusesConnections(t *testing.T) {
	t.Parallel()
	n1 := clustertest.Start(t, clustertest.MemberConfig(t, "n1"))
	defer clustertest.Stop(t, n1)
	cfg := clustertest.MemberConfig(t, "n2", n1)
	cfg.MQTTAddr = clustertest.FreePort(t)
	n2 := clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n1, n2)
	clustertest.WaitPlaced(t, n1, 2)
	halfway, err := net.Dial("tcp", cfg.MQTTAddr) // has said nothing when the drain comes
	if err != nil {
		t.Fatal(err)
	}
	defer halfway.Close()
	c := clustertest.Dial(t, n2, "c", true, nil)
	isShut := func() string {
		if !refused(t, cfg.MQTTAddr) {
			return "it takes connections"
		}
		return ""
	}
	for range 2 {
		if _, err := n1.DrainNode(t.Context(), "n2", 0, false); err != nil {
			t.Fatal(err)
		}
		<-c.Done()
		clustertest.WaitFor(t, 10*time.Second, "the port to refuse", isShut)
		if err := n1.UndrainNode(t.Context(), "n2"); err != nil {
			t.Fatal(err)
		}
		clustertest.WaitReady(t, n2)
		c = clustertest.Dial(t, n2, "c", true, nil)
	}
	if _, err := n1.DrainNode(t.Context(), "n2", 0, false); err != nil {
		t.Fatal(err)
	}
	<-c.Done()
	clustertest.Stop(t, n2)
	n2 = clustertest.Start(t, cfg)
	defer func() { clustertest.Stop(t, n2) }()
	clustertest.WaitFor(t, 30*time.Second, "the port to refuse after a restart", func() string {
		if n2.ClusterID() == "" || !drained(t, n1, "n2") {
			return "n2 is not back"
		}
		return isShut()
	})
	if err := n1.UndrainNode(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitReady(t, n2)
	clustertest.Dial(t, n2, "c", true, nil).Abort()
}

func drained(t *testing.T, n *cluster.Node, id string) bool {
	for _, st := range n.Status(t.Context()).Nodes {
		if st.ID == id {
			return st.State == "drained"
		}
	}
	return false
}
