package snclient

import (
	"errors"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

const ab = 0x6162 // the short topic "ab"

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func wantRejected(t *testing.T, err error, code mqttsn.ReturnCode) {
	t.Helper()
	var rejected *RejectedError
	if !errors.As(err, &rejected) || rejected.Code != code {
		t.Fatalf("got %v, want a rejection with %v", err, code)
	}
}

func TestConnectRepeatsOnlyTheLastStepOfTheWill(t *testing.T) {
	play(t, Options{Will: &Will{Topic: "w", Payload: []byte("x"), QoS: 1}}, func(s *script) {
		result := call(func() error { return s.c.Connect(s.t.Context()) })
		connect := &mqttsn.Connect{Will: true, ProtocolID: 1, ClientID: "dev"}
		topic, msg := &mqttsn.WillTopic{QoS: 1, Topic: "w"}, &mqttsn.WillMsg{Data: []byte("x")}
		s.expect(connect, connect)
		s.send(&mqttsn.Disconnect{}, &mqttsn.WillTopicReq{}, &mqttsn.WillTopicReq{})
		s.expect(topic, topic)
		s.send(&mqttsn.WillMsgReq{}, &mqttsn.WillTopicReq{})
		s.expect(msg)
		s.send(&mqttsn.Publish{QoS: 1, TopicType: mqttsn.TopicShort, TopicID: ab, MsgID: 1}) // the CONNACK was lost
		s.expect(msg)
		s.send(&mqttsn.Connack{}, &mqttsn.Connack{})
		s.must(result())
		s.must(s.c.Err())
		s.received()
	})
}

func TestRejectedConnect(t *testing.T) {
	play(t, Options{}, func(s *script) {
		wantRejected(s.t, s.answer(func() error { return s.c.Connect(s.t.Context()) },
			&mqttsn.Connect{ProtocolID: 1, ClientID: "dev"}, &mqttsn.Connack{Code: mqttsn.NotSupported}), mqttsn.NotSupported)
		wantError(s.t, s.c.Ping(s.t.Context()), ErrNotConnected)
	})
}

func TestPublishRegistersAgainAfterAnInvalidID(t *testing.T) {
	play(t, Options{}, func(s *script) {
		s.connect()
		result := s.publish(Message{Topic: "a/b", QoS: 1})
		s.expect(&mqttsn.Register{MsgID: 2, TopicName: "a/b"})
		s.send(&mqttsn.Regack{TopicID: 9, MsgID: 77}, &mqttsn.Regack{TopicID: 5, MsgID: 2})
		s.expect(&mqttsn.Publish{QoS: 1, TopicID: 5, MsgID: 1}, &mqttsn.Publish{Dup: true, QoS: 1, TopicID: 5, MsgID: 1})
		invalid := &mqttsn.Puback{TopicID: 5, MsgID: 1, Code: mqttsn.InvalidTopicID}
		s.send(&mqttsn.Puback{TopicID: 5, MsgID: 77}, invalid)
		s.expect(&mqttsn.Register{MsgID: 3, TopicName: "a/b"})
		s.send(&mqttsn.Regack{TopicID: 6, MsgID: 3})
		s.expect(&mqttsn.Publish{Dup: true, QoS: 1, TopicID: 6, MsgID: 1})
		s.send(invalid, &mqttsn.Puback{TopicID: 6, MsgID: 1})
		s.must(result())

		result = s.publish(Message{Topic: "a/b", QoS: 2})
		s.expect(&mqttsn.Publish{QoS: 2, TopicID: 6, MsgID: 4})
		s.send(&mqttsn.Puback{TopicID: 6, MsgID: 4, Code: mqttsn.NotSupported})
		wantRejected(s.t, result(), mqttsn.NotSupported)

		s.connect() // the session may be a new one, in which ID 6 means another topic
		result = s.publish(Message{Topic: "a/b"})
		s.expect(&mqttsn.Register{MsgID: 5, TopicName: "a/b"})
		s.send(&mqttsn.Regack{TopicID: 1, MsgID: 5})
		s.expect(&mqttsn.Publish{TopicID: 1})
		s.must(result())
	})
}

func TestQoSMinusOneNeedsNoConnect(t *testing.T) {
	play(t, Options{Predefined: map[uint16]string{7: "plant/7"}}, func(s *script) {
		for _, m := range []Message{{Topic: "plant/7"}, {PredefinedID: 8}, {Topic: "ab"}} {
			m.QoS = -1
			s.must(s.c.Publish(s.t.Context(), m))
		}
		s.expect(&mqttsn.Publish{QoS: -1, TopicType: mqttsn.TopicPredefined, TopicID: 7},
			&mqttsn.Publish{QoS: -1, TopicType: mqttsn.TopicPredefined, TopicID: 8},
			&mqttsn.Publish{QoS: -1, TopicType: mqttsn.TopicShort, TopicID: ab})
		wantError(s.t, s.c.Publish(s.t.Context(), Message{Topic: "a/b", QoS: -1}), ErrInvalid)
	})
}

func TestResumeContinuesQoS2WhereItStopped(t *testing.T) {
	play(t, Options{Retries: -1}, func(s *script) {
		resume := func() error {
			resumed, err := s.c.Resume(s.t.Context())
			if !resumed {
				s.t.Error("nothing was resumed")
			}
			return err
		}
		pub := &mqttsn.Publish{QoS: 2, TopicType: mqttsn.TopicShort, TopicID: ab, MsgID: 1}
		s.connect()
		result := s.publish(Message{Topic: "ab", QoS: 2})
		s.expect(pub)
		wantError(s.t, result(), ErrTimeout)
		<-s.c.Lost()

		s.connect()
		result, pub.Dup = call(resume), true
		s.expect(pub)
		s.send(&mqttsn.Pubrec{MsgID: 1})
		s.expect(&mqttsn.Pubrel{MsgID: 1})
		s.send(&mqttsn.Disconnect{})
		wantError(s.t, result(), ErrDisconnected)

		s.connect()
		s.must(s.answer(resume, &mqttsn.Pubrel{MsgID: 1}, &mqttsn.Pubcomp{MsgID: 1}))
		if resumed, err := s.c.Resume(s.t.Context()); resumed || err != nil {
			s.t.Errorf("a second Resume: %v, %v", resumed, err)
		}
	})
}

func TestQoS2IsDeliveredOnce(t *testing.T) {
	play(t, Options{}, func(s *script) {
		s.connect()
		pub := func(text string) mqttsn.Packet {
			return &mqttsn.Publish{QoS: 2, TopicType: mqttsn.TopicShort, TopicID: ab, MsgID: 1, Data: []byte(text)}
		}
		rec, rel, comp := &mqttsn.Pubrec{MsgID: 1}, &mqttsn.Pubrel{MsgID: 1}, &mqttsn.Pubcomp{MsgID: 1}
		s.send(pub("x"))
		s.expect(rec)
		s.connect()
		if s.send(pub("x")); !s.c.Receiving() {
			s.t.Error("the client does not await the PUBREL")
		}
		s.send(rel, pub("x"), rel) // a late copy
		s.expect(rec, comp, comp)
		s.received("ab x")

		s.send(pub("y"), pub("z"), rel) // the gateway lost the session between the two
		s.expect(rec, rec, comp)
		time.Sleep(lateWindow)
		s.send(pub("z"), rel)
		s.expect(rec, comp)
		s.received("ab y", "ab z", "ab z")
	})
}

func TestTopicsOfReceivedMessages(t *testing.T) {
	accept := func(m Message) bool { return string(m.Payload) != "no" }
	play(t, Options{Predefined: map[uint16]string{7: "plant/7"}, Accept: accept}, func(s *script) {
		s.connect()
		s.must(s.answer(func() error { _, err := s.c.Subscribe(s.t.Context(), "a/b", 1); return err },
			&mqttsn.Subscribe{QoS: 1, MsgID: 1, TopicName: "a/b"}, &mqttsn.Suback{QoS: 1, TopicID: 3, MsgID: 1}))
		s.must(s.answer(func() error { return s.c.Unsubscribe(s.t.Context(), "/#") },
			&mqttsn.Unsubscribe{MsgID: 2, TopicName: "/#"}, &mqttsn.Unsuback{MsgID: 2}))
		s.send(&mqttsn.Publish{TopicID: 3}, &mqttsn.Publish{TopicType: mqttsn.TopicPredefined, TopicID: 7},
			&mqttsn.Publish{QoS: 1, TopicID: 4, MsgID: 8}, &mqttsn.Register{TopicID: 4, MsgID: 9, TopicName: "c/d"},
			&mqttsn.Publish{QoS: 1, TopicID: 4, MsgID: 8}, &mqttsn.Publish{QoS: 1, TopicID: 4, MsgID: 10, Data: []byte("no")})
		s.expect(&mqttsn.Puback{TopicID: 4, MsgID: 8, Code: mqttsn.InvalidTopicID}, &mqttsn.Regack{TopicID: 4, MsgID: 9},
			&mqttsn.Puback{TopicID: 4, MsgID: 8})
		s.received("a/b ", "plant/7 ", "c/d ")
	})
}

func TestSleepAndWakeThroughAnotherConnection(t *testing.T) {
	play(t, Options{KeepAlive: 5 * time.Second, Retries: 1}, func(s *script) {
		wake := func() error { return s.c.Wake(s.t.Context()) }
		ping := &mqttsn.Pingreq{ClientID: "dev"}
		s.connect()
		s.send(&mqttsn.Register{TopicID: 4, MsgID: 1, TopicName: "c/d"})
		s.expect(&mqttsn.Regack{TopicID: 4, MsgID: 1})
		s.must(s.answer(func() error { return s.c.Sleep(s.t.Context(), time.Minute) },
			&mqttsn.Disconnect{Duration: 60}, &mqttsn.Disconnect{}))
		s.send(&mqttsn.Disconnect{}) // a duplicate
		wantError(s.t, s.c.Err(), ErrNotConnected)
		time.Sleep(time.Minute)
		s.silent()

		result := call(wake)
		s.expect(ping, ping)
		wantError(s.t, result(), ErrTimeout)

		s.c.Use(s.dial())
		result = call(wake)
		s.expect(ping)
		for id := uint16(1); id <= 5; id++ { // longer than all retries together
			time.Sleep(900 * time.Millisecond)
			s.send(&mqttsn.Publish{QoS: 1, TopicID: 4, MsgID: id})
			s.expect(&mqttsn.Puback{TopicID: 4, MsgID: id})
			s.received("c/d ")
		}
		s.send(&mqttsn.Pingresp{})
		s.must(result())
		wantError(s.t, s.answer(wake, ping, &mqttsn.Disconnect{}), ErrDisconnected)
	})
}

func TestKeepAliveNoticesASilentGateway(t *testing.T) {
	play(t, Options{KeepAlive: 5 * time.Second, Retries: 1}, func(s *script) {
		s.connect()
		s.expect(&mqttsn.Pingreq{})
		s.send(&mqttsn.Pingresp{})
		s.expect(&mqttsn.Pingreq{}, &mqttsn.Pingreq{})
		<-s.c.Lost()
		wantError(s.t, s.c.Err(), ErrTimeout)
	})
}

func TestWillUpdates(t *testing.T) {
	play(t, Options{}, func(s *script) {
		s.connect()
		s.must(s.answer(func() error { return s.c.UpdateWillTopic(s.t.Context(), "w", 2, true) },
			&mqttsn.WillTopicUpd{QoS: 2, Retain: true, Topic: "w"}, &mqttsn.WillTopicResp{}))
		wantRejected(s.t, s.answer(func() error { return s.c.UpdateWillMessage(s.t.Context(), []byte("x")) },
			&mqttsn.WillMsgUpd{Data: []byte("x")}, &mqttsn.WillMsgResp{Code: mqttsn.NotSupported}), mqttsn.NotSupported)
	})
}

func TestForwarderHearsOnlyItsNode(t *testing.T) {
	play(t, Options{NodeID: []byte{1}}, func(s *script) {
		result := call(func() error { return s.c.Connect(s.t.Context()) })
		s.expect(&mqttsn.Encapsulated{NodeID: []byte{1}, Packet: &mqttsn.Connect{ProtocolID: 1, ClientID: "dev"}})
		refusal := &mqttsn.Connack{Code: mqttsn.NotSupported}
		s.send(refusal, &mqttsn.Encapsulated{NodeID: []byte{2}, Packet: refusal},
			&mqttsn.Encapsulated{NodeID: []byte{1}, Packet: &mqttsn.Connack{}})
		s.must(result())
	})
}

func TestAnEndOfTheConnectionOrClientEndsTheRequest(t *testing.T) {
	play(t, Options{}, func(s *script) {
		ping := func() error { return s.c.Ping(s.t.Context()) }
		s.connect()
		result := call(ping)
		s.expect(&mqttsn.Pingreq{})
		s.must(s.conn.Close())
		wantError(s.t, result(), ErrNotConnected)
		<-s.c.Lost()

		s.c.Use(s.dial())
		s.connect()
		result = call(ping)
		s.expect(&mqttsn.Pingreq{})
		s.c.Close()
		wantError(s.t, result(), ErrClosed)
	})
}
