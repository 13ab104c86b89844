package sn

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/transport"
)

func TestBadDatagramsAreDroppedAndCounted(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		for reason, data := range map[string][]byte{
			dropLength:      {9, 0x16},
			dropType:        {2, 0x03},
			dropMalformed:   {7, 0x0C, 0x03, 0, 1, 0, 0},
			dropForwarder:   l.encode(via("n", &mqttsn.Pingreq{})),
			dropQoSMinusOne: l.encode(as(mqttsn.TopicPredefined, message(7, mqttsn.QoSMinusOne, 0, "x"))),
			dropUnexpected:  l.encode(&mqttsn.GWInfo{}),
		} {
			w.g.Receive(l, data)
			w.wantDatagramDrops(reason, 1)
		}
		w.g.Receive(l, []byte{1, 0, 4, 0x16}) // a PINGREQ with the long length encoding
		synctest.Wait()
		l.expect(&mqttsn.Pingresp{})
		w.watched()
	})
}

func TestUnknownPeerGetsOneDisconnectPerSecond(t *testing.T) {
	run(t, func(w *world) {
		l := w.dial()
		l.ask(message(1, 1, 1, "x"), &mqttsn.Disconnect{})
		l.ask(&mqttsn.Disconnect{})
		w.dial().ask(&mqttsn.Pingreq{}, &mqttsn.Disconnect{})
		w.pass(999 * time.Millisecond)
		l.ask(&mqttsn.Pingreq{})
		w.pass(time.Millisecond)
		l.ask(&mqttsn.Disconnect{Duration: 60}) // an answer would confirm a sleep
		l.ask(&mqttsn.Pingreq{}, &mqttsn.Disconnect{})
		w.wantDatagramDrops(dropUnknownPeer, 6)
		equal(w.tb, "entries", w.entries(), 0)
	})
}

func TestRecentIsBounded(t *testing.T) {
	key := func(i int) peerKey { return peerKey{node: fmt.Sprint(i)} }
	r := recent[int]{lifetime: time.Second}
	for i := range 3 * recentPeers {
		equal(t, "added", r.add(key(i), i, 1), i < recentPeers)
	}
	equal(t, "added after the lifetime", r.add(key(0), 0, 1+time.Second), true)
	for i := range 5 * recentPeers {
		r.put(key(i), i, 1+time.Second)
	}
	if n := len(r.newer) + len(r.older); n > 2*recentPeers {
		t.Fatalf("%d entries", n)
	}
	_, ok := r.get(key(4*recentPeers-1), 2*time.Second)
	equal(t, "a value of the older generation is there", ok, true)
}

func TestSearchGWIsAnswered(t *testing.T) {
	run(t, func(w *world) {
		w.dial().ask(&mqttsn.SearchGW{Radius: 1}, &mqttsn.GWInfo{GatewayID: 9})
		w.dial().ask(via("n", &mqttsn.SearchGW{}), via("n", &mqttsn.GWInfo{GatewayID: 9}))
		equal(w.tb, "entries", w.entries(), 0)
	}, withSN(transport.SNConfig{GatewayID: 9, Forwarders: true}))
}

func via(node string, p mqttsn.Packet) mqttsn.Packet {
	return &mqttsn.Encapsulated{NodeID: []byte(node), Packet: p}
}

func TestForwarderCarriesSeveralDevices(t *testing.T) {
	run(t, func(w *world) {
		l := w.dialDTLS()
		l.ask(hello("direct"), &mqttsn.Connack{})
		for _, node := range []string{"", "n1", "n2"} {
			l.ask(via(node, hello("id"+node)), via(node, &mqttsn.Connack{}))
		}
		l.ask(via("n3", hello("one too many")))
		l.ask(via("n4", &mqttsn.Pingreq{}), via("n4", &mqttsn.Disconnect{}))
		l.ask(via("n2", &mqttsn.Subscribe{MsgID: 1, TopicName: "down/x"}), via("n2", &mqttsn.Suback{TopicID: 1, MsgID: 1}))
		w.publish("down/x", "m", 0)
		l.expect(via("n2", message(1, 0, 0, "m")))
		equal(w.tb, "entries", w.entries(), 4)

		w.g.Closed(l)
		synctest.Wait()
		equal(w.tb, "entries", w.entries(), 0)
	}, withSN(transport.SNConfig{Forwarders: true}), withAdmission(transport.AdmissionConfig{MaxConnections: 3}))
}

func TestQoSMinusOneNeedsNoConnection(t *testing.T) {
	run(t, func(w *world) {
		w.cl.SetPredefined("", 9, "secret")
		l := w.dialDTLS()
		l.send(
			as(mqttsn.TopicPredefined, message(7, mqttsn.QoSMinusOne, 0, "1")),
			as(mqttsn.TopicShort, message(shortID("ab"), mqttsn.QoSMinusOne, 0, "2")),
			message(7, mqttsn.QoSMinusOne, 0, "normal"),
			as(mqttsn.TopicPredefined, message(9, mqttsn.QoSMinusOne, 0, "denied")),
			as(mqttsn.TopicPredefined, message(99, mqttsn.QoSMinusOne, 0, "unknown")),
		)
		l.expect()
		w.watched("up/fixed=1", "ab=2")
		w.wantDatagramDrops(dropTopicID, 1)
		w.wantDatagramDrops(dropRefused, 2)
		equal(w.tb, "lifetime of the association", l.kept, unconnectedKeep)
		equal(w.tb, "entries", w.entries(), 0)
	}, withSN(transport.SNConfig{QoSMinusOne: true}))
}

func TestQoSMinusOneFloodLeavesRoomForOthers(t *testing.T) {
	run(t, func(w *world) {
		empty := w.cl.FillLanes()
		flooder := w.dial()
		for range unconnectedMessages {
			flooder.send(as(mqttsn.TopicShort, message(shortID("zz"), mqttsn.QoSMinusOne, 0, "x")))
		}
		w.wantDatagramDrops(dropQueueFull, unconnectedMessages/2-1) // one is with the server
		w.dial().send(as(mqttsn.TopicShort, message(shortID("ab"), mqttsn.QoSMinusOne, 0, "other")))
		empty()
		synctest.Wait()
		w.watched("ab=other")
	}, withSN(transport.SNConfig{QoSMinusOne: true}))
}

func TestBusyDeviceQueuesSixteenDatagrams(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		busy := make(chan struct{})
		w.g.devices[peerKey{link: l.key}].post(func() { <-busy })
		synctest.Wait()
		var want []string
		for i := range 20 {
			l.send(as(mqttsn.TopicPredefined, message(7, 0, 0, fmt.Sprint(i))))
			want = append(want, fmt.Sprint("up/fixed=", i))
		}
		close(busy)
		synctest.Wait()
		w.wantDatagramDrops(dropQueueFull, 4)
		w.watched(want[:queuedDatagrams]...)
	})
}
