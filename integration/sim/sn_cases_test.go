package sim

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// These tests follow bugs that users have reported against other MQTT-SN gateways.

func TestSNPingrespFollowsTheLastAcknowledgement_I41(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		d := r.device("meter", r.nodes[0])
		d.connect(true) // a clean session sleeps too
		topic := d.subscribe("cmd")
		d.sleep(60)
		time.Sleep(2 * time.Second)
		for _, payload := range []string{"1", "2", "3"} {
			r.publish("cmd", payload)
		}
		d.expectNothing()
		d.wake(topic, "1", "2", "3")
		if s := r.session("meter"); s.InboxDepth != 0 || s.Connected {
			r.t.Errorf("after the PINGRESP: %+v", s)
		}
		d.wake(topic)
		d.expectNothing()
	})
}

func TestSNWildcardMatchIsRegisteredFirst(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		d := r.device("meter", r.nodes[0])
		d.connect(false)
		if id := d.subscribe("cmd/#"); id != 0 {
			r.t.Errorf("a wildcard has the topic ID %d", id)
		}
		r.publish("cmd/a", "active")
		a := d.expectRegister("cmd/a")
		d.expectPublish(a, "active")
		d.sleep(60)

		r.publish("cmd/b", "asleep")
		r.publish("cmd/a", "known")
		d.send(d.ping())
		b := d.expectRegister("cmd/b")
		d.expectPublish(b, "asleep")
		d.expectPublish(a, "known")
		d.expect(&mqttsn.Pingresp{})

		r.publish("cmd/b", "still known")
		d.moveTo(r.nodes[1], 1884)
		d.wake(b, "still known")
	})
}

func TestSNSleeperWakesAtAnotherNode_I40(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		r.watch("will/#")
		d, topic := r.sleeper("meter", r.nodes[0], 60)
		r.publish("cmd/meter", "before")
		r.Crash(true, 0, r.nodes[0])
		time.Sleep(2 * leaseLost)
		r.publish("cmd/meter", "after")
		d.moveTo(r.nodes[1], 1884)
		d.wake(topic, "before", "after")
		r.wantSeen()
	})
}

func TestSNOnlyOversleepingFiresTheWill_I40(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		r.watch("will/#")
		d := r.device("meter", r.nodes[0])
		d.connectWithWill(1)
		d.sleep(4)
		for range 2 { // each wake begins a new period of 6 s
			time.Sleep(4 * time.Second)
			r.wantSeen()
			d.wake(0)
		}
		time.Sleep(8 * time.Second)
		r.wantSeen("will/meter=gone")
		d.ask(d.ping(), &mqttsn.Disconnect{})
		r.wantSeen()
	})
}

func TestSNConnectFromSleep_I39(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		r.watch("#")
		d := r.device("meter", r.nodes[0])
		d.connectWithWill(600)
		up, down := d.register("up"), d.subscribe("down")
		d.sleep(60)
		r.publish("down", "queued")
		d.moveTo(r.nodes[1], 1884)
		d.connect(false)
		if id := d.expectRegister("down"); id != down {
			r.t.Errorf("the topic ID has changed from %d to %d", down, id)
		}
		d.expectPublish(down, "queued")
		d.publish(up, "old ID")
		r.wantSeen("down=queued", "up=old ID")
	})
}

func TestSNSessionsSurviveARestartOfAllNodes_I39(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		sleeper, topic := r.sleeper("sleeper", r.nodes[0], 600)
		active := r.device("active", r.nodes[1])
		active.connect(false)
		active.subscribe("cmd/active")
		r.publish("cmd/sleeper", "before")
		r.Crash(true, 0, r.nodes...)
		r.boot(r.nodes...)

		r.publish("cmd/sleeper", "after")
		r.publish("cmd/active", "after")
		sleeper.wake(topic, "before", "after")
		active.connect(false)
		active.expectPublish(active.expectRegister("cmd/active"), "after")
	})
}

func TestSNRepeatedQoS2IsDeliveredOnce_I2(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		r.watch("up")
		d := r.device("meter", r.nodes[0])
		d.connect(true)
		p := &mqttsn.Publish{QoS: 2, TopicID: d.register("up"), MsgID: 7, Data: []byte("once")}
		d.ask(p, &mqttsn.Pubrec{MsgID: 7})
		d.ask(p, &mqttsn.Pubrec{MsgID: 7}) // without DUP
		d.ask(&mqttsn.Pubrel{MsgID: 7}, &mqttsn.Pubcomp{MsgID: 7})
		d.ask(&mqttsn.Pubrel{MsgID: 7}, &mqttsn.Pubcomp{MsgID: 7})
		d.send(p) // a late duplicate
		d.expectNothing()
		d.publish(p.TopicID, "still connected")
		r.wantSeen("up=once", "up=still connected")
	})
}

