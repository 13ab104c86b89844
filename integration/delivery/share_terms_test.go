package delivery

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// userProps makes user properties of name=value.
func userProps(pairs ...string) (out []mqtt.UserProperty) {
	for _, p := range pairs {
		key, value, _ := strings.Cut(p, "=")
		out = append(out, mqtt.UserProperty{Key: key, Value: value})
	}
	return out
}

// askTerms lets a new session join the share of its own name, and goes away.
func askTerms(t *testing.T, n *harness.Node, name string, expiryS uint32, terms ...string) *mqtt.Suback {
	t.Helper()
	r := device.OpenRaw(t, n, &mqtt.Connect{
		Version: mqtt.V5, ClientID: name, RequestProblemInfo: true, HasSessionExpiry: true, SessionExpiry: expiryS,
	}, false)
	filters := []mqtt.SubscribeFilter{{Filter: "$share/" + name + "/t/#", QoS: 1}}
	ask := &mqtt.Subscribe{PacketID: 1, Filters: filters, UserProps: userProps(terms...)}
	if err := r.Send(ask); err != nil {
		t.Fatal(err)
	}
	p, err := r.Next(harness.Patience)
	ack, ok := p.(*mqtt.Suback)
	if !ok {
		t.Fatalf("SUBSCRIBE was answered with %+v, %v", p, err)
	}
	if err := r.Goodbye(); err != nil {
		t.Fatal(err)
	}
	return ack
}

// labels waits for count messages, and returns their user properties by payload.
func labels(t *testing.T, d *device.Device, count int) map[string]string {
	t.Helper()
	d.Wait(t, count)
	out := map[string]string{}
	for _, m := range d.Messages() {
		p, err := mqtt.ParseMessageProps(m.Props)
		if err != nil {
			t.Fatal(err)
		}
		out[string(m.Payload)] = fmt.Sprint(p.UserProperties)
	}
	return out
}

const brokersID = `{flotilla-id [0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}}`

// publishEveryWay returns a pattern of the labels for each payload.
func publishEveryWay(t *testing.T, n *harness.Node) map[string]string {
	t.Helper()
	dev := device.Connect(t, n, "dev", func(o *mqttc.Options) {
		o.Will = &mqtt.Will{Topic: "t/x", Payload: []byte("will"), QoS: 1}
	})
	brought := mqtt.MessageProps{UserProperties: userProps("flotilla-client=other", "flotilla-id=7")}
	own, err := brought.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"will": brokersID + " {flotilla-client dev}", "api": brokersID + " {flotilla-client }",
	}
	for payload, p := range map[string]mqtt.Publish{
		"qos1": {QoS: 1}, "qos2": {QoS: 2}, "retained": {QoS: 1, Retain: true}, "own": {QoS: 1, Props: own},
		strings.Repeat("x", 600<<10): {QoS: 1},
	} {
		p.Topic, p.Payload, want[payload] = []byte("t/x"), []byte(payload), want["will"]
		if ack, err := dev.Publish(t.Context(), &p); err != nil || ack.Code != mqtt.Success {
			t.Fatalf("%.9s: %v, %v", payload, ack.Code, err)
		}
	}
	want["own"] = "{flotilla-id 7} {flotilla-client dev}"
	m := view.Message{Topic: "t/x", Payload: "api", QoS: 1}
	if err := n.Do(t.Context(), http.MethodPost, "/api/v1/messages", m, nil); err != nil {
		t.Fatal(err)
	}
	dev.Abort()
	return want
}

