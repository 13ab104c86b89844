package gateway_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func dialWith(t *testing.T, n *cluster.Node, opt mqttc.Options) *mqttc.Client {
	t.Helper()
	opt.URL, opt.Clean = "mqtt://"+n.Addrs().MQTT, true
	c, err := clustertest.Connect(t.Context(), t, opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Abort)
	return c
}

// namesSeen subscribes with one term. For each message it reports the topic and all values of terms.Username.
func namesSeen(t *testing.T, n *cluster.Node, filter, term string) <-chan string {
	t.Helper()
	seen := make(chan string, 64)
	c := dialWith(t, n, mqttc.Options{OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) {
		line := string(p.Topic)
		props, _ := mqtt.ParseMessageProps(p.Props)
		for _, u := range props.UserProperties {
			if u.Key == terms.Username {
				line += "=" + u.Value
			}
		}
		seen <- line
	}})
	_, err := c.SubscribeAnswer(t.Context(), &mqtt.Subscribe{
		Filters:   []mqtt.SubscribeFilter{{Filter: filter, QoS: 1}},
		UserProps: []mqtt.UserProperty{{Key: term, Value: "true"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return seen
}

func TestUsernameReachesOnlyMembersThatAsk(t *testing.T) {
	clustertest.Simulate(t, testUsernameReachesOnlyMembersThatAsk)
}

func testUsernameReachesOnlyMembersThatAsk(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
	asking := namesSeen(t, gateway, "$share/new/#", terms.IdentifyUser)
	others := []<-chan string{
		namesSeen(t, gateway, "$share/old/#", terms.Identify), namesSeen(t, gateway, "#", terms.IdentifyUser),
	}
	name := strings.Repeat("n", 1024) // the longest that a client may have
	// Only a persistent session leaves the routing of a QoS 2 message to its shard.
	dev := dialWith(t, store, mqttc.Options{
		ClientID: "dev", SessionExpiry: 60, Username: name, Will: &mqtt.Will{Topic: "will", QoS: 1},
	})
	own := mqtt.MessageProps{UserProperties: []mqtt.UserProperty{{Key: terms.Username, Value: "own"}}}
	props, err := own.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	named, plain := []string{"will=" + name, "anonymous=", "api="}, []string{"will", "anonymous=own", "api"}
	large := make([]byte, 600<<10)
	for topic, p := range map[string]mqtt.Publish{
		"0": {}, "1": {QoS: 1}, "2": {QoS: 2}, "retained": {QoS: 1, Retain: true, Payload: []byte("x")},
		"large1": {QoS: 1, Payload: large}, "large2": {QoS: 2, Payload: large},
	} {
		p.Topic, p.Props = []byte(topic), props
		clustertest.Send(t, dev, p)
		named, plain = append(named, topic+"="+name), append(plain, topic+"=own")
	}
	clustertest.Send(t, dialWith(t, store, mqttc.Options{}), mqtt.Publish{Topic: []byte("anonymous"), QoS: 1, Props: props})
	if _, err := store.Admin.BeginPublish(t.Context(), &view.Message{Topic: "api", QoS: 1})(); err != nil {
		t.Fatal(err)
	}
	if err := dev.Ping(t.Context()); err != nil { // the broker has read the QoS 0 publish
		t.Fatal(err)
	}
	dev.Abort()
	expect := func(seen <-chan string, want []string) {
		for want = slices.Clone(want); len(want) > 0; {
			select {
			case line := <-seen:
				at := slices.Index(want, line)
				if at < 0 {
					t.Fatalf("got %.20q, want one of %.20q", line, want)
				}
				want = slices.Delete(want, at, at+1)
			case <-time.After(time.Minute):
				t.Fatalf("missing: %.20q", want)
			}
		}
	}
	expect(asking, named)
	for _, seen := range others {
		expect(seen, plain)
	}
}
