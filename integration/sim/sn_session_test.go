package sim

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// lastWords sends a request to the first node, which loses power as soon as the device has an answer. It does
// that twice: with a node that is cut off from the others, and with a healthy one, which must answer. check gets
// each answer, with the device at another node.
func (r *deviceRun) lastWords(request mqttsn.Packet, check func(d *rawDevice, answer mqttsn.Packet)) {
	r.t.Helper()
	m := r.nodes[0]
	for _, cut := range []bool{true, false} {
		d := r.device(fmt.Sprint("cut-", cut), m)
		d.connectWithWill(600)
		if cut {
			r.cutOff(m)
		}
		d.send(request)
		answer := d.receive(2 * leaseLost)
		r.Crash(true, 0, m)
		r.Hub.HealAll()
		time.Sleep(3 * leaseLost)
		d.moveTo(r.nodes[1], 1884)
		if answer == nil && !cut {
			r.t.Fatalf("a healthy node has not answered %s", request.Type())
		}
		check(d, answer)
		if cut {
			r.boot(m)
		}
	}
}

func TestSNTopicIDSurvivesItsNode_I39(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		r.watch("up")
		r.lastWords(&mqttsn.Register{MsgID: 1, TopicName: "up"}, func(d *rawDevice, answer mqttsn.Packet) {
			ack, ok := answer.(*mqttsn.Regack)
			if !ok && d.id == "cut-true" { // a node that loses its lease may disconnect the device
				return
			}
			if !ok || ack.Code != mqttsn.Accepted {
				r.t.Fatalf("the answer to REGISTER is %T%+v", answer, answer)
			}
			d.connect(false)
			d.send(&mqttsn.Publish{QoS: 1, TopicID: ack.TopicID, MsgID: 2, Data: []byte("x")})
			if code := nextPacket[*mqttsn.Puback](d).Code; code != mqttsn.Accepted {
				r.t.Fatalf("I39: the topic ID from a REGACK is lost with its node: %s", code)
			}
			r.wantSeen("up=x")
		})
	})
}

func TestSNTopicIDOfAnotherDeviceIsRefused(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		a, b := r.device("a", r.nodes[0]), r.device("b", r.nodes[0])
		a.connect(true)
		b.connect(true)
		id := a.register("up/a")
		b.register("up/b")
		a.socket = b.socket // a NAT has reused the port
		a.ask(&mqttsn.Publish{QoS: 1, TopicID: id, MsgID: 9}, &mqttsn.Puback{TopicID: id, MsgID: 9, Code: mqttsn.InvalidTopicID})
	})
}

func TestSNSleepSurvivesItsNode_I40(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		r.watch("will/#")
		r.lastWords(&mqttsn.Disconnect{Duration: 600}, func(d *rawDevice, answer mqttsn.Packet) {
			if answer == nil {
				r.wantSeen("will/" + d.id + "=gone")
				return
			}
			if s := r.session(d.id); s.SN.State != view.SNAsleep {
				r.t.Fatalf("I40: a confirmed sleep is lost with its node: the session is %s", s.SN.State)
			}
			d.wake(0)
			r.wantSeen()
		})
	})
}

func TestSNInterruptedWakeReturnsToSleep_I40(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		r.watch("will/#")
		d, topic := r.sleeper("meter", r.nodes[0], 600)
		r.publish("cmd/meter", "kept")
		for _, interrupt := range []func(){
			func() {
				_, _, err := r.admin().KickClient(r.t.Context(), "meter", 0x98)
				r.must(nil, err)
			},
			func() { r.must(r.admin().DrainNode(r.t.Context(), "n1", 100, false)) },
			func() { r.Crash(true, 0, r.nodes[0]) },
		} {
			r.must(nil, r.admin().UndrainNode(r.t.Context(), "n1"))
			r.boot()
			d.moveTo(r.nodes[0], 1884)
			d.send(d.ping())
			nextPacket[*mqttsn.Publish](d)
			r.awaitState("meter", view.SNAwake)
			interrupt()
			r.awaitState("meter", view.SNAsleep)
		}
		d.moveTo(r.nodes[1], 1884)
		d.wake(topic, "kept")
		r.wantSeen()
	})
}

func TestSNOnlyItsOwnerWakesASession(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		ctx, access := r.t.Context(), r.admin().Access
		d, topic := r.sleeper("meter", r.nodes[0], 600)
		r.publish("cmd/meter", "private")

		d.moveTo(r.nodes[1], 1885) // as another user
		d.ask(d.ping(), &mqttsn.Disconnect{})

		r.must(access.AddBan(ctx, view.NewBan{Subject: "client:meter"}))
		d.moveTo(r.nodes[1], 1884)
		d.ask(d.ping(), &mqttsn.Disconnect{})
		r.must(access.RemoveBan(ctx, "client:meter"))
		d.moveTo(r.nodes[1], 1884)
		d.wake(topic, "private")

		r.publish("cmd/meter", "revoked")
		r.must(access.ReplaceRules(ctx, view.RuleList{
			RuleOptions: view.RuleOptions{Default: "allow"}, Rules: []view.Rule{{Deny: "subscribe", Topics: []string{"cmd/#"}}},
		}, nil))
		d.wake(topic)
		if s := r.session("meter"); s.Subscriptions != 1 || s.InboxDepth != 1 {
			r.t.Errorf("the session has lost its suspended subscription or its message: %+v", s)
		}
		r.must(access.ReplaceRules(ctx, view.RuleList{RuleOptions: view.RuleOptions{Default: "allow"}}, nil))
		d.wake(topic, "revoked")
	})
}

