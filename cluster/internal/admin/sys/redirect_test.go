package sys_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestStopNamesAnotherNode: whoever is there when a node is drained or stops is told what another one
// advertises.
func TestStopNamesAnotherNode(t *testing.T) { clustertest.Simulate(t, testStopNamesAnotherNode) }

func testStopNamesAnotherNode(t *testing.T) {
	var nodes []*cluster.Node
	for _, id := range []string{"n1", "n2"} {
		cfg := clustertest.MemberConfig(t, id, nodes...)
		cfg.Listeners = []transport.ClientConfig{{Name: "lan", Addr: "127.0.0.1:0"}}
		cfg.Advertise = map[string]string{"lan": id + ".example:1883"}
		nodes = append(nodes, clustertest.Start(t, cfg))
		clustertest.WaitReady(t, nodes...)
	}
	n1, n2 := nodes[0], nodes[1]
	defer clustertest.Stop(t, n1)
	clustertest.WaitPlaced(t, n1, 2)
	told := func(c *mqttc.Client) string {
		<-c.Done()
		var end *mqttc.DisconnectError
		if errors.As(c.Err(), &end) && end.Code == mqtt.UseAnotherServer {
			return end.Reference
		}
		return fmt.Sprint(c.Err())
	}
	clustertest.WaitFor(t, 30*time.Second, "n2 to name n1 to who is sent away", func() string {
		c := clustertest.Dial(t, n2, "c", true, nil)
		if _, err := n1.DrainNode(t.Context(), "n2", 0, false); err != nil {
			t.Fatal(err)
		}
		got := told(c)
		if err := n1.UndrainNode(t.Context(), "n2"); err != nil {
			t.Fatal(err)
		}
		clustertest.WaitReady(t, n2)
		if got != "n1.example:1883" { // the nodes tell each other every 10 s
			return got
		}
		return ""
	})
	c := clustertest.Dial(t, n2, "c", true, nil)
	clustertest.Stop(t, n2)
	if got := told(c); got != "n1.example:1883" {
		t.Errorf("a client of a node that stops: %v", got)
	}
}
