package limit_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// forgotten starts a node with small inboxes, and a durable session that nobody reads.
func forgotten(t *testing.T, edit func(*cluster.Config)) (*cluster.Node, func(name, want string)) {
	t.Helper()
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.InboxMaxMessages = 10
	edit(&cfg)
	n, _ := clustertest.StartCounted(t, cfg)
	clustertest.WaitFor(t, 10*time.Second, "the shards to follow the settings", func() string {
		if !shardsFollow(n) {
			return "they do not"
		}
		return ""
	})
	sub := clustertest.Dial(t, n, "forgotten", false, nil)
	clustertest.Subscribe(t, sub, "a/#", 1)
	if err := sub.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
	alarm := func(name, want string) {
		t.Helper()
		clustertest.WaitFor(t, 10*time.Second, name+" to say "+want, func() string {
			all := n.Alarms(t.Context())
			at := slices.IndexFunc(all, func(a view.Alarm) bool { return a.Name == name })
			if want == "" && at < 0 || want != "" && at >= 0 && strings.Contains(all[at].Detail, want) {
				return ""
			}
			return fmt.Sprint(all)
		})
	}
	return n, alarm
}

// TestForgottenSubscriberStopsNobody_I29: with drop_oldest, who does not read loses its oldest messages and stops
// no publisher. An alarm names it from half of its limit on, its messages are counted, and it is told.
func TestForgottenSubscriberStopsNobody_I29(t *testing.T) {
	clustertest.Simulate(t, testForgottenSubscriberStopsNobody)
}

func testForgottenSubscriberStopsNobody(t *testing.T) {
	n, alarm := forgotten(t, func(c *cluster.Config) { c.Settings.InboxOverflow = "drop_oldest" })
	pub := clustertest.Dial(t, n, "pub", true, nil)
	take := func(count int) {
		t.Helper()
		for i := range count {
			if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a/x"), Payload: fmt.Append(nil, i), QoS: 1}); code.Failed() {
				t.Fatalf("message %d is refused: %v", i, code)
			}
		}
	}
	take(4)
	alarm("inbox_filling", "")
	take(1)
	alarm("inbox_filling", `"forgotten", which has no connected client, is 50 % full`)
	take(12)
	alarm("inbox_filling", `"forgotten", which has no connected client, is full`)
	if s, ok, err := n.Session(t.Context(), "forgotten", false); err != nil || !ok || s.Dropped["inbox_full"] != 7 {
		t.Errorf("the session lost %v, want 7 (%v)", s.Dropped, err)
	}
	var in clustertest.Inbox
	back := clustertest.Dial(t, n, "forgotten", false, in.OnMessage)
	ack := back.Connack()
	if want := []mqtt.UserProperty{{Key: "messages-dropped", Value: "7"}}; !slices.Equal(ack.UserProps, want) {
		t.Errorf("CONNACK says %v, want %v", ack.UserProps, want)
	}
	alarm("inbox_filling", "")
	if err := back.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
	ack = clustertest.Dial(t, n, "forgotten", false, nil).Connack()
	if len(ack.UserProps) != 0 {
		t.Errorf("the next CONNACK says %v again", ack.UserProps)
	}
}

// TestRefusedPublishersHaveAnAlarm_I29: where the policy is refuse, alarms name the session that refuses,
// what it refuses, and whom.
func TestRefusedPublishersHaveAnAlarm_I29(t *testing.T) {
	clustertest.Simulate(t, testRefusedPublishersHaveAnAlarm)
}

func testRefusedPublishersHaveAnAlarm(t *testing.T) {
	n, alarm := forgotten(t, func(c *cluster.Config) { c.Settings.InboxOverflow = "refuse" })
	pub := clustertest.Dial(t, n, "pump-7", true, nil)
	for range 10 {
		clustertest.Publish(t, pub, "a/x", "x", 1)
	}
	if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a/x"), Payload: []byte("x"), QoS: 1}); code != mqtt.QuotaExceeded {
		t.Fatalf("the eleventh is answered with %v", code)
	}
	alarm("inbox_filling", `QoS 1 and 2 publishes to "a/#" are refused`)
	alarm("inbox_refuses", `the session queue of "forgotten" is full and refuses the publishes of "pump-7"`)
}

// stuck is a connection whose client does not read while mu is held.
type stuck struct {
	net.Conn
	mu *sync.Mutex
}

func (s stuck) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	s.mu.Lock()
	defer s.mu.Unlock()
	return n, err
}

// TestDropOldestOfAConnectedClient_I29: a client is connected and does not read. Of what its inbox has no
// room for, the oldest goes that was not sent, and the newest arrives; nobody is told that a message was
// dropped that comes after all.
func TestDropOldestOfAConnectedClient_I29(t *testing.T) {
	t.Parallel()
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.InboxMaxMessages, cfg.Settings.InboxOverflow = 100, "drop_oldest"
	n, reg := clustertest.StartCounted(t, cfg)
	var reading sync.Mutex
	var in clustertest.Inbox
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	sub, err := mqttc.Dial(ctx, mqttc.Options{
		ClientID: "sub", SessionExpiry: 3600, URL: "mqtt://" + n.Addrs().MQTT,
		OnMessage: func(c *mqttc.Client, p *mqtt.Publish) {
			p.Payload = p.Payload[:4]
			in.OnMessage(c, p)
		},
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			return stuck{c, &reading}, err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sub.Abort)
	clustertest.Subscribe(t, sub, "d/#", 1)
	reading.Lock()
	pub := clustertest.Dial(t, n, "pub", true, nil)
	const sent = 140
	for i := range sent {
		clustertest.Publish(t, pub, "d/x", fmt.Sprintf("%04d%s", i, make([]byte, 256<<10)), 1)
	}
	if e, err := n.ExplainClient(t.Context(), "sub"); err != nil || e.Room < 60_000 {
		t.Errorf("room for %d messages: %v", e.Room, err)
	}
	reading.Unlock()
	clustertest.WaitFor(t, 15*time.Second, "the newest message, and what was dropped before it", func() string {
		in.Mu.Lock()
		defer in.Mu.Unlock()
		got, dropped := len(in.Got), int(clustertest.Counter(t, reg, "flotilla_messages_dropped_total", "inbox_full"))
		if got > 0 && in.Got[got-1] == fmt.Sprintf("d/x=%04d", sent-1) && dropped > 0 && got+dropped == sent {
			return ""
		}
		return fmt.Sprintf("%d of %d were dropped, %d came, the last is %v", dropped, sent, got, in.Got[max(0, got-1):])
	})
}

// shardsFollow reports whether the shards that a node leads go by the settings of the control group.
func shardsFollow(n *cluster.Node) bool {
	want := setting.Current(n.Groups.View())
	return !slices.ContainsFunc(n.Groups.LedShards(), func(l *group.Lead) bool {
		has := l.State.Settings()
		has.ControlIndex = 0
		return has != want
	})
}
