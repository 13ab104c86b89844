package sim

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// relayScene is a cluster in which source leads shard 1, which has the topic and the publisher's session. other
// leads shard 2, which has the persistent subscriber sub. gateway leads shard 3, so that no leader is moved.
type relayScene struct {
	t                      *testing.T
	w                      *World
	source, gateway, other *machine
	topic                  string
	sub                    *packetLog
}

func inRelayScene(t *testing.T, run func(s *relayScene)) { inRelaySceneMoving(t, 0, run) }

// inRelaySceneMoving is for a test that moves the leadership of a shard, unless that is 0. The shard's leader also
// leads a fourth one. Otherwise the balancer would answer with another move, which releases a held lane.
func inRelaySceneMoving(t *testing.T, moved int, run func(s *relayScene)) {
	bubble(t, 1400, func(t *testing.T, o Options) {
		if o.Shards = 3; moved != 0 {
			o.Shards++
		}
		w := formedWithDefaults(t, o, nil)
		s := &relayScene{t: t, w: w, source: w.nodes[0], gateway: w.nodes[1], other: w.nodes[2]}
		leaders := []*machine{s.other, s.source, s.other, s.gateway}
		if moved != 0 {
			leaders = append(leaders, leaders[moved])
		}
		for range 2 { // the balancer may undo a move of the first round
			for group, m := range leaders {
				w.leads(t, uint32(group), m)
			}
		}
		s.topic = s.nameIn(1, "valve")
		s.sub = s.subscriber(s.nameIn(2, "sub"), 3600)
		time.Sleep(time.Second)
		run(s)
	})
}

func (s *relayScene) nameIn(shard uint32, prefix string) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint(prefix, i); s.w.running(s.other).Gateway.ShardOf("", name) == shard {
			return name
		}
	}
}

// packetLog is a client that records messages and acknowledgements, and never sends a PUBREL on its own.
type packetLog struct {
	*mqttc.Client

	mu  sync.Mutex
	got []string
}

func (c *packetLog) record(_ *mqttc.Client, p mqtt.Packet) (handled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch p := p.(type) {
	case *mqtt.Publish:
		c.got = append(c.got, string(p.Payload))
	case *mqtt.Puback:
		c.got, handled = append(c.got, fmt.Sprint("puback ", p.PacketID, " ", byte(p.Code))), true
	case *mqtt.Pubrec:
		c.got, handled = append(c.got, fmt.Sprint("pubrec ", p.PacketID, " ", byte(p.Code))), true
	case *mqtt.Pubcomp:
		c.got, handled = append(c.got, fmt.Sprint("pubcomp ", p.PacketID, " ", byte(p.Code))), true
	}
	return handled
}

func (s *relayScene) dial(m *machine, id string, expiry uint32) *packetLog {
	s.t.Helper()
	c := &packetLog{}
	var err error
	c.Client, err = mqttc.Dial(s.t.Context(), mqttc.Options{
		Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			return s.w.Hub.Node("host-"+id).Dial(ctx, m.id+":1883")
		},
		ClientID: id, SessionExpiry: expiry, OnPacket: c.record,
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

func (s *relayScene) subscriber(id string, expiry uint32) *packetLog {
	c := s.dial(s.other, id, expiry)
	clustertest.Subscribe(s.t, c.Client, s.topic, 2)
	return c
}

func (s *relayScene) send(c *packetLog, id uint16, payload string, qos byte, retain bool) {
	s.t.Helper()
	p := &mqtt.Publish{Topic: []byte(s.topic), Payload: []byte(payload), QoS: qos, Retain: retain, PacketID: id}
	if err := c.Write(p); err != nil {
		s.t.Fatal(err)
	}
}

// expect lets the cluster settle, and checks what a client has received since the last check.
func (s *relayScene) expect(c *packetLog, want ...string) {
	s.t.Helper()
	time.Sleep(400 * time.Millisecond)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.got, want) {
		s.t.Errorf("%s received %q, want %q", c.ClientID(), c.got, want)
	}
	c.got = nil
}

// hold keeps a node from reaching the subscriber's shard.
func (s *relayScene) hold(m *machine) (release func()) {
	return clustertest.HoldLane(s.w.running(m), 2)
}

func TestUnreleasedQoS2NeverReplacesANewerValue_I13(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		first := s.dial(s.gateway, "first", 3)
		s.send(first, 1, "open", 2, true)
		s.expect(first, "pubrec 1 0")
		first.Abort()
		s.send(s.dial(s.other, "second", 0), 1, "closed", 1, true)
		time.Sleep(6 * time.Second)
		s.expect(s.sub, "open", "closed")
		s.expect(s.subscriber("reader", 0), "closed")
	})
}

