package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// within checks how much simulated time a step takes.
func (s *relayScene) within(limit time.Duration, what string, step func()) {
	s.t.Helper()
	began := time.Now()
	if step(); time.Since(began) > limit {
		s.t.Errorf("%s took %v, want at most %v", what, time.Since(began), limit)
	}
}

func TestNextConnectionFollowsAQoS0Will_I4(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		sub, id := s.dial(s.gateway, "watcher", 0), s.nameIn(1, "device")
		clustertest.Subscribe(s.t, sub.Client, s.topic, 0)
		old := s.dialWith(s.other, mqttc.Options{ClientID: id, Will: &mqtt.Will{Topic: s.topic, Payload: []byte("offline")}})
		time.AfterFunc(800*time.Millisecond, s.w.failLink(s.source, s.gateway, false))
		old.Abort()
		s.send(s.dial(s.other, id, 0), 0, "online", 0, false)
		time.Sleep(3 * time.Second)
		s.expect(sub, "offline", "online")
	})
}

// The first visit's message is held up. The later visits lose nothing and overtake nothing.
func TestShortVisitsFollowEachOther_I4(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		id := s.nameIn(2, "device")
		time.AfterFunc(900*time.Millisecond, clustertest.HoldLane(s.w.running(s.gateway), 1))
		for i, m := range []*machine{s.gateway, s.other, s.other, s.source} {
			s.visit(m, id, func(c *packetLog) { s.send(c, 0, fmt.Sprint(i), 0, i%2 == 0) })
		}
		s.expect(s.sub, "0", "1", "2", "3")
		s.expect(s.subscriber("reader", 0), "2")
	})
}

// visit connects, publishes and disconnects.
func (s *relayScene) visit(m *machine, id string, publish func(*packetLog)) {
	c := s.dial(m, id, 0)
	publish(c)
	_ = c.Disconnect(s.t.Context(), mqtt.NormalDisconnection)
	time.Sleep(50 * time.Millisecond)
}

// One subscriber is behind a broken link, and no node has failed. The other one gets everything, and soon.
func TestBrokenLinkDelaysWillsAndVisitsOnlyBriefly(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		clustertest.Subscribe(s.t, s.dial(s.gateway, s.nameIn(2, "far"), 0).Client, s.topic, 0)
		dying := s.dialWith(s.source, mqttc.Options{ClientID: s.nameIn(1, "dying"), Will: &mqtt.Will{Topic: s.topic, Payload: []byte("offline")}})
		defer s.w.failLink(s.source, s.gateway, false)()
		s.send(dying, 0, "value", 0, false)
		s.expect(s.sub, "value")
		dying.Abort()
		time.Sleep(time.Second)
		s.expect(s.sub, "offline")
		burst := slices.Repeat([]string{"x"}, 200)
		for range 3 {
			s.visit(s.source, s.nameIn(1, "device"), func(c *packetLog) {
				for _, payload := range burst {
					s.send(c, 0, payload, 0, false)
				}
			})
			s.expect(s.sub, burst...)
		}
	})
}

// The values of a connection reach their shard after the client's next connection has written to another topic there.
func TestLateQoS0ValuesReplaceEachOther_I13(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		id, release := s.nameIn(2, "device"), clustertest.HoldLane(s.w.running(s.gateway), 1)
		s.visit(s.gateway, id, func(c *packetLog) {
			s.send(c, 0, "opening", 0, true)
			s.send(c, 0, "open", 0, true)
		})
		status := *s
		status.topic = s.nameIn(1, "status")
		s.visit(s.other, id, func(c *packetLog) { status.send(c, 0, "online", 0, true) })
		release()
		s.expect(s.sub, "opening", "open")
		s.expect(s.subscriber("reader", 0), "open")
	})
}

func TestWillOfATakeoverFollowsItsFlow_I4(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		id := s.nameIn(2, "device")
		old := s.dialWith(s.gateway, mqttc.Options{ClientID: id, Will: &mqtt.Will{Topic: s.topic, Payload: []byte("offline")}})
		time.AfterFunc(700*time.Millisecond, clustertest.HoldLane(s.w.running(s.gateway), 1))
		s.send(old, 0, "online", 0, true)
		time.Sleep(50 * time.Millisecond)
		s.dial(s.other, id, 0)
		time.Sleep(time.Second)
		s.expect(s.sub, "online", "offline")
	})
}

