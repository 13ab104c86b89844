package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// pausePump keeps the topic's shard from routing what it commits.
func (s *relayScene) pausePump() (resume func()) {
	pump := s.w.running(s.source).Groups.Leading(1).Origins
	if err := pump.Pause(s.t.Context(), "test", time.Minute); err != nil {
		s.t.Fatal(err)
	}
	return func() { pump.Resume("test") }
}

// retainEach retains the values "0", "1" and so on with the given QoS, each from another client.
func (s *relayScene) retainEach(levels ...byte) {
	for i, qos := range levels {
		s.send(s.dial(s.source, s.nameIn(3, fmt.Sprint("author", i, "-")), 0), uint16(qos), fmt.Sprint(i), qos, true)
		time.Sleep(50 * time.Millisecond)
	}
}

func (s *relayScene) agreeOnTime() {
	for _, m := range s.w.nodes {
		m.skew.Store(0)
	}
}

func TestQueuedAndDirectValuesKeepTheStoredOrder_I14(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		subs := []*packetLog{s.sub, s.subscriber(s.nameIn(1, "local"), 3600), s.subscriber(s.nameIn(3, "follower"), 3600)}
		resume := s.pausePump()
		s.retainEach(1, 0, 1, 1, 0, 0, 1, 0)
		resume()
		for _, sub := range subs {
			s.expect(sub, "0", "1", "2", "3", "4", "5", "6", "7")
		}
	})
}

func TestNewSubscriberSkipsOlderValues_I4(t *testing.T) {
	for _, levels := range [][]byte{{0, 0, 0}, {1, 1, 1}, {1, 1, 0}, {0, 0, 1}} {
		inRelayScene(t, func(s *relayScene) {
			resume := s.pausePump()
			s.retainEach(levels...)
			clean, persistent := s.subscriber("clean", 0), s.subscriber(s.nameIn(3, "late"), 3600)
			clustertest.Subscribe(s.t, s.sub.Client, "+", 1)
			s.expect(s.sub, "2")
			resume()
			s.expect(clean, "2", "2") // D4
			s.expect(persistent, "2", "2")
			s.expect(s.sub, "0", "1", "2") // for its older subscription
		})
	}
}

func TestNextLeaderRepeatsNoQoS0(t *testing.T) {
	inRelaySceneMoving(t, 1, func(s *relayScene) {
		s.agreeOnTime()
		join := func(m *machine, id, filter string) *packetLog {
			c := s.dial(m, s.nameIn(3, id), 0)
			if _, err := c.Subscribe(s.t.Context(), mqtt.SubscribeFilter{Filter: filter, RetainHandling: 2}); err != nil {
				s.t.Fatal(err)
			}
			return c
		}
		share := "$share/g/" + s.topic
		app, worker := join(s.source, "app", s.topic), join(s.source, "worker", share)
		restore := s.w.failLink(s.source, s.other, true)
		s.retainEach(0)
		s.pausePump() // so that it never reports the message as done
		restore()
		s.expect(app, "0")
		s.expect(worker, "0")
		worker.Abort()
		app, worker = join(s.gateway, "app", s.topic), join(s.gateway, "second", share)
		s.w.leads(s.t, 1, s.gateway)
		s.expect(app)
		s.expect(worker)
	})
}

func TestNextLeaderSendsTheQoS0ThatWasNotSent_I14_I15(t *testing.T) {
	inRelaySceneMoving(t, 1, func(s *relayScene) {
		s.agreeOnTime()
		sub, worker := s.subscriber(s.nameIn(3, "sub"), 3600), s.dial(s.other, "worker", 0)
		clustertest.Subscribe(s.t, worker.Client, "$share/g/"+s.topic, 0)
		time.Sleep(2 * time.Second)
		s.pausePump()
		s.retainEach(0)
		s.dieWithWill(s.nameIn(3, "device"), "offline", 0)
		s.expect(sub)
		s.w.leads(s.t, 1, s.gateway)
		s.expect(sub, "0", "offline")
		s.expect(worker, "0", "offline")
	})
}