// TestShareTerms follows messages through three shares: "kept" has no member while they are published, the
// member of "moved" takes its session from node to node, and the member of "plain" asks for nothing.
func TestShareTerms(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	const identify = "flotilla-identify=true"
	c := harness.Start(t, harness.Options{Nodes: 3})
	n, ctx := c.Nodes[0], t.Context()
	ack := askTerms(t, n, "bad", 0, "flotilla-keep=7d")
	if ack.Codes[0] != mqtt.ImplementationSpecificError || !strings.Contains(ack.ReasonString, "flotilla-keep") {
		t.Errorf("a bad value: %+v", ack)
	}
	ack = askTerms(t, n, "kept", 0, identify, "flotilla-keep=99999999", "flotilla-strategy=sticky")
	if !slices.Equal(ack.UserProps, userProps(identify, "flotilla-keep=99999999", "flotilla-strategy=sticky")) {
		t.Errorf("SUBACK %+v", ack)
	}
	askTerms(t, n, "moved", 3600, identify)
	askTerms(t, n, "plain", 3600)
	want := publishEveryWay(t, c.Nodes[1])

	first := labels(t, device.Connect(t, c.Nodes[1], "moved", device.ManualAck), len(want))
	plain := labels(t, device.Connect(t, n, "plain"), len(want))
	for payload, pattern := range want {
		if !regexp.MustCompile(`^\[` + pattern + `]$`).MatchString(first[payload]) {
			t.Errorf("%.9s has %s", payload, first[payload])
		}
		if got := plain[payload]; payload != "own" && got != "[]" {
			t.Errorf("%.9s has %s for a member that did not ask", payload, got)
		}
	}
	if ids := slices.Compact(slices.Sorted(maps.Values(first))); len(ids) != len(want) {
		t.Errorf("messages have the same id: %v", ids)
	}
	harness.Wait(t, harness.Patience, "a queue without members", func(ctx context.Context) error {
		var s view.Share
		err := n.Do(ctx, http.MethodGet, "/api/v1/shares/kept", nil, &s)
		if s.ExpiresAt == nil || s.Queue != uint64(len(want)) || s.KeepS != 99999999 || s.Strategy != "sticky" {
			return fmt.Errorf("%+v, %v", s, err)
		}
		return nil
	})
	moved := device.Connect(t, c.Nodes[2], "moved")
	heir := device.Connect(t, c.Nodes[2], "heir", device.Transient)
	filters := []mqtt.SubscribeFilter{{Filter: "$share/kept/t/#", QoS: 1}}
	ask := &mqtt.Subscribe{Filters: filters, UserProps: userProps(identify)}
	if _, err := heir.SubscribePacket(ctx, ask); err != nil {
		t.Fatal(err)
	}
	for _, d := range []*device.Device{moved, heir} {
		if got := labels(t, d, len(want)); !maps.Equal(got, first) {
			t.Errorf("%s got %.99v, want %.99v", d.ClientID(), got, first)
		}
	}
	checkQoS0(t, device.Connect(t, n, "hasty"), moved, heir)

	remove := func(ctx context.Context) error {
		return n.Do(ctx, http.MethodDelete, "/api/v1/shares/kept", nil, nil)
	}
	if err := remove(ctx); err == nil || !strings.Contains(err.Error(), "has members") {
		t.Errorf("removing a share with a member: %v", err)
	}
	heir.Abort()
	harness.Wait(t, harness.Patience, "the removal of the queue", remove)
	c.WaitAgreement(t, harness.Patience)
	if err := remove(ctx); err == nil || !strings.Contains(err.Error(), "not found") {
		t.Errorf("removing it again: %v", err)
	}
}

// checkQoS0 publishes until a message has reached both members: QoS 0 may miss one that has just moved.
func checkQoS0(t *testing.T, from, a, b *device.Device) {
	t.Helper()
	sent := 0
	harness.Wait(t, harness.Patience, "one id for a message of QoS 0", func(context.Context) error {
		other := labels(t, b, 1)
		for payload, got := range labels(t, a, 1) {
			if strings.Contains(got, from.ClientID()) && got == other[payload] {
				return nil
			}
		}
		sent++
		from.MustPublish(t, "t/x", fmt.Sprint(sent), 0)
		return fmt.Errorf("%d were sent", sent)
	})
}