// A device and a subscriber of its status lose their node. The device does not wait until that node is down.
func TestLostSubscriberDoesNotDelayAReturningDevice(t *testing.T) {
	for _, retain := range []bool{false, true} {
		inRelayScene(t, func(s *relayScene) {
			clustertest.Subscribe(s.t, s.dial(s.gateway, s.nameIn(2, "lost"), 3600).Client, s.topic, 1)
			o := mqttc.Options{ClientID: s.nameIn(1, "device"), Will: &mqtt.Will{Topic: s.topic, Payload: []byte("offline"), Retain: retain}}
			s.dialWith(s.gateway, o)
			s.w.Crash(false, 0, s.gateway)
			time.Sleep(time.Second)
			s.within(1500*time.Millisecond, "the return", func() {
				c := s.dialWith(s.other, o)
				s.send(c, 0, "online", 0, retain)
				clustertest.Subscribe(s.t, c.Client, "commands", 1)
			})
			s.expect(s.sub, "offline", "online")
		})
	}
}

func TestWillFollowsThePreviousConnection_I4(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		id := s.nameIn(1, "device")
		first := s.dial(s.gateway, id, 0)
		time.AfterFunc(700*time.Millisecond, s.hold(s.gateway))
		s.send(first, 1, "online", 1, false)
		time.Sleep(50 * time.Millisecond)
		first.Abort()
		s.dialWith(s.other, mqttc.Options{ClientID: id, Will: &mqtt.Will{Topic: s.topic, Payload: []byte("offline"), QoS: 1}}).Abort()
		time.Sleep(time.Second)
		s.expect(s.sub, "online", "offline")
	})
}

// The last message of a device cannot be confirmed, because the node of one subscriber has crashed.
func TestLostSubscriberDelaysNoWillAndNoSuccessor(t *testing.T) {
	for _, c := range []struct {
		qos    byte
		retain bool
	}{{0, false}, {0, true}, {1, false}} {
		inRelayScene(t, func(s *relayScene) {
			clustertest.Subscribe(s.t, s.dial(s.gateway, s.nameIn(2, "lost"), 0).Client, s.topic, 1)
			id := s.nameIn(1, "device")
			old := s.dialWith(s.source, mqttc.Options{ClientID: id, Will: &mqtt.Will{Topic: s.topic, Payload: []byte("offline"), Retain: c.retain}})
			s.w.Crash(false, 0, s.gateway)
			time.Sleep(2 * time.Second)
			s.send(old, uint16(c.qos), "value", c.qos, c.retain)
			time.Sleep(10 * time.Millisecond)
			if old.Abort(); c.qos > 0 {
				time.Sleep(time.Second) // a closed connection waits that long for its acknowledgements
			}
			s.expect(s.sub, "value", "offline")
			for _, m := range []*machine{s.other, s.other, s.source} {
				s.within(time.Second, "a visit", func() {
					s.visit(m, id, func(next *packetLog) { s.send(next, 0, "online", 0, c.retain) })
					s.expect(s.sub, "online")
				})
			}
		})
	}
}

func TestResendDoesNotWaitForItsOriginal(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		id := s.nameIn(1, "device")
		old := s.dial(s.gateway, id, 3600)
		defer s.hold(s.gateway)()
		s.send(old, 1, "job", 1, false)
		s.expect(old)
		old.Abort()
		next := s.dial(s.other, id, 3600)
		s.send(next, 1, "job", 1, false)
		s.expect(next, "puback 1 0")
	})
}

// A persistent session sends QoS 2 through its own shard, where it could pass a value that waits on its node.
func TestRetainedQoS2FollowsAnEarlierValue_I13(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		pub, release := s.dial(s.gateway, s.nameIn(1, "device"), 3600), s.hold(s.gateway)
		s.send(pub, 1, "plain", 1, false)
		s.send(pub, 2, "old", 1, true)
		s.send(pub, 3, "new", 2, true)
		s.expect(pub)
		release()
		s.expect(s.sub, "plain", "old", "new")
		s.expect(s.subscriber("reader", 0), "new")
	})
}
