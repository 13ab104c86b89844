package gateway_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const partitionedFilter = "$share/g/p/#"

func dialMember(t *testing.T, n *cluster.Node, opt mqttc.Options) *mqttc.Client {
	t.Helper()
	opt.URL = "mqtt://" + n.Addrs().MQTT
	c, err := clustertest.Connect(t.Context(), t, opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Abort)
	return c
}

// joinWith subscribes with user properties of the form name=value, without their prefix.
func joinWith(t *testing.T, c *mqttc.Client, props ...string) mqtt.Suback {
	t.Helper()
	p := &mqtt.Subscribe{Filters: []mqtt.SubscribeFilter{{Filter: partitionedFilter, QoS: 2}}}
	for _, prop := range props {
		key, value, _ := strings.Cut(prop, "=")
		p.UserProps = append(p.UserProps, mqtt.UserProperty{Key: "flotilla-" + key, Value: value})
	}
	ack, err := c.SubscribeAnswer(t.Context(), p)
	if err != nil {
		t.Fatal(err)
	}
	return ack
}

// awaitShare waits until the list has exactly one shared subscription, which satisfies ok.
func awaitShare(t *testing.T, n *cluster.Node, what string, ok func(s view.Share) bool) {
	t.Helper()
	clustertest.WaitFor(t, 30*time.Second, what, func() string {
		page, err := n.Shares(t.Context(), view.Query{Limit: 1})
		if err != nil || len(page.Items) != 1 || page.Next != "" || !ok(page.Items[0]) {
			return fmt.Sprintf("%+v, %v", page, err)
		}
		return ""
	})
}

// partitionTopic returns the n-th topic of one of four partitions.
func partitionTopic(index, n int) string {
	for i := 0; ; i++ {
		if topic := fmt.Sprint("p/", i); (router.Partition{Index: uint16(index), Count: 4}).Takes([]byte(topic)) {
			if n--; n < 0 {
				return topic
			}
		}
	}
}

// Every kind of message reaches exactly one member through every partition, directly after the SUBACK.
func TestPartitionsCarryEveryKind(t *testing.T) {
	clustertest.Simulate(t, testPartitionsCarryEveryKind)
}

func testPartitionsCarryEveryKind(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
	c := newCrew(t)
	var mu sync.Mutex
	ids := map[string]bool{}
	member := dialMember(t, gateway, mqttc.Options{ClientID: "m", Clean: true, ReceiveMaximum: 1, OnMessage: func(mc *mqttc.Client, p *mqtt.Publish) {
		if props, err := mqtt.ParseMessageProps(p.Props); err == nil && len(props.UserProperties) > 0 {
			mu.Lock()
			ids[props.UserProperties[0].Value] = true
			mu.Unlock()
		}
		c.note("m")(mc, &mqtt.Publish{Payload: p.Payload[:min(len(p.Payload), 12)]})
	}})
	pub := clustertest.Dial(t, store, "pub", false, nil)
	ack := joinWith(t, member, "partitions=4", "identify=true")
	if !slices.Contains(ack.UserProps, mqtt.UserProperty{Key: "flotilla-partitions", Value: "4"}) {
		t.Fatalf("SUBACK %+v", ack)
	}
	kinds := []mqtt.Publish{{}, {QoS: 1}, {QoS: 2}, {QoS: 1, Retain: true}, {QoS: 1, Payload: make([]byte, 600<<10)}}
	for k, p := range kinds {
		for i := range 4 {
			p.Topic, p.Payload = []byte(partitionTopic(i, 0)), append(fmt.Append(nil, "k", k, i), kinds[k].Payload...)
			if code := clustertest.Send(t, pub, p); code != mqtt.Success {
				t.Fatalf("kind %d in partition %d: %v", k, i, code)
			}
		}
	}
	for i := range 4 {
		will := &mqtt.Will{Topic: partitionTopic(i, 0), Payload: fmt.Append(nil, "kwill", i), QoS: 1}
		dialMember(t, store, mqttc.Options{ClientID: fmt.Sprint("dev", i), Clean: true, Will: will}).Abort()
	}
	want := 4 * (len(kinds) + 1)
	c.await("k", want)
	awaitShare(t, gateway, "empty queues in four shards", func(s view.Share) bool {
		shards := map[uint32]bool{}
		for _, q := range s.Queues {
			shards[q.Shard] = true
		}
		return s.Queue == 0 && s.Partitions == 4 && len(shards) == 4 && len(s.Members) == 1
	})
	c.once("k")
	mu.Lock()
	defer mu.Unlock()
	if len(ids) != want {
		t.Errorf("%d messages have %d IDs", want, len(ids))
	}
	e, err := gateway.ExplainTopic(t.Context(), partitionTopic(3, 0))
	if err != nil || len(e.Filters) != 1 || len(e.Shares) != 1 || e.Shares[0].Name != "g" || e.Shares[0].Members != 1 {
		t.Errorf("explain: %+v, %v", e, err)
	}
}

