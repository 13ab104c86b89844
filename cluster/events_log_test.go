package cluster_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestLogTellsOfSessionsAndInboxes: what happens where nobody may wait for the log has its line all the same.
func TestLogTellsOfSessionsAndInboxes(t *testing.T) {
	clustertest.Simulate(t, testLogTellsOfSessionsAndInboxes)
}

func testLogTellsOfSessionsAndInboxes(t *testing.T) {
	core, logs := observer.New(zapcore.InfoLevel)
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Logger = zap.New(core)
	cfg.Settings.InboxMaxMessages, cfg.Settings.InboxOverflow = 2, "drop_oldest"
	n, _ := clustertest.StartCounted(t, cfg)
	sub := clustertest.Dial(t, n, "full", false, nil)
	clustertest.Subscribe(t, sub, "a/#", 1)
	sub.Abort()
	pub := clustertest.Dial(t, n, "pub", true, nil)
	for i := range 4 {
		if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte(fmt.Sprint("a/", i)), Payload: []byte("x"), QoS: 1}); code.Failed() {
			t.Fatalf("code %s", code)
		}
	}
	short, err := clustertest.Connect(t.Context(), t, mqttc.Options{URL: "mqtt://" + n.Addrs().MQTT, ClientID: "short", SessionExpiry: 1})
	if err != nil {
		t.Fatal(err)
	}
	short.Abort()
	wants := func(lines ...string) {
		t.Helper()
		clustertest.WaitFor(t, time.Minute, strings.Join(lines, ", "), func() string {
			for _, want := range lines {
				found := false
				for _, l := range logs.All() {
					m := l.ContextMap()
					found = found || fmt.Sprintf("%v %v", m["event"], cmp.Or(m["client"], m["peer"], m["reason"])) == want
				}
				if !found {
					return "no line " + want
				}
			}
			return ""
		})
	}
	wants("node.up "+n.ID(), "inbox.full full", "message.dropped inbox_full", "session.expired short")
	if ok, err := n.EndSession(t.Context(), "full"); !ok || err != nil {
		t.Fatal(ok, err)
	}
	wants("session.ended full")
}
