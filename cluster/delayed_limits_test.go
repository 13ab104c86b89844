package cluster_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func shareNamed(t *testing.T, n *cluster.Node, name string) view.Share {
	return succeeds(n.Shares(t.Context(), view.Query{Name: name, Limit: 1}))(t).Items[0]
}

// publishNumbered publishes to count topics below a prefix.
func publishNumbered(t *testing.T, n *cluster.Node, prefix string, count int) {
	var waits []func() (view.Published, error)
	for i := range count {
		waits = append(waits, n.BeginPublish(t.Context(), &view.Message{Topic: fmt.Sprint(prefix, i), QoS: 1}))
	}
	for _, wait := range waits {
		succeeds(wait())(t)
	}
}

func wantPublishCode(t *testing.T, c *mqttc.Client, topic string, qos byte, want mqtt.ReasonCode) {
	t.Helper()
	if code := clustertest.Send(t, c, mqtt.Publish{Topic: []byte(topic), QoS: qos}); code != want {
		t.Errorf("%s with QoS %d: got %v, want %v", topic, qos, code, want)
	}
}

func TestJobsThatExpireOnTheirWayAreDeadLetters_I45(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 1, func(cfg *cluster.Config) { cfg.Settings.Shards = 2 })
		n, ctx, far := nodes[0], t.Context(), "r"
		succeeds(n.DeclareQueue(ctx, view.NewQueue{Name: "keeps", Filter: "#", QueueOptions: view.QueueOptions{DeadLetterExpired: true}}))(t)
		succeeds(n.DeclareQueue(ctx, view.NewQueue{Name: "drops", Filter: "#"}))(t)
		for n.Gateway.ShardOf("", far) == n.Gateway.ShardOf("", "$share/keeps/#") {
			far += "r"
		}
		succeeds(0, n.Gateway.PrepareDelayed(ctx, ""))(t)
		for _, l := range n.Groups.LedShards() {
			succeeds(0, l.Origins.Pause(ctx, "backup", 3*time.Second))(t)
		}
		var wg sync.WaitGroup
		for i, p := range []mqtt.Publish{
			{Topic: []byte(far), QoS: 1, Retain: true}, {Topic: []byte(far), QoS: 2, Retain: true}, {Topic: []byte("a"), QoS: 2},
			{Topic: []byte("$delayed/0/b"), QoS: 1}, {Topic: []byte("$delayed/0/" + far), QoS: 1, Retain: true},
		} {
			c := clustertest.Dial(t, n, fmt.Sprint(i), false, nil)
			t.Cleanup(func() { c.Abort() })
			p.Payload, p.HasExpiry, p.Expiry = []byte("job"), true, uint32(i%2)
			wg.Go(func() { clustertest.Send(t, c, p) })
		}
		for _, retain := range []bool{false, true} {
			will := &mqtt.Will{Topic: far, Payload: []byte("job"), QoS: 1, Retain: retain, HasExpiry: true, Expiry: 1}
			opt := mqttc.Options{URL: "mqtt://" + n.Addrs().MQTT, ClientID: fmt.Sprint(retain), Clean: true, Will: will}
			succeeds(clustertest.Connect(ctx, t, opt))(t).Abort()
		}
		wg.Wait()
		time.Sleep(3 * time.Second)
		for name, want := range map[string]uint64{"keeps": 7, "drops": 0} {
			if s := shareNamed(t, n, name); s.Declared.DeadLetters != want || s.Queue != 0 {
				t.Errorf("%s has %d jobs and %d dead letters, want 0 and %d", name, s.Queue, s.Declared.DeadLetters, want)
			}
		}
	})
}

// With one replica of each shard, a leader learns of the full queue from another node.
func TestDelayedMessagesWaitForAFullQueue_I29(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 3, func(cfg *cluster.Config) { cfg.Settings.Shards, cfg.Settings.Replicas = 2, 1 })
		n, ctx := nodes[0], t.Context()
		succeeds(n.ChangeSettings(ctx, map[string]string{"share.max_messages": "100"}, false))(t)
		succeeds(n.DeclareQueue(ctx, view.NewQueue{Name: "work", Filter: "jobs/#"}))(t)
		var other clustertest.Inbox
		c := clustertest.Dial(t, n, "c", false, other.OnMessage)
		defer c.Abort()
		clustertest.Subscribe(t, c, "other", 1)
		const jobs = 4000
		publishNumbered(t, n, "$delayed/3/jobs/", jobs)
		clustertest.Publish(t, c, "$delayed/5/other", "x", 1)
		other.WaitFor(t, "other=x")
		queued, page := int(shareNamed(t, n, "work").Queue), succeeds(n.SelectDelayed(ctx, view.DelayedSelector{}, view.Query{Limit: 1}))(t)
		if queued > 1200 || queued+int(page.Count) != jobs || !page.Items[0].Held {
			t.Fatalf("%d are queued, and these are delayed: %+v", queued, page)
		}
		wantPublishCode(t, c, "$delayed/1/jobs/a", 1, mqtt.QuotaExceeded)
		wantPublishCode(t, c, "$delayed/1/jobs/a", 2, mqtt.QuotaExceeded)
		succeeds(0, n.CancelDelayed(ctx, page.Items[0].ID))(t)
		succeeds(n.ChangeSettings(ctx, map[string]string{"share.max_messages": "9000"}, false))(t)
		eventuallyEqual(t, "the queue", jobs-1, func() int { return int(shareNamed(t, n, "work").Queue) })
	})
}

