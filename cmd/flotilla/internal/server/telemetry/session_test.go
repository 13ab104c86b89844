package telemetry

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

type denySecret struct{ session.AllowAll }

func (denySecret) MayPublish(_ *session.Identity, topic []byte, _ byte, _ bool) bool {
	return string(topic) != "secret"
}

// broker is an MQTT server that traces every message, in a synctest bubble.
type broker struct {
	*fixture
	t       *testing.T
	cluster *sessiontest.Cluster
	node    *sessiontest.Node
	pub     *sessiontest.Client
}

func withBroker(t *testing.T, run func(*testing.T, *broker)) {
	synctest.Test(t, func(t *testing.T) {
		b := &broker{fixture: newFixture(t, 1, 100_000), t: t, cluster: sessiontest.New()}
		cfg := session.DefaultConfig()
		cfg.Spans, cfg.Authorizer = b.Recorder, denySecret{}
		b.node = b.cluster.AddNode(cfg, zap.NewNop(), nil)
		defer b.cluster.Close()
		defer func() { _ = b.node.Server.Stop(context.Background()) }()
		b.pub = b.node.Dial(mqtt.V5)
		b.pub.Connect(t, &mqtt.Connect{ClientID: "pub", CleanStart: true})
		run(t, b)
	})
}

func (b *broker) subscribe(c mqtt.Connect, qos byte) *sessiontest.Client {
	client := b.node.Dial(mqtt.V5)
	client.Connect(b.t, &c)
	client.Subscribe(b.t, qos, "t")
	return client
}

func (b *broker) send(topic, payload string) {
	b.pub.MustSend(b.t, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1, PacketID: 1})
	sessiontest.Expect[*mqtt.Puback](b.t, b.pub)
}

func TestDeliveryOutcomes(t *testing.T) {
	withBroker(t, func(t *testing.T, b *broker) {
		b.subscribe(mqtt.Connect{ClientID: "qos0"}, 0)
		b.subscribe(mqtt.Connect{ClientID: "silent"}, 1)
		acks := b.subscribe(mqtt.Connect{ClientID: "acks", HasSessionExpiry: true, SessionExpiry: 60}, 1)
		rejects, leaves := b.subscribe(mqtt.Connect{ClientID: "rejects"}, 1), b.subscribe(mqtt.Connect{ClientID: "leaves"}, 1)
		b.send("t", "x")
		b.expect(t, "commit deliver/qos0/sent publish/pub/accepted")
		acks.MustSend(t, &mqtt.Puback{PacketID: acks.ExpectPublish(t, "t", "x").PacketID})
		rejects.MustSend(t, &mqtt.Puback{PacketID: rejects.ExpectPublish(t, "t", "x").PacketID, Code: mqtt.QuotaExceeded})
		leaves.Close()
		b.expect(t, "deliver/acks/acknowledged deliver/leaves/disconnected deliver/rejects/rejected")
		time.Sleep(30 * time.Second)
		b.expect(t, "deliver/silent/timeout")
	})
}

func TestDeliveryThatWaitedForTheReceiveMaximum(t *testing.T) {
	withBroker(t, func(t *testing.T, b *broker) {
		sub := b.subscribe(mqtt.Connect{ClientID: "sub", ReceiveMaximum: 1}, 1)
		b.send("t", "1")
		b.send("t", "2")
		b.take()
		for _, payload := range []string{"1", "2"} {
			sub.MustSend(t, &mqtt.Puback{PacketID: sub.ExpectPublish(t, "t", payload).PacketID})
			b.expect(t, "deliver/sub/acknowledged")
		}
	})
}

func TestPublishOutcomes(t *testing.T) {
	withBroker(t, func(t *testing.T, b *broker) {
		b.send("secret", "x")
		b.expect(t, "publish/pub/refused")
		b.cluster.Set(func(f *sessiontest.Faults) { f.Refuse = mqtt.QuotaExceeded })
		b.send("t", "x")
		b.expect(t, "publish/pub/refused")
		b.cluster.Set(func(f *sessiontest.Faults) { *f = sessiontest.Faults{Unavailable: true} })
		b.pub.MustSend(t, &mqtt.Publish{Topic: []byte("t"), QoS: 1, PacketID: 1})
		b.expect(t, "publish/pub/unknown")
	})
}

func TestCommitSpanLastsUntilTheOutcome(t *testing.T) {
	withBroker(t, func(t *testing.T, b *broker) {
		b.subscribe(mqtt.Connect{ClientID: "sub"}, 1)
		b.cluster.Set(func(f *sessiontest.Faults) { f.Hold = true })
		b.pub.MustSend(t, &mqtt.Publish{Topic: []byte("t"), QoS: 1, PacketID: 1})
		time.Sleep(3 * time.Second)
		b.cluster.ReleaseAll()
		s := b.take()
		if len(s) != 2 || s[0].Name() != "commit" || s[0].EndTime().Sub(s[0].StartTime()) != 3*time.Second {
			t.Errorf("spans: %v", s)
		}
	})
}

func TestFanOutHasFewSpans(t *testing.T) {
	for _, c := range []mqtt.Connect{{}, {HasSessionExpiry: true, SessionExpiry: 60}} {
		withBroker(t, func(t *testing.T, b *broker) {
			for i := range 3 * session.MaxDeliverySpans {
				c.ClientID = fmt.Sprint("sub", i)
				b.subscribe(c, 1)
			}
			b.send("t", "x")
			time.Sleep(30 * time.Second)
			if n := len(b.take()); n != 2+session.MaxDeliverySpans {
				t.Errorf("%d spans with a session expiry of %d s", n, c.SessionExpiry)
			}
		})
	}
}

func TestFewSpansWaitForOneSubscriber(t *testing.T) {
	withBroker(t, func(t *testing.T, b *broker) {
		b.subscribe(mqtt.Connect{ClientID: "silent"}, 1)
		for i := range 64 {
			b.send("t", fmt.Sprint(i))
		}
		b.take()
		b.send("t", "one more")
		b.expect(t, "commit deliver/silent/sent publish/pub/accepted")
		time.Sleep(30 * time.Second)
		b.expect(t, strings.TrimSpace(strings.Repeat("deliver/silent/timeout ", 64)))
	})
}