func TestSNNewDeviceOnTheFormerPortOfASleeper(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		sleeper, topic := r.sleeper("sleeper", r.nodes[0], 60)
		r.publish("cmd/sleeper", "1")
		heir := &rawDevice{r: r, id: "heir", socket: sleeper.socket, to: sleeper.to}
		heir.connect(true)
		r.publish("cmd/sleeper", "2")
		heir.ask(&mqttsn.Pingreq{}, &mqttsn.Pingresp{})
		heir.expectNothing()
		sleeper.moveTo(r.nodes[0], 1884)
		sleeper.wake(topic, "1", "2")
		heir.expectNothing()
	})
}

func TestSNDoubledHandshakeGivesOneSession(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		r.watch("will/#")
		before := r.session("watcher").Epoch
		d := r.device("meter", r.nodes[0])
		cn, topic, message := d.connectPacket(true), &mqttsn.WillTopic{QoS: 1, Topic: "will/meter"}, &mqttsn.WillMsg{Data: []byte("gone")}
		cn.Will = true
		d.send(cn, cn)
		nextPacket[*mqttsn.WillTopicReq](d)
		d.send(topic, topic)
		nextPacket[*mqttsn.WillMsgReq](d, mqttsn.TypeWillTopicReq)
		d.send(message, message)
		if ack := nextPacket[*mqttsn.Connack](d, mqttsn.TypeWillMsgReq); ack.Code != mqttsn.Accepted {
			r.t.Fatalf("CONNACK: %s", ack.Code)
		}
		r.wantSeen()
		if s := r.session("meter"); s.Epoch != before+1 || !s.Connected || s.Will == nil || s.Will.Topic != "will/meter" {
			r.t.Errorf("want one connection after epoch %d, with a will: %+v", before, s)
		}

		plain := r.device("plain", r.nodes[0])
		plain.connect(true)
		plain.ask(&mqttsn.WillMsgUpd{Data: []byte("x")}, &mqttsn.WillMsgResp{Code: mqttsn.NotSupported})
		if s := r.session("plain"); s.Will != nil {
			r.t.Errorf("a will without a topic: %+v", s.Will)
		}
	})
}

func TestSNReconnectThroughAForwarderWithANewNodeID(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		d := r.device("meter", r.nodes[0])
		d.nodeID = []byte{0xA, 1}
		d.connect(false)
		d.subscribe("cmd")
		d.nodeID = []byte{0xA, 2}
		d.connect(false)
		r.publish("cmd", "moved")
		d.expectPublish(d.expectRegister("cmd"), "moved")
	})
}

func TestSNACLStopsQoSMinusOneAndWills_I30(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		r.watch("#")
		r.must(r.admin().Access.ReplaceRules(r.t.Context(), view.RuleList{
			RuleOptions: view.RuleOptions{Default: "allow"},
			Rules:       []view.Rule{{Deny: "publish", Users: []string{"meters"}, Topics: []string{"no"}}},
		}, nil))
		d := r.device("meter", r.nodes[0])
		for _, name := range []string{"no", "ok"} {
			id, _ := mqttsn.ShortID(name)
			d.send(&mqttsn.Publish{QoS: mqttsn.QoSMinusOne, TopicType: mqttsn.TopicShort, TopicID: id, Data: []byte("x")})
		}
		r.wantSeen("ok=x")

		cn := d.connectPacket(true)
		cn.Will = true
		d.ask(cn, &mqttsn.WillTopicReq{})
		d.ask(&mqttsn.WillTopic{Topic: "no"}, &mqttsn.WillMsgReq{})
		d.ask(&mqttsn.WillMsg{Data: []byte("x")}, &mqttsn.Connack{Code: mqttsn.NotSupported})

		d.connectWithWill(600)
		d.ask(&mqttsn.WillTopicUpd{Topic: "no"}, &mqttsn.WillTopicResp{Code: mqttsn.NotSupported})
		d.ask(&mqttsn.WillMsgUpd{Data: []byte("updated")}, &mqttsn.WillMsgResp{})
		r.must(r.admin().EndSession(r.t.Context(), "meter"))
		nextPacket[*mqttsn.Disconnect](d)
		r.wantSeen("will/meter=updated")
	})
}
