package sn

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const fuzzMaxDatagram = 64

// FuzzPacketSequence runs scripts of packets, faults and pauses. Nothing may panic, every datagram must decode
// and fit, a peer without a session gets no more bytes than it has sent, and in the end no entry is left and
// every peer can connect again.
func FuzzPacketSequence(f *testing.F) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 25 {
		script := make([]byte, 900)
		for i := range script {
			script[i] = byte(random.Uint32())
		}
		f.Add(script)
	}
	f.Fuzz(func(t *testing.T, script []byte) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, withSN(transport.SNConfig{QoSMinusOne: true, Forwarders: true, MaxDatagram: fuzzMaxDatagram}))
			defer w.close()
			peers := []*fuzzPeer{{link: w.dial()}, {link: w.dialDTLS()}, {link: w.dial(), forwarded: true}}
			for ; len(script) >= 3; script = script[3:] {
				peers[int(script[0]&15)%len(peers)].act(script[1], script[2])
				if script[0] < 0xC0 { // otherwise the next action races with this one
					synctest.Wait()
				}
				for _, p := range peers {
					p.check()
				}
			}
			w.setUnavailable(false)
			w.release()
			w.pass(10 * minPatience)
			for _, p := range peers {
				p.checkRecovers()
			}
			equal(t, "entries", w.entries(), 0)
		})
	})
}

type fuzzPeer struct {
	*link
	forwarded  bool
	credit     int // bytes sent minus bytes received
	hasSession bool
	answer     mqttsn.Packet // what a well-behaved device would send next
}

func (p *fuzzPeer) wrap(packet mqttsn.Packet) mqttsn.Packet {
	if p.forwarded {
		return via("node", packet)
	}
	return packet
}

// act sends a packet or changes the cluster.
func (p *fuzzPeer) act(kind, arg byte) {
	w, topic := p.w, fuzzTopic(arg)
	switch kind %= 40; kind {
	case 0:
		w.hold()
	case 1, 2:
		w.cl.ReleaseAll()
	case 3:
		w.setUnavailable(arg < 64)
	case 4:
		time.Sleep(time.Duration(arg) * 100 * time.Millisecond)
	case 5, 6, 7:
		if topic != "x/#" && topic != "" {
			w.publish(topic, string(make([]byte, arg%70)), arg%3)
		}
	case 8:
		if s, ok := w.cl.Session(fuzzClient(arg)); ok && arg < 64 {
			w.cl.Kick(fuzzClient(arg), s.Epoch, mqtt.AdministrativeAction)
		}
	default:
		packet := p.answer
		if kind < 28 || packet == nil {
			packet = fuzzPacket(kind, arg)
		}
		if ping, ok := packet.(*mqttsn.Pingreq); ok && ping.ClientID != "" {
			_, exists := w.cl.Session(ping.ClientID)
			p.hasSession = p.hasSession || exists // a wake has no CONNACK
		}
		data := p.encode(p.wrap(packet))
		p.credit += len(data)
		w.g.Receive(p.link, data)
	}
}

func fuzzTopic(arg byte) string {
	return []string{"x/1", "x/2", "x/#", "ab", "down/a", "secret", "up/fixed", ""}[arg>>2&7]
}

func fuzzClient(arg byte) string { return []string{"a", "b", "c", ""}[arg>>6] }

func fuzzPacket(kind, arg byte) mqttsn.Packet {
	id, topicID, topic := uint16(arg&3), uint16(arg>>5), fuzzTopic(arg)
	qos, code, topicType := mqttsn.QoS(arg>>3&3)-1, mqttsn.ReturnCode(arg>>3&3), mqttsn.TopicType(arg%5%3)
	packets := []mqttsn.Packet{
		hello(fuzzClient(arg)),
		&mqttsn.Connect{
			ProtocolID: 1, ClientID: fuzzClient(arg), Will: arg&1 != 0, CleanSession: arg&2 != 0, Duration: uint16(arg & 12),
		},
		&mqttsn.WillTopic{Topic: topic, QoS: qos},
		&mqttsn.WillMsg{Data: []byte{arg & 1}},
		&mqttsn.Register{MsgID: id, TopicName: topic},
		&mqttsn.Regack{TopicID: id, MsgID: id, Code: code},
		as(topicType, message(topicID, qos, id, topic)),
		&mqttsn.Puback{TopicID: topicID, MsgID: id, Code: code},
		&mqttsn.Pubrec{MsgID: id},
		&mqttsn.Pubrel{MsgID: id},
		&mqttsn.Pubcomp{MsgID: id},
		&mqttsn.Subscribe{MsgID: id, QoS: mqttsn.QoS(arg % 3), TopicName: "x/#"},
		&mqttsn.Subscribe{MsgID: id, QoS: qos, TopicType: topicType, TopicName: topic, TopicID: topicID},
		&mqttsn.Unsubscribe{MsgID: id, TopicType: topicType, TopicName: topic, TopicID: topicID},
		wakeOf(fuzzClient(arg)),
		&mqttsn.Disconnect{Duration: id * 30},
		&mqttsn.WillTopicUpd{Topic: topic, QoS: qos},
		&mqttsn.WillMsgUpd{Data: []byte{arg}},
		&mqttsn.SearchGW{},
	}
	return packets[int(kind)%len(packets)]
}

// check examines what the gateway has sent.
func (p *fuzzPeer) check() {
	for _, data := range p.take() {
		packet, err := mqttsn.Decode(data)
		if err != nil || len(data)+p.Overhead() > fuzzMaxDatagram {
			p.w.tb.Fatalf("the gateway sent % x: %v", data, err)
		}
		if e, ok := packet.(*mqttsn.Encapsulated); ok {
			packet = e.Packet
		}
		p.note(packet)
		if p.credit -= len(data); p.credit < 0 && !p.hasSession {
			p.w.tb.Fatalf("a peer without a session got %d bytes more than it sent", -p.credit)
		}
	}
}

func (p *fuzzPeer) note(packet mqttsn.Packet) {
	switch packet := packet.(type) {
	case *mqttsn.Connack:
		p.hasSession = p.hasSession || packet.Code == mqttsn.Accepted
	case *mqttsn.WillTopicReq:
		p.answer = &mqttsn.WillTopic{Topic: "will"}
	case *mqttsn.WillMsgReq:
		p.answer = &mqttsn.WillMsg{}
	case *mqttsn.Register:
		p.answer = &mqttsn.Regack{TopicID: packet.TopicID, MsgID: packet.MsgID}
	case *mqttsn.Publish:
		if p.answer = (&mqttsn.Puback{MsgID: packet.MsgID}); packet.QoS == 2 {
			p.answer = &mqttsn.Pubrec{MsgID: packet.MsgID}
		}
	case *mqttsn.Pubrec:
		p.answer = &mqttsn.Pubrel{MsgID: packet.MsgID}
	case *mqttsn.Pubrel:
		p.answer = &mqttsn.Pubcomp{MsgID: packet.MsgID}
	case *mqttsn.Disconnect:
		p.answer = hello("a")
	}
}

func (p *fuzzPeer) checkRecovers() {
	p.check()
	p.ask(p.wrap(hello("final")), p.wrap(&mqttsn.Connack{}))
	p.ask(p.wrap(&mqttsn.Disconnect{}), p.wrap(&mqttsn.Disconnect{}))
	equal(p.w.tb, "holds", p.holds, 0)
}