// The setting serves MQTT 3.1.1. The number is fixed until the shared subscription is deleted, and a full
// partition refuses only its own topics, also at a node without replicas.
func TestPartitionsAreOneSharedSubscription(t *testing.T) {
	clustertest.Simulate(t, testPartitionsAreOneSharedSubscription)
}

func testPartitionsAreOneSharedSubscription(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) {
		c.Settings.Shards, c.Settings.SharePartitions, c.Settings.ShareMaxMessages = 1, 4, 8
	})
	old := dialMember(t, gateway, mqttc.Options{ClientID: "old", Clean: true, Version: mqtt.V311})
	clustertest.Subscribe(t, old, partitionedFilter, 1)
	member := dialMember(t, store, mqttc.Options{ClientID: "m", Clean: true})
	for prop, says := range map[string]string{"partitions=2": "partitions=4", "partitions=65": "1 to 64", "partitions=0": "1 to 64"} {
		if ack := joinWith(t, member, prop); ack.Codes[0] != mqtt.ImplementationSpecificError || !strings.Contains(ack.ReasonString, says) {
			t.Errorf("%s: %+v", prop, ack)
		}
	}
	joinWith(t, member, "keep=3600")
	old.Abort()
	member.Abort()
	awaitShare(t, store, "no members", func(s view.Share) bool { return len(s.Members) == 0 && s.Partitions == 4 })

	pub := clustertest.Dial(t, gateway, "pub", true, nil)
	send := func(partition int) mqtt.ReasonCode {
		return clustertest.Send(t, pub, mqtt.Publish{Topic: []byte(partitionTopic(partition, 0)), QoS: 1})
	}
	queued := uint64(1)
	clustertest.WaitFor(t, 30*time.Second, "a full partition", func() string {
		if send(1) == mqtt.QuotaExceeded {
			return ""
		}
		queued++
		return "it takes messages"
	})
	if code := send(2); code != mqtt.Success {
		t.Errorf("another partition: %v", code)
	}
	awaitShare(t, gateway, "the sum", func(s view.Share) bool { return s.Queue == queued && s.Queues[2].Queue == 1 })

	if err := gateway.EndShare(t.Context(), "g", "p/#"); err != nil {
		t.Fatal(err)
	}
	heir := dialMember(t, store, mqttc.Options{ClientID: "heir", Clean: true})
	if ack := joinWith(t, heir, "partitions=2"); ack.Codes[0].Failed() {
		t.Fatalf("after the deletion: %+v", ack)
	}
	awaitShare(t, gateway, "a new queue", func(s view.Share) bool { return s.Queue == 0 && s.Partitions == 2 })
	if left := store.Groups.ServingReplica(1).State.Shares("", 10); len(left) != 2 {
		t.Errorf("the shard has %+v", left)
	}
}

// A member whose node is killed resumes elsewhere, and receives every QoS 2 message once, each topic in order.
func TestPartitionsSurviveAKilledNode_I16(t *testing.T) {
	clustertest.Simulate(t, testPartitionsSurviveAKilledNode)
}

func testPartitionsSurviveAKilledNode(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes")
	}
	nodes, _ := clustertest.Form(t, 3, nil)
	var mu sync.Mutex
	got := map[string][]string{}
	opt := mqttc.Options{ClientID: "m", SessionExpiry: 3600, ReceiveMaximum: 2, Session: mqttc.NewSession()}
	opt.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) {
		mu.Lock()
		defer mu.Unlock()
		got[string(p.Topic)] = append(got[string(p.Topic)], string(p.Payload))
	}
	member := dialMember(t, nodes[0], opt)
	joinWith(t, member, "partitions=4")
	pub := clustertest.Dial(t, nodes[1], "pub", true, nil)
	var want []string
	for round := range 10 {
		want = append(want, fmt.Sprint(round))
		for i := range 8 {
			clustertest.Publish(t, pub, partitionTopic(i%4, i/4), want[round], 2)
		}
	}
	nodes[0].Kill()
	member.Abort()
	clustertest.WaitFor(t, 30*time.Second, "a new connection", func() string {
		opt.URL = "mqtt://" + nodes[2].Addrs().MQTT
		c, err := clustertest.Connect(t.Context(), t, opt)
		if err != nil {
			return err.Error()
		}
		t.Cleanup(c.Abort)
		return ""
	})
	awaitShare(t, nodes[1], "the drained queues", func(s view.Share) bool {
		mu.Lock()
		defer mu.Unlock()
		sum := 0
		for _, payloads := range got {
			sum += len(payloads)
		}
		return s.Queue == 0 && sum >= 8*len(want)
	})
	mu.Lock()
	defer mu.Unlock()
	for topic, payloads := range got {
		if !slices.Equal(payloads, want) {
			t.Errorf("%s: received %v", topic, payloads)
		}
	}
}
