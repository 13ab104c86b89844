package limit_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The lane is held so that several publishes pass the gateway's check before the first one is stored.
func TestAcknowledgedQoS2IsRetainedAtTheLimit_I13(t *testing.T) {
	t.Parallel()
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards, cfg.Settings.RetainedMaxMessages = 1, 1
	n, _ := clustertest.StartCounted(t, cfg)
	pub := clustertest.Dial(t, n, "pub", false, nil)
	time.AfterFunc(200*time.Millisecond, clustertest.HoldLane(n, 1))
	var acked atomic.Uint64
	var wg sync.WaitGroup
	for i := range 5 {
		wg.Go(func() {
			p := mqtt.Publish{Topic: fmt.Append(nil, "t/", i), Payload: []byte("x"), QoS: 2, Retain: true}
			if ack, err := pub.Publish(t.Context(), &p); err != nil {
				t.Error(err)
			} else if !ack.Code.Failed() {
				acked.Add(1)
			}
		})
	}
	wg.Wait()
	if got := n.Groups.ServingReplica(1).State.Stats().RetainedMessages; uint64(got) != acked.Load() {
		t.Errorf("%d messages are retained, but %d were acknowledged", got, acked.Load())
	}
	late := mqtt.Publish{Topic: []byte("late"), Payload: []byte("x"), QoS: 2, Retain: true}
	if code := clustertest.Send(t, pub, late); code != mqtt.QuotaExceeded {
		t.Errorf("above the limit: code %s, want 0x97", code)
	}
}
