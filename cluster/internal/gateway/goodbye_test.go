package gateway_test

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestEndedSessionIsNew: who ends its session with DISCONNECT and connects at once gets a new one, however
// fast it is. v5:MQTT 3.14.2.2.2
func TestEndedSessionIsNew(t *testing.T) { clustertest.Simulate(t, testEndedSessionIsNew) }

func testEndedSessionIsNew(t *testing.T) {
	n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	survived := 0
	for i := range 40 {
		id := fmt.Sprint("c", i)
		c := clustertest.Dial(t, n, id, false, nil)
		if err := c.Write(&mqtt.Disconnect{HasSessionExpiry: true}); err != nil {
			t.Fatal(err)
		}
		_ = c.Flush(t.Context()) // fails if the node has read it and closed
		c.Abort()
		c = clustertest.Dial(t, n, id, false, nil)
		if c.SessionPresent() {
			survived++
		}
		c.Abort()
	}
	if survived > 0 {
		t.Errorf("%d of 40 sessions survived their end", survived)
	}
}
