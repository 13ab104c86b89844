package sim

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// The old connection's value is stuck in a lane until the next connection, on another node, has its acknowledgement.
func TestLateValueReplacesNoAcknowledgedWrite_I13(t *testing.T) {
	for _, c := range []struct {
		value, ack string
		qos        byte
		retained   []string
	}{{"", "puback 1 0", 1, nil}, {"new", "pubrec 1 0", 2, []string{"new"}}} {
		t.Run(c.ack, func(t *testing.T) {
			inRelayScene(t, func(s *relayScene) {
				id := s.nameIn(2, "device") // the leader of this shard has no held lane
				old := s.dial(s.gateway, id, 3600)
				release := clustertest.HoldLane(s.w.running(s.gateway), 1)
				s.send(old, 0, "old", 0, true)
				s.expect(old)
				old.Abort()
				next := s.dial(s.other, id, 3600)
				s.send(next, 1, c.value, c.qos, true)
				s.expect(next, c.ack)
				release()
				time.Sleep(time.Second)
				s.expect(s.sub, c.value)
				s.expect(s.subscriber("reader", 0), c.retained...)
			})
		})
	}
}