func TestSNOperatorsAndMQTTClientsEndASleep(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		ctx := r.t.Context()
		r.watch("will/#")
		removed, topic := r.sleeper("removed", r.nodes[0], 600)
		sn := r.session("removed").SN
		left := time.Until(*sn.SleepUntil)
		if want := []view.TopicID{{ID: topic, Topic: "cmd/removed", Known: true}}; sn.State != view.SNAsleep || sn.SleepS != 600 ||
			left < 4*time.Minute || left > 26*time.Minute || !reflect.DeepEqual(sn.Topics, want) { // one clock may be 10 minutes off
			r.t.Errorf("the session shows %+v, with %v left", sn, left)
		}
		if e, err := r.admin().ExplainClient(ctx, "removed"); err != nil || !strings.Contains(fmt.Sprint(e), "is asleep") {
			r.t.Errorf("the explanation is %+v, %v", e, err)
		}
		r.must(r.admin().EndSession(ctx, "removed"))
		r.wantSeen("will/removed=gone")
		removed.ask(removed.ping(), &mqttsn.Disconnect{})

		taken, _ := r.sleeper("taken", r.nodes[0], 600)
		mc, err := r.newClient("taken").dial(ctx, "n2")
		r.must(mc, err)
		defer func() { _ = mc.Close() }()
		taken.ask(taken.ping(), &mqttsn.Disconnect{})
		if s := r.session("taken"); !mc.SessionPresent() || !s.Connected || s.SN != nil || s.Will != nil {
			r.t.Errorf("after an MQTT client has resumed the session: %+v", s)
		}
		r.wantSeen()

		kicked := r.device("kicked", r.nodes[0])
		kicked.connectWithWill(600)
		_, _, err = r.admin().KickClient(ctx, "kicked", 0x98)
		r.must(nil, err)
		nextPacket[*mqttsn.Disconnect](kicked)
		r.wantSeen("will/kicked=gone")

		// The will is kept for a CONNECT without one, and a takeover of an active client publishes it.
		kicked.connect(false)
		second, err := r.newClient("kicked").dial(ctx, "n2")
		r.must(second, err)
		defer func() { _ = second.Close() }()
		nextPacket[*mqttsn.Disconnect](kicked)
		r.wantSeen("will/kicked=gone")
	})
}

func TestSNSplitWhileDevicesSleep_I37(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		r.watch("will/#")
		var devices []*rawDevice
		var topics []uint16
		for i := range 6 {
			d, topic := r.sleeper(fmt.Sprint("meter-", i), r.nodes[i%3], 600)
			r.publish("cmd/"+d.id, "before")
			devices, topics = append(devices, d), append(topics, topic)
		}
		active := r.device("active", r.nodes[0])
		active.connectWithWill(600)
		up := active.register("up")

		split := &splitRun{World: r.World}
		split.await(split.grow(2), "done")

		shards := map[uint32]bool{}
		for i, d := range devices {
			r.publish("cmd/"+d.id, "after")
			d.moveTo(r.nodes[(i+1)%3], 1884)
			d.wake(topics[i], "before", "after")
			shards[r.session(d.id).Shard] = true
		}
		if len(shards) != 2 {
			r.t.Errorf("the sleepers are in the shards %v, want both halves", shards)
		}
		active.publish(up, "x")
		if id := active.register("new"); id == up {
			r.t.Errorf("the topic ID %d was assigned twice", id)
		}
		active.sleep(600)
		r.wantSeen()
	})
}

func TestSNSleeperWithAQoS0Subscription(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		d := r.device("meter", r.nodes[0])
		d.connect(true)
		d.send(&mqttsn.Subscribe{MsgID: 1, TopicName: "cmd"})
		id := nextPacket[*mqttsn.Suback](d).TopicID
		d.sleep(600)
		r.publish("cmd", "1")
		r.publish("cmd", "2")
		d.ask(d.ping(), &mqttsn.Publish{TopicID: id, Data: []byte("1")})
		d.expect(&mqttsn.Publish{TopicID: id, Data: []byte("2")})
		d.expect(&mqttsn.Pingresp{})
		d.wake(id)
	})
}

func TestSNOperatorSubscribesASleeper(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		d, _ := r.sleeper("meter", r.nodes[0], 600)
		if n := r.sleepingSessions(); n != 1 {
			r.t.Errorf("flotilla_sn_sleeping_sessions is %v, want 1", n)
		}
		r.must(r.admin().AddSubscription(r.t.Context(), "meter", view.NewSubscription{Filter: "extra"}, "test"))
		r.publish("extra", "queued")
		d.send(d.ping())
		id := d.expectRegister("extra")
		d.expect(&mqttsn.Publish{TopicID: id, Data: []byte("queued")})
		d.expect(&mqttsn.Pingresp{})

		d.ask(&mqttsn.Disconnect{}, &mqttsn.Disconnect{})
		r.awaitState("meter", view.SNDisconnected)
		time.Sleep(time.Second) // for the leader, which may apply after the last node
		if n := r.sleepingSessions(); n != 0 {
			r.t.Errorf("flotilla_sn_sleeping_sessions is %v after a DISCONNECT", n)
		}
	})
}

// sleepingSessions sums flotilla_sn_sleeping_sessions over the nodes.
func (r *deviceRun) sleepingSessions() (sum float64) {
	for _, n := range r.runningNodes() {
		families, err := n.Cfg.Registerer.(*prometheus.Registry).Gather()
		r.must(families, err)
		for _, f := range families {
			if f.GetName() == "flotilla_sn_sleeping_sessions" {
				sum += f.GetMetric()[0].GetGauge().GetValue()
			}
		}
	}
	return sum
}
