package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestKeyedPublishIsDeliveredOnce(t *testing.T) {
	clustertest.Simulate(t, testKeyedPublishIsDeliveredOnce)
}

func testKeyedPublishIsDeliveredOnce(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, func(cfg *cluster.Config) { cfg.Session.MaxPacketSize = 2 << 20 })
	ctx := t.Context()
	succeeds(nodes[0].CreateStream(ctx, view.NewStream{Name: "s", Filter: "t/#"}))(t)
	inboxes := make([]clustertest.Inbox, 2)
	for i := range inboxes {
		c := clustertest.Dial(t, nodes[i], fmt.Sprint("sub", i), i == 0, func(c *mqttc.Client, p *mqtt.Publish) {
			inboxes[i].OnMessage(c, &mqtt.Publish{Topic: p.Topic})
		})
		clustertest.Subscribe(t, c, "t/#", 2)
	}
	var want, ids []string
	large := strings.Repeat("x", 600<<10)
	for _, m := range []view.Message{
		{Topic: "t/0", AtMostOnce: true}, {Topic: "t/1", QoS: 1}, {Topic: "t/2", QoS: 2},
		{Topic: "t/retained0", Payload: "x", AtMostOnce: true, Retain: true}, {Topic: "t/retained1", Payload: "x", QoS: 1, Retain: true},
		{Topic: "t/large0", Payload: large, AtMostOnce: true}, {Topic: "t/large1", Payload: large, QoS: 1},
		{Topic: "$delayed/1/t/delayed", QoS: 1},
	} {
		m.IdempotencyKey = "the same for all topics"
		ids, want = append(ids, publishOnEachNode(t, nodes, m)), append(want, strings.TrimPrefix(m.Topic, "$delayed/1/")+"=")
		m.Payload += "other"
		_, err := nodes[1].BeginPublish(ctx, &m)()
		wantRefusal(t, err, "already used for a different message")
		time.Sleep(5 * time.Second) // a second copy would arrive
		for i := range inboxes {
			inboxes[i].WaitFor(t, want...)
		}
	}
	var stored []string
	for _, m := range readStream(t, nodes[2], view.TimeRange{}, "") {
		stored = append(stored, m.MessageID)
	}
	if !slices.Equal(stored, ids) {
		t.Errorf("the stream has the IDs %q, want %q", stored, ids)
	}
	publishOnEachNode(t, nodes, view.Message{Topic: "unheard", QoS: 1, IdempotencyKey: "k"})
}

// publishOnEachNode publishes a message through all nodes at once and then again, and returns its one ID.
func publishOnEachNode(t *testing.T, nodes []*cluster.Node, m view.Message) (id string) {
	t.Helper()
	originals := 0
	for range 2 {
		var commits []func() (view.Published, error)
		for _, n := range nodes {
			commits = append(commits, n.BeginPublish(t.Context(), new(m)))
			time.Sleep(time.Millisecond) // the attempts get different publish times
		}
		for _, commit := range commits {
			out := succeeds(commit())(t)
			if !out.Replayed {
				originals++
			}
			if out.ID == "" || id != "" && out.ID != id {
				t.Errorf("%s: %+v after the ID %s", m.Topic, out, id)
			}
			id = out.ID
		}
	}
	if originals != 1 {
		t.Errorf("%s: %d attempts were not replayed, want 1", m.Topic, originals)
	}
	return id
}
