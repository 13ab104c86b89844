package admin_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// superviseWorker connects a worker again whenever its connection ends.
func superviseWorker(ctx context.Context, opt mqttc.Options, filter mqtt.SubscribeFilter) {
	for local.Sleep(ctx, 20*time.Millisecond) == nil {
		c, err := mqttc.Dial(ctx, opt)
		if err != nil {
			continue
		}
		if _, err := c.Subscribe(ctx, filter); err == nil {
			select {
			case <-c.Done():
			case <-ctx.Done():
			}
		}
		_ = c.Close()
	}
}

func waitForQueue(t *testing.T, n *cluster.Node, name string, ok func(view.Share) bool) {
	t.Helper()
	clustertest.WaitFor(t, 2*time.Minute, "queue "+name, func() string {
		page, err := n.Shares(t.Context(), view.Query{Name: name, Limit: 1})
		if err == nil && len(page.Items) == 1 && ok(page.Items[0]) {
			return ""
		}
		return fmt.Sprintf("%+v, %v", page.Items, err)
	})
}

func TestQueueSurvivesABadJobAndAHungWorker(t *testing.T) {
	t.Parallel()
	nodes, _ := clustertest.Form(t, 3, func(*cluster.Config) {})
	t.Run("clean MQTT 3.1.1", func(t *testing.T) {
		t.Parallel()
		runThousandJobs(t, nodes, "clean", 1, 1, mqttc.Options{Version: mqtt.V311, Clean: true})
	})
	t.Run("persistent QoS 2 with partitions", func(t *testing.T) {
		t.Parallel()
		runThousandJobs(t, nodes, "persistent", 4, 2, mqttc.Options{SessionExpiry: 3600})
	})
}

func runThousandJobs(t *testing.T, nodes []*cluster.Node, name string, partitions int, qos byte, opt mqttc.Options) {
	in := view.NewQueue{Name: name, Filter: name + "/#", Partitions: partitions, QueueOptions: view.QueueOptions{AckTimeoutS: 1, DeliveryLimit: 3}}
	if _, err := nodes[0].DeclareQueue(t.Context(), in); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	var mu sync.Mutex
	done, hung := map[string]bool{}, 0
	// One worker hangs, and the bad job can crash three. The fifth must stay connected: a last attempt avoids the hung
	// worker only while another has finished a job since it connected, and an attempt counts on any worker (I49).
	const workers = 5
	for i := range workers {
		opt, n := opt, nodes[i%len(nodes)]
		var crashed *mqttc.Client
		opt.URL, opt.ClientID, opt.ManualAck = "mqtt://"+n.Addrs().MQTT, name+strconv.Itoa(i), true
		opt.OnMessage = func(c *mqttc.Client, p *mqtt.Publish) {
			mu.Lock()
			defer mu.Unlock()
			switch {
			case i == 0:
				hung++
			case string(p.Payload) == "500" || c == crashed:
				crashed = c
				c.Abort()
			default:
				done[string(p.Payload)] = true
				_ = c.Ack(p.QoS, p.PacketID, mqtt.Success)
			}
		}
		wg.Go(func() {
			superviseWorker(t.Context(), opt, mqtt.SubscribeFilter{Filter: "$share/" + name + "/" + in.Filter, QoS: qos})
		})
	}
	waitForQueue(t, nodes[1], name, func(s view.Share) bool { return len(s.Members) == workers })
	pub := clustertest.Dial(t, nodes[2], name, true, nil)
	for i := range 999 {
		if _, err := pub.Send(t.Context(), &mqtt.Publish{Topic: fmt.Append(nil, name, "/", i), Payload: fmt.Append(nil, i), QoS: qos}, 0); err != nil {
			t.Fatal(err)
		}
	}
	clustertest.Publish(t, pub, name, "999", qos)
	waitForQueue(t, nodes[1], name, func(s view.Share) bool { return s.Queue == 0 && s.Declared.DeadLetters > 0 })
	dead, err := nodes[2].QueueMessages(t.Context(), view.QueueRef{Name: name, Filter: in.Filter, Dead: true}, view.Query{Limit: 10})
	mu.Lock()
	defer mu.Unlock()
	if err != nil || len(done) != 999 || hung == 0 || len(dead.Items) != 1 {
		t.Fatalf("%d jobs done, %d sent to the hung worker, dead letters %+v, %v", len(done), hung, dead.Items, err)
	}
	if m := dead.Items[0]; m.Topic != name+"/500" || m.Failures != 3 || m.Reason != "delivery_limit" {
		t.Errorf("dead letter %+v", m)
	}
}

