package admin_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const orderedQueue = "$share/q/plant/#"

// jobKind selects the path of a publish.
type jobKind struct {
	qos           byte
	retain, large bool
}

func (k jobKind) packet(topic, name string) *mqtt.Publish {
	if k.large {
		name += strings.Repeat(" ", command.LargePayload)
	}
	return &mqtt.Publish{Topic: []byte(topic), Payload: []byte(name), QoS: k.qos, Retain: k.retain}
}

func sendJob(t *testing.T, c *mqttc.Client, p *mqtt.Publish) {
	t.Helper()
	if _, err := c.Send(t.Context(), p, 0); err != nil {
		t.Fatal(err)
	}
	if err := c.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// wantInOrder runs the next jobs, which must have these names.
func (w *answeringWorker) wantInOrder(what string, names ...string) {
	w.t.Helper()
	for _, name := range names {
		select {
		case j := <-w.jobs:
			if got := strings.TrimSpace(j.payload); got != name {
				w.t.Fatalf("%s: the job %q ran before %q", what, got, name)
			}
			w.answer(j, "done", 1, mqtt.Success)
		case <-time.After(time.Minute):
			w.t.Fatalf("%s: the job %q has not run", what, name)
		}
	}
}

// orderRig is a node, a queue whose key is the second topic level, and its worker.
type orderRig struct {
	*answeringWorker
	n       *cluster.Node
	devices int
}

func newOrderRig(t *testing.T, stream string) *orderRig {
	n, _ := clustertest.StartCounted(t, clustertest.Config(t, t.TempDir()))
	if stream != "" {
		if _, err := n.Admin.CreateStream(t.Context(), view.NewStream{Name: stream, Filter: "plant/#"}); err != nil {
			t.Fatal(err)
		}
	}
	o := view.QueueOptions{ExplicitAck: true, OrderKey: "2"}
	if _, err := n.DeclareQueue(t.Context(), view.NewQueue{Name: "q", Filter: "plant/#", QueueOptions: o, Stream: stream}); err != nil {
		t.Fatal(err)
	}
	return &orderRig{answeringWorker: newAnsweringWorker(t, n, orderedQueue, mqttc.Options{ClientID: "w", Clean: true}), n: n}
}

// device returns the prefix of a new key's topics.
func (r *orderRig) device() string {
	r.devices++
	return fmt.Sprintf("plant/%d/", r.devices)
}

func TestOrderKeyHoldsAcrossTopics_I56(t *testing.T) {
	kinds := []jobKind{{qos: 1}, {qos: 1, retain: true}, {qos: 2}, {qos: 2, retain: true}, {qos: 1, large: true}, {qos: 2, large: true}}
	for name, stream := range map[string]string{"queue": "", "consumer group": "s"} {
		clustertest.SimulateSubtest(t, name, func(t *testing.T) {
			r := newOrderRig(t, stream)
			for _, clean := range []bool{true, false} {
				c := clustertest.Dial(t, r.n, "device", clean, nil)
				for _, first := range kinds {
					for _, second := range kinds {
						device := r.device()
						sendJob(t, c, first.packet(device+"state", "first"))
						sendJob(t, c, second.packet(device+"event", "second"))
						sendJob(t, c, kinds[0].packet(device+"state", "third"))
						r.wantInOrder(fmt.Sprintf("clean %v, %+v then %+v", clean, first, second), "first", "second", "third")
					}
				}
			}
		})
	}
}

func TestOrderKeyHoldsInABatchOfTheAPI_I56(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newOrderRig(t, "")
		for range 8 {
			device := r.device()
			r.n.Admin.BeginPublish(t.Context(), &view.Message{Topic: device + "state", Payload: "first", QoS: 1, Retain: true})
			r.n.Admin.BeginPublish(t.Context(), &view.Message{Topic: device + "event", Payload: "second", QoS: 1})
			r.wantInOrder(device, "first", "second")
		}
	})
}

// stallState returns a device whose retained state waits until release is called. No other shard is held up.
func (r *orderRig) stallState() (device string, release func()) {
	routing := r.n.Groups.Routing()
	needed := map[uint32]bool{r.n.Gateway.ShardOf("", orderedQueue): true, r.n.Gateway.ShardOf("", "device"): true, r.n.Gateway.ShardOf("", "w"): true}
	for {
		device = r.device()
		if shard := routing.TopicShard("", []byte(device+"state")); !needed[shard] {
			return device, clustertest.HoldLane(r.n, shard)
		}
	}
}

func TestOrderKeyDelaysNoOtherKey_I56(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newOrderRig(t, "")
		c := clustertest.Dial(t, r.n, "device", true, nil)
		device, release := r.stallState()
		sendJob(t, c, jobKind{qos: 1, retain: true}.packet(device+"state", "first"))
		sendJob(t, c, jobKind{qos: 1}.packet(device+"event", "second"))
		sendJob(t, c, jobKind{qos: 1}.packet(r.device()+"event", "other"))
		r.wantInOrder("another key", "other")
		release()
		r.wantInOrder("the stalled key", "first", "second")
	})
}

// The shard of the session originates wills and the QoS 2 messages of persistent sessions, so they outlive their connection.
func TestOrderKeyHoldsAcrossConnections_I56(t *testing.T) {
	state, event := jobKind{qos: 2, retain: true}, jobKind{qos: 1}
	dial := func(r *orderRig, opt mqttc.Options) *mqttc.Client {
		opt.URL, opt.ClientID, opt.SessionExpiry = "mqtt://"+r.n.Addrs().MQTT, "device", 3600
		c, err := clustertest.Connect(r.t.Context(), r.t, opt)
		if err != nil {
			r.t.Fatal(err)
		}
		return c
	}
	for name, run := range map[string]func(r *orderRig, device string){
		"a publish after the will": func(r *orderRig, device string) {
			dial(r, mqttc.Options{Will: &mqtt.Will{Topic: device + "state", Payload: []byte("first"), QoS: 1, Retain: true}}).Abort()
			sendJob(r.t, dial(r, mqttc.Options{}), event.packet(device+"event", "second"))
			time.Sleep(time.Second)
		},
		"the will after QoS 2": func(r *orderRig, device string) {
			c := dial(r, mqttc.Options{Will: &mqtt.Will{Topic: device + "event", Payload: []byte("second"), QoS: 1}})
			sendJob(r.t, c, state.packet(device+"state", "first"))
			time.Sleep(100 * time.Millisecond)
			c.Abort()
			time.Sleep(1500 * time.Millisecond) // the session waits for a second, and then the flow does
		},
		"a publish after a resend": func(r *orderRig, device string) {
			c := dial(r, mqttc.Options{})
			sendJob(r.t, c, state.packet(device+"state", "first"))
			time.Sleep(100 * time.Millisecond)
			_ = c.Close()
			c = dial(r, mqttc.Options{Session: c.Session()})
			if resent, err := c.Resend(r.t.Context()); resent != 1 || err != nil {
				r.t.Fatal(resent, err)
			}
			sendJob(r.t, c, event.packet(device+"event", "second"))
			time.Sleep(time.Second)
		},
	} {
		clustertest.SimulateSubtest(t, name, func(t *testing.T) {
			r := newOrderRig(t, "")
			device, release := r.stallState()
			run(r, device)
			release()
			r.wantInOrder(name, "first", "second")
		})
	}
}