// Neither an expired wait nor a resend on another node yields a PUBREC before the message is queued.
func TestPubrecWaitsForEveryQueue_I1_I19(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		id, release := s.nameIn(1, "pub"), s.hold(s.source)
		pub := s.dial(s.gateway, id, 3600)
		s.send(pub, 1, "job", 2, false)
		time.Sleep(7 * time.Second)
		s.expect(pub)
		if pub.Err() == nil {
			s.t.Error("the connection is still open after the wait has expired")
		}
		pub = s.dial(s.other, id, 3600)
		s.send(pub, 1, "job", 2, false)
		s.expect(pub)
		release()
		s.expect(pub, "pubrec 1 0")
		s.expect(s.sub, "job")
		pub = s.dial(s.source, id, 3600)
		if err := pub.Write(&mqtt.Pubrel{PacketID: 1}); err != nil {
			s.t.Fatal(err)
		}
		s.expect(pub, "pubcomp 1 0")
		s.expect(s.sub)
	})
}

func TestShardDeliversWhatItHasRetained_I14(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		local := s.subscriber(s.nameIn(1, "local"), 3600)
		pub := s.dial(s.source, s.nameIn(1, "pub"), 0)
		s.hold(s.source)
		s.send(pub, 1, "open", 2, true)
		s.send(pub, 2, "", 2, true)
		s.expect(pub)
		s.w.Crash(false, 0, s.source)
		time.Sleep(8 * time.Second)
		s.expect(s.sub, "open", "")
		s.expect(local, "open", "")
	})
}

// The gateway routes non-retained messages and the shard's leader retained ones. Either may be the slow one.
func TestRetainedAndPlainKeepTheirOrder_I4(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		pub := s.dial(s.gateway, s.nameIn(1, "pub"), 0)
		for _, slow := range []*machine{s.gateway, s.source} {
			release := s.hold(slow)
			for i := range uint16(5) {
				s.send(pub, i+1, fmt.Sprint(i), 1, i%2 == 1)
			}
			time.Sleep(time.Second)
			release()
			s.expect(s.sub, "0", "1", "2", "3", "4")
			s.expect(pub, "puback 1 0", "puback 2 0", "puback 3 0", "puback 4 0", "puback 5 0")
		}
	})
}

func TestTimedOutRetainedPublishIsWithdrawn_I13(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		pub := s.dial(s.gateway, s.nameIn(1, "pub"), 0)
		release := s.hold(s.gateway)
		s.send(pub, 1, "plain", 1, false)
		s.send(pub, 2, "late", 1, true)
		time.Sleep(8 * time.Second)
		release()
		s.expect(pub)
		s.expect(s.subscriber("reader", 0))
	})
}

// Clients that subscribe between two values must not get the first one last from the next leader.
func TestNextLeaderSendsNoOlderValue_I4_I14(t *testing.T) {
	inRelaySceneMoving(t, 1, func(s *relayScene) {
		pub := s.dial(s.gateway, s.nameIn(1, "pub"), 0)
		s.hold(s.source)
		s.send(pub, 1, "open", 1, true)
		s.expect(pub)
		persistent, clean := s.subscriber(s.nameIn(3, "late"), 3600), s.subscriber("clean", 0)
		s.expect(persistent, "open")
		s.expect(clean, "open")
		s.send(pub, 2, "closed", 1, true)
		s.expect(pub)
		s.w.leads(s.t, 1, s.gateway)
		s.expect(pub, "puback 1 0", "puback 2 0")
		s.expect(s.sub, "open", "closed")
		s.expect(persistent, "closed")
		s.expect(clean, "closed")
	})
}

func TestSlowBackupDisconnectsNoPublisher(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		pub := s.dial(s.gateway, s.nameIn(1, "pub"), 3600)
		if err := s.w.running(s.source).Groups.Leading(1).Origins.Pause(s.t.Context(), "backup", 12*time.Second); err != nil {
			s.t.Fatal(err)
		}
		s.send(pub, 1, "open", 1, true)
		s.send(pub, 2, "job", 2, false)
		time.Sleep(12 * time.Second)
		s.expect(pub, "puback 1 0", "pubrec 2 0")
	})
}
