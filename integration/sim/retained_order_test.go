package sim

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func (s *relayScene) dialWith(m *machine, o mqttc.Options) *packetLog {
	s.t.Helper()
	c := &packetLog{}
	o.OnPacket = c.record
	o.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		return s.w.Hub.Node("host-"+o.ClientID).Dial(ctx, m.id+":1883")
	}
	var err error
	if c.Client, err = mqttc.Dial(s.t.Context(), o); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

func (s *relayScene) dieWithWill(id, payload string, qos byte) {
	will := &mqtt.Will{Topic: s.topic, Payload: []byte(payload), QoS: qos, Retain: true}
	s.dialWith(s.gateway, mqttc.Options{ClientID: id, Will: will}).Abort()
}

func TestEveryRetainedMessageArrivesInTheStoredOrder_I14(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		subs := []*packetLog{s.sub, s.subscriber(s.nameIn(1, "local"), 3600), s.subscriber("clean", 0)}
		for _, slow := range []*machine{s.source, s.gateway} {
			release := s.hold(slow)
			var want []string
			for i, qos := range []byte{1, 0, 2, 1} {
				value, will := fmt.Sprint(slow.id, "value", i), fmt.Sprint(slow.id, "will", i)
				s.send(s.dial(s.gateway, s.nameIn(3, value), 3600), uint16(qos), value, qos, true)
				time.Sleep(100 * time.Millisecond)
				s.dieWithWill(s.nameIn(3, will), will, qos)
				time.Sleep(100 * time.Millisecond)
				want = append(want, value, will)
			}
			release()
			for _, sub := range subs {
				s.expect(sub, want...)
			}
		}
	})
}

func TestRetainedAndPlainKeepTheirOrderAtQoS0And2_I4(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		for _, qos := range []byte{0, 2} {
			for _, slow := range []*machine{s.gateway, s.source} {
				pub, release := s.dial(s.gateway, s.nameIn(3, fmt.Sprint(slow.id, qos)), 3600), s.hold(slow)
				for i := range uint16(5) {
					s.send(pub, (i+1)*uint16(qos), fmt.Sprint(i), qos, i%2 == 1)
					time.Sleep(100 * time.Millisecond)
				}
				release()
				s.expect(s.sub, "0", "1", "2", "3", "4")
			}
		}
	})
}

func TestRetainedQoS0WaitsForEarlierForwards_I4(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		pub := s.dial(s.gateway, s.nameIn(3, "pub"), 0)
		s.send(pub, 0, "first", 0, false)
		s.expect(s.sub, "first")
		restore := s.w.failLink(s.gateway, s.other, true)
		s.send(pub, 0, "plain", 0, false)
		s.send(pub, 0, "retained", 0, true)
		time.Sleep(200 * time.Millisecond)
		restore()
		time.Sleep(3 * time.Second)
		s.expect(s.sub, "plain", "retained")
	})
}

func TestRetainedQoS0WaitsForAFullWindow_I14(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		for _, expiry := range []uint32{0, 3600} {
			s.topic = s.nameIn(1, fmt.Sprint("window", expiry))
			sub := s.dialWith(s.other, mqttc.Options{ClientID: s.topic, SessionExpiry: expiry, ReceiveMaximum: 1})
			clustertest.Subscribe(s.t, sub.Client, s.topic, 1)
			pub := s.dial(s.gateway, "pub", 0)
			var want []string
			for i := range uint16(30) {
				want = append(want, fmt.Sprint(i))
				qos := []uint16{1, 0, 1}[i/10]
				s.send(pub, (i+1)*qos, want[i], byte(qos), i < 15 || i >= 20)
			}
			s.expect(sub, want...)
		}
	})
}

// The next leader of the session's shard hands the message over again, and must wait for the same relay.
func TestPubrecWaitsForTheRelayAcrossLeaders_I1_I2(t *testing.T) {
	inRelaySceneMoving(t, 3, func(s *relayScene) {
		pub, release := s.dial(s.gateway, s.nameIn(3, "pub"), 3600), s.hold(s.source)
		s.send(pub, 1, "open", 2, true)
		s.expect(pub)
		s.w.leads(s.t, 3, s.other)
		s.expect(pub)
		release()
		s.expect(pub, "pubrec 1 0")
		s.expect(s.sub, "open")
	})
}

func TestNextConnectionDoesNotOvertakeARelayedWill_I15(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		id, release := s.nameIn(3, "device"), s.hold(s.source)
		s.dieWithWill(id, "offline", 1)
		s.expect(s.sub)
		s.send(s.dial(s.other, id, 0), 1, "online", 1, false)
		s.expect(s.sub)
		release()
		s.expect(s.sub, "offline", "online")
	})
}

func TestLateQoS0KeepsTheValueOfTheNextConnection_I13(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		clustertest.Subscribe(s.t, s.dial(s.gateway, s.nameIn(2, "lost"), 3600).Client, s.topic, 1)
		id := s.nameIn(1, "pub")
		pub := s.dial(s.source, id, 0)
		s.w.Crash(false, 0, s.gateway)
		time.Sleep(2 * time.Second)
		s.send(pub, 0, "plain", 0, false)
		s.send(pub, 0, "old", 0, true)
		s.expect(pub)
		_ = pub.Close()
		pub = s.dial(s.other, id, 0)
		s.send(pub, 1, "new", 1, true)
		s.expect(pub, "puback 1 0")
		time.Sleep(8 * time.Second)
		s.expect(s.subscriber("reader", 0), "new")
	})
}
