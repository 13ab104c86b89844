package security

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session/auth"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	plantRules = `rules:
  - {allow: all, topics: ["dev/${username}/#"]}
  - {allow: publish, users: ann, topics: ["plant/#"]}
  - {allow: subscribe, users: bob, topics: ["plant/#"]}
`
	// fewerRights take topics from bob that he has subscribed to, and from ann that of a will that she has
	// left.
	fewerRights = `rules:
  - {deny: subscribe, users: bob, topics: ["plant/secret/#"]}
  - {deny: publish, users: ann, topics: ["plant/last/#"]}
  - {allow: publish, users: ann, topics: ["plant/#"]}
  - {allow: subscribe, users: bob, topics: ["plant/#"]}
`
)

// rulesCluster is three nodes with users and access rules, of which each node has the same files.
type rulesCluster struct {
	*harness.Cluster
	rules string
}

func newRulesCluster(t *testing.T) *rulesCluster {
	t.Helper()
	dir := t.TempDir()
	users, text := filepath.Join(dir, "users.conf"), ""
	for _, name := range []string{"ann", "bob"} {
		line, err := auth.Line(name, []byte(name), 0)
		if err != nil {
			t.Fatal(err)
		}
		text += line + "\n"
	}
	if err := os.WriteFile(users, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := &rulesCluster{rules: filepath.Join(dir, "acl.yaml")}
	c.write(t, plantRules)
	c.Cluster = harness.Start(t, harness.Options{Nodes: 3, Flags: []string{
		"--set", "auth.chain=[{type: file, path: " + users + "}]", "--set", "auth.acl.file=" + c.rules,
	}})
	return c
}

func (c *rulesCluster) write(t *testing.T, text string) {
	t.Helper()
	if err := os.WriteFile(c.rules, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// reload makes every node read its files again.
func (c *rulesCluster) reload(t *testing.T) {
	t.Helper()
	for _, n := range c.Nodes {
		before := len(n.Events("config.reloaded"))
		if err := syscall.Kill(n.Pid(), syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		harness.Wait(t, harness.Patience, n.ID+" to read its files", func(context.Context) error {
			if len(n.Events("config.reloaded")) == before {
				return errors.New("it has not")
			}
			return nil
		})
	}
}

// user logs a client in with its name as its password.
func user(name string) func(*mqttc.Options) {
	return func(o *mqttc.Options) { o.Username, o.Password = name, []byte(name) }
}

// TestAccessRules_I30: what the rules do not allow has no effect on any node, and a rule that is taken back
// holds for what is subscribed, queued and left as a will already.
func TestAccessRules_I30(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	c := newRulesCluster(t)
	ann, bob := device.Connect(t, c.Nodes[0], "a", user("ann"), device.Transient), device.Connect(t, c.Nodes[1], "b", user("bob"))
	codes, err := bob.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "plant/#", QoS: 1}, mqtt.SubscribeFilter{Filter: "#", QoS: 1},
		mqtt.SubscribeFilter{Filter: "dev/+/x", QoS: 1}, mqtt.SubscribeFilter{Filter: "$share/g/dev/bob/x", QoS: 1})
	if want := []mqtt.ReasonCode{1, mqtt.NotAuthorized, mqtt.NotAuthorized, 1}; err != nil || !slices.Equal(codes, want) {
		t.Fatalf("SUBACK %v, %v, want %v", codes, err, want)
	}
	publish := func(topic string, want mqtt.ReasonCode) {
		t.Helper()
		if got := ann.MustPublish(t, topic, topic, 1); got != want {
			t.Errorf("ann publishes to %s: %s, want %s", topic, got, want)
		}
	}
	leave := func(topic string, meanwhile func()) {
		t.Helper()
		w := device.Connect(t, c.Nodes[2], "w", user("ann"), device.Transient, func(o *mqttc.Options) {
			o.Will = &mqtt.Will{Topic: topic, Payload: []byte(topic), QoS: 1}
		})
		meanwhile()
		_ = w.Close() // it never fails
	}
	publish("dev/bob/x", mqtt.NotAuthorized)
	publish("plant/secret/1", mqtt.Success)
	leave("plant/last/1", func() {})
	bob.Wait(t, 2)
	if err := bob.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
	publish("plant/secret/2", mqtt.Success) // it waits for bob
	leave("plant/last/2", func() {
		c.write(t, fewerRights)
		c.reload(t)
	})
	publish("plant/secret/3", mqtt.Success)
	harness.Wait(t, harness.Patience, "the will to be refused", func(ctx context.Context) error {
		m, err := c.Metrics(ctx)
		if err != nil {
			return err
		}
		if n := m.Sum("flotilla_acl_denied_total", `action="publish"`); n != 2 {
			return fmt.Errorf("%v publishes were denied, want that to dev/bob/x and the will", n)
		}
		return nil
	})
	publish("plant/open", mqtt.Success)
	bob = device.Connect(t, c.Nodes[2], "b", user("bob"))
	if got := bob.Wait(t, 1); !slices.Equal(got, []string{"plant/open"}) {
		t.Errorf("bob got %v", got)
	}
	if _, err := device.TryConnect(t, c.Nodes[0], "w2", user("ann"), device.Transient, func(o *mqttc.Options) {
		o.Will = &mqtt.Will{Topic: "plant/last/3"}
	}); err == nil {
		t.Error("a CONNECT with a will that is not allowed was accepted")
	}
}
