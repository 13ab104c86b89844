package limit_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/limit"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestEmptySessionsGiveWayOnlyWhileStateIsFull(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		cfg := clustertest.Config(t, t.TempDir())
		cfg.Settings.Shards = 1
		n, _ := clustertest.StartCounted(t, cfg)
		for _, id := range []string{"older", "newer"} {
			clustertest.Dial(t, n, id, false, nil).Abort()
			time.Sleep(2 * time.Second)
		}
		for _, c := range []struct {
			grade   fitness.Stored
			offline time.Duration
			evicted float64
		}{{fitness.StoredFits, time.Second, 0}, {fitness.StoredFull, time.Hour, 0}, {fitness.StoredFull, time.Second, 1}} {
			reg := prometheus.NewRegistry()
			limit.Evict(n.Groups, reg, c.grade, c.offline)
			time.Sleep(time.Second)
			_, kept := n.Groups.Replica(1).State.Session(command.SessionKey{ClientID: "older"})
			families, _ := reg.Gather() // an error leaves the counter out
			got := -1.0
			for _, f := range families {
				if f.GetName() == "flotilla_stored_state_evicted_sessions_total" {
					got = f.GetMetric()[0].GetCounter().GetValue()
				}
			}
			if got != c.evicted || kept != (got == 0) {
				t.Errorf("%+v: counted %v, and the older session exists: %v", c, got, kept)
			}
		}
	})
}

// A shard evicts a session without knowing what other shards are routing to it, so none of that may be acknowledged yet.
func TestEvictionOvertakesNoAcknowledgedMessage_I1(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		cfg := clustertest.Config(t, t.TempDir())
		cfg.Settings.Shards = 2
		n, _ := clustertest.StartCounted(t, cfg)
		key := command.SessionKey{ClientID: "device"}
		home, other := n.Groups.Routing().SessionShard(key), ""
		for i := 0; other == "" || n.Groups.TopicShard("", []byte(other)) == home; i++ {
			other = fmt.Sprint("other-", i) // as a topic and as a client ID, it belongs to the other shard
		}
		publisher := clustertest.Dial(t, n, other, false, nil)
		for _, p := range []mqtt.Publish{{QoS: 1, Retain: true}, {QoS: 2}} {
			device := clustertest.Dial(t, n, key.ClientID, false, nil)
			clustertest.Subscribe(t, device, "#", 1)
			device.Abort()
			time.Sleep(2 * time.Second)

			release, outcome := clustertest.HoldLane(n, home), make(chan error, 1)
			p.Topic = []byte(other) // without a payload, it leaves no retained message
			go func() {
				_, err := publisher.Publish(t.Context(), &p)
				outcome <- err
			}()
			time.Sleep(time.Second)
			limit.Evict(n.Groups, nil, fitness.StoredFull, time.Second)
			time.Sleep(time.Second)
			if _, kept := n.Groups.Replica(home).State.Session(key); kept || len(outcome) > 0 {
				t.Errorf("QoS %d: the session is kept: %v, and the publish has %d answers", p.QoS, kept, len(outcome))
			}
			release()
			if time.Sleep(time.Second); len(outcome) == 0 || <-outcome != nil {
				t.Errorf("QoS %d: the publish is not acknowledged after it was routed", p.QoS)
			}
		}
	})
}