func TestQueueOperationsOnANodeWithoutReplicas(t *testing.T) {
	clustertest.Simulate(t, testQueueOperationsOnANodeWithoutReplicas)
}

func testQueueOperationsOnANodeWithoutReplicas(t *testing.T) {
	_, n := clustertest.WithGateway(t, func(*cluster.Config) {})
	ctx, ref, dead := t.Context(), view.QueueRef{Name: "q", Filter: "t/#"}, view.QueueRef{Name: "q", Filter: "t/#", Dead: true}
	in := view.NewQueue{Name: "q", Filter: "t/#", Partitions: 3, QueueOptions: view.QueueOptions{DeliveryLimit: 2}}
	if _, err := n.DeclareQueue(ctx, in); err != nil {
		t.Fatal(err)
	}
	for _, bad := range []view.NewQueue{
		{Name: "q", Filter: "t/#"}, {Name: "a/b", Filter: "t"}, {Name: "a\x00", Filter: "t"}, {Name: "a", Filter: "#/t"},
		{Name: "a", Filter: "$delayed/#"}, {Name: "a", Filter: "t", Strategy: "x"}, {Name: "a", Filter: "t", Partitions: 65},
	} {
		if _, err := n.DeclareQueue(ctx, bad); err == nil || errors.Is(err, local.ErrNoLeader) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
	on := true
	if s, err := n.ChangeQueue(ctx, "q", "t/#", view.QueueChange{DeadLetterExpired: &on}); err != nil || s.Declared.DeliveryLimit != 2 {
		t.Fatalf("change: %+v, %v", s, err)
	}
	pub, large := clustertest.Dial(t, n, "pub", true, nil), []byte(strings.Repeat("x", 600<<10))
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("t/large"), Payload: large, QoS: 1, HasExpiry: true, Expiry: 1})
	for i := range 7 {
		clustertest.Publish(t, pub, fmt.Sprint("t/", i), string(large[:i*80<<10]), 1)
	}
	list := func(ref view.QueueRef, want int) (all []view.QueueMessage) {
		t.Helper()
		for q := (view.Query{Limit: 2}); ; {
			page, err := n.QueueMessages(ctx, ref, q)
			if all, q.After = append(all, page.Items...), page.Next; err != nil || q.After == "" && len(all) != want {
				t.Fatalf("%d messages, want %d: %v", len(all), want, err)
			} else if q.After == "" {
				return all
			}
		}
	}
	expired := func(s view.Share) bool { return s.Declared.DeadLetters == 1 }
	waitForQueue(t, n, "q", expired)
	if res, err := n.RetryDeadLetters(ctx, "q", "t/#", list(dead, 1)[0].ID); err != nil || res.Messages != 1 {
		t.Fatalf("retry: %+v, %v", res, err)
	}
	waitForQueue(t, n, "q", expired)
	if m := list(dead, 1)[0]; m.PayloadBase64 != base64.StdEncoding.EncodeToString(large) {
		t.Errorf("the dead letter has %d bytes of base64", len(m.PayloadBase64))
	} else if err := n.RemoveQueueMessage(ctx, ref, m.ID); !errors.Is(err, view.ErrNotFound) {
		t.Errorf("remove a queued message by the ID of a dead letter: %v", err)
	}
	if err := n.RemoveQueueMessage(ctx, ref, list(ref, 7)[6].ID); err != nil {
		t.Fatal(err)
	}
	if res, err := n.PurgeQueue(ctx, ref); err != nil || res != (view.QueueResult{Messages: 6}) {
		t.Fatalf("purge: %+v, %v", res, err)
	}
	if err := n.EndShare(ctx, "q", "t/#"); err != nil {
		t.Fatal(err)
	}
	if _, err := n.DeclareQueue(ctx, in); err != nil {
		t.Fatal(err)
	}
	list(dead, 0)
}
