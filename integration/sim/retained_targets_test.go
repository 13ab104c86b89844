package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// The QoS 0 value skips the offline session, whose shard holds up the older one.
func TestNextLeaderEndsWithTheNewerQoS0Value_I14(t *testing.T) {
	inRelaySceneMoving(t, 1, func(s *relayScene) {
		s.sub.Abort()
		s.expect(s.sub)
		s.hold(s.source)
		s.send(s.dial(s.gateway, s.nameIn(3, "pub"), 0), 1, "online", 1, true)
		s.expect(s.sub)
		s.dieWithWill(s.nameIn(3, "device"), "offline", 0)
		s.expect(s.sub)
		late := s.subscriber(s.nameIn(3, "late"), 0)
		s.expect(late, "offline")
		s.w.leads(s.t, 1, s.gateway)
		s.expect(late)
	})
}

// The QoS 0 value skips a session that is offline at first, and connected when the next leader sends it again.
func TestSkippedQoS0ValueDoesNotFollowANewerOne_I14(t *testing.T) {
	inRelaySceneMoving(t, 1, func(s *relayScene) {
		id := s.nameIn(3, "away")
		s.subscriber(id, 3600).Abort()
		s.sub.Abort()
		pub := s.dial(s.gateway, s.nameIn(3, "pub"), 0)
		s.expect(pub)
		s.send(pub, 1, "first", 1, true)
		s.expect(pub, "puback 1 0")
		s.hold(s.source)
		s.send(pub, 0, "skipped", 0, true)
		s.send(pub, 2, "last", 1, true)
		s.expect(pub)
		back := s.dial(s.other, id, 3600)
		s.expect(back, "first", "last")
		s.w.leads(s.t, 1, s.gateway)
		s.expect(back)
	})
}

func TestAlternatingRetainedTopicsReachEveryMember(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		members := []*packetLog{s.dial(s.gateway, "a", 0), s.dial(s.other, "b", 0)}
		for _, m := range members {
			clustertest.Subscribe(s.t, m.Client, "$share/g/"+s.topic, 0)
		}
		pub, topics := s.dial(s.source, "pub", 0), []string{s.topic, s.nameIn(1, "pump")}
		for i := range 200 {
			s.topic = topics[i%2]
			s.send(pub, 0, fmt.Sprint(i), 0, true)
		}
		s.expect(pub)
		for _, m := range members {
			m.mu.Lock()
			if len(m.got) < 30 {
				s.t.Errorf("%s received %d of 100 messages", m.ClientID(), len(m.got))
			}
			m.mu.Unlock()
		}
	})
}

func TestRetainedQoS0DoesNotWaitForTheDeadNodeOfASubscriber(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		clustertest.Subscribe(s.t, s.dial(s.gateway, s.nameIn(2, "lost"), 3600).Client, s.topic, 1)
		pub, sameShard := s.dial(s.source, s.nameIn(1, "pub"), 0), s.subscriber(s.nameIn(1, "near"), 3600)
		s.w.Crash(false, 0, s.gateway)
		time.Sleep(2 * time.Second)
		s.send(pub, 0, "open", 0, true)
		s.send(pub, 1, "closed", 1, true)
		s.expect(pub, "puback 1 0")
		s.expect(s.sub, "open", "closed")
		s.expect(sameShard, "open", "closed")
	})
}
