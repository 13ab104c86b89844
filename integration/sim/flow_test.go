package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/mqttc"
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

// The first visit's message is held up. The later visits connect promptly, lose nothing and overtake nothing.
func TestShortVisitsFollowEachOther_I4(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		id, release := s.nameIn(2, "device"), clustertest.HoldLane(s.w.running(s.gateway), 1)
		for i, m := range []*machine{s.gateway, s.other, s.other, s.source} {
			s.within(500*time.Millisecond, "a visit", func() {
				c := s.dial(m, id, 0)
				s.send(c, 0, fmt.Sprint(i), 0, i%2 == 0)
				_ = c.Disconnect(s.t.Context(), mqtt.NormalDisconnection)
				time.Sleep(50 * time.Millisecond)
			})
		}
		s.expect(s.sub)
		release()
		time.Sleep(time.Second)
		s.expect(s.sub, "0", "1", "2", "3")
		s.expect(s.subscriber("reader", 0), "2")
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
		release := s.hold(s.gateway)
		s.send(first, 1, "online", 1, false)
		time.Sleep(50 * time.Millisecond)
		first.Abort()
		s.dialWith(s.other, mqttc.Options{ClientID: id, Will: &mqtt.Will{Topic: s.topic, Payload: []byte("offline"), QoS: 1}}).Abort()
		time.Sleep(300 * time.Millisecond)
		release()
		time.Sleep(time.Second)
		s.expect(s.sub, "online", "offline")
	})
}