func TestDelayedMessagesAreCancelledByASelector(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		_, n := clustertest.WithGateway(t, func(*cluster.Config) {})
		ctx := t.Context()
		cancel := func(sel view.DelayedSelector, dryRun bool) (count int) {
			for after := ""; ; {
				step := succeeds(n.CancelSelectedDelayed(ctx, sel, after, dryRun))(t)
				if count, after = count+step.Count, step.NextCursor; after == "" {
					return count
				}
			}
		}
		cancel(view.DelayedSelector{Filter: "#"}, false) // the tenant has never delayed a message
		publishNumbered(t, n, "$delayed/3600/many/", 2100)
		for _, user := range []string{"ann", "bob", "eve"} {
			opt := mqttc.Options{URL: "mqtt://" + n.Addrs().MQTT, ClientID: user + "-1", Username: user, SessionExpiry: 60}
			c := succeeds(clustertest.Connect(ctx, t, opt))(t)
			for qos := range byte(3) {
				own := mqtt.MessageProps{UserProperties: []mqtt.UserProperty{{Key: "flotilla-id", Value: fmt.Sprint(qos)}}}
				clustertest.Send(t, c, mqtt.Publish{Topic: []byte("$delayed/3600/t"), QoS: qos, Props: succeeds(own.Append(nil))(t)})
			}
			c.Abort()
		}
		for sel, want := range map[view.DelayedSelector]int{
			{Filter: "many/+"}: 2100, {Username: "ann"}: 3, {ClientID: "bob-1"}: 3, {Username: "eve", MessageID: "2"}: 1, {Username: "eve-1"}: 0,
		} {
			if counted, cancelled := cancel(sel, true), cancel(sel, false); counted != want || cancelled != want {
				t.Errorf("%+v: counted %d and cancelled %d, want %d", sel, counted, cancelled, want)
			}
		}
		_, err := n.CancelSelectedDelayed(ctx, view.DelayedSelector{}, "", false)
		wantRefusal(t, err, "select the messages")
		left := succeeds(n.SelectDelayed(ctx, view.DelayedSelector{}, view.Query{Limit: 9}))(t).Items
		if len(left) != 2 || left[0].ClientID != "eve-1" || left[0].Username != "eve" || left[0].MessageID != "0" {
			t.Errorf("left: %+v", left)
		}
	})
}

func TestRulesAndSettingsRestrictDelaysAndStreams(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n, ctx := nodeWithStream(t), t.Context()
		succeeds(n.ChangeSettings(ctx, map[string]string{"delayed.max_delay": "1h"}, false))(t)
		rule := view.Rule{Deny: "all", Topics: []string{"$delayed/+/pay", "$stream/s/pay"}}
		succeeds(n.Access.AddRule(ctx, view.NewRule{Rule: rule, RuleOptions: view.RuleOptions{Default: "allow"}}, nil))(t)
		succeeds(n.Access.AddRule(ctx, view.NewRule{Rule: view.Rule{Allow: "all", Topics: []string{"$stream/s"}}}, nil))(t)
		var got clustertest.Inbox
		c := clustertest.Dial(t, n, "c", true, got.OnMessage)
		defer c.Abort()
		wantPublishCode(t, c, "$delayed/3600/a", 1, mqtt.Success)
		wantPublishCode(t, c, "$delayed/3601/a", 1, mqtt.TopicNameInvalid)
		wantPublishCode(t, c, "$delayed/1/pay", 1, mqtt.NotAuthorized)
		_, err := n.BeginPublish(ctx, &view.Message{Topic: "$delayed/3601/a"})()
		wantRefusal(t, err, "delayed.max_delay")
		if v := succeeds(n.Access.Judge(ctx, view.AccessQuestion{Action: view.ActionPublish, Topic: "$delayed/1/pay"}, false))(t); v.Allowed {
			t.Errorf("acl test: %+v", v)
		}
		clustertest.Subscribe(t, c, "$stream/s", 1)
		clustertest.Publish(t, c, "pay", "secret", 1)
		time.Sleep(time.Second)
		clustertest.Publish(t, c, "a", "public", 1)
		got.WaitFor(t, "a=public")
	})
}
