package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// incident is a command, and what one line of its output must contain.
type incident struct {
	name, command string
	want          []string
}

func (i incident) check(t *testing.T, at *harness.Node) error {
	out, code := harness.Command(t, at, strings.Fields(i.command)...)
	for line := range strings.Lines(strings.ReplaceAll(out, "\n    ", " ")) { // a cause belongs to the line above
		missing := false
		for _, want := range i.want {
			missing = missing || !strings.Contains(line, want)
		}
		if !missing && code == 0 {
			return nil
		}
	}
	return fmt.Errorf("%s: flotilla %s exits with %d, and no line has %q:\n%s", i.name, i.command, code, i.want, out)
}

func incidents() []incident {
	const message, client = "history message --since 1h --client meter --topic ", "history client --since 1h "
	return []incident{
		{"denied by the ACL", message + "secret/a", []string{" refused ", "Denied by rule", "secret/#"}},
		{"no subscriber", message + "nobody/a", []string{" no_subscriber ", "No subscription matched"}},
		{"inbox overflow", message + "full/0", []string{" dropped ", "Dropped for hoarder", "queue was full"}},
		{"never acknowledged", message + "mute/a", []string{" unacknowledged ", "Delivered to mute and never acknowledged"}},
		{"delivered", message + "good/a", []string{" acknowledged ", "Delivered to good and acknowledged"}},
		{"expired", message + "late/a", []string{" expired ", "Expired before it was delivered to sleeper"}},
		{"taken over", client + "twin", []string{" disconnected ", "(takeover)"}},
		{"keep alive timeout", client + "silent", []string{" disconnected ", "(keep_alive)"}},
		{"rate limit", client + "chatty", []string{" throttled ", "rate limit of 20 messages"}},
		{"node died", client + "stranded", []string{" disconnected ", "node n3 went down"}},
		{"the node's death", "events --since 1h --type node.down", []string{"node.down", "n3"}},
	}
}

// TestHistoryExplainsIncidents stages ten incidents on three nodes. After a restart of all nodes, one command
// gives the cause of each.
func TestHistoryExplainsIncidents(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{
		"--set", "limits.client.messages=20/s", "--set", "settings.inbox.max_messages=2",
		"--set", "settings.inbox.overflow=drop_oldest",
	}})
	c.WaitHealthy(t, harness.Patience)
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	harness.MustCommand(t, n1, "acl", "add", "-y", "--default", "allow", `{deny: publish, topics: ["secret/#"]}`)
	stageMessages(t, n1, n2)
	stageClients(t, n1, n2, n3)
	// A query makes every node write its records, so that the kill loses none of them. The last two incidents
	// are the kill.
	for _, i := range incidents()[:len(incidents())-2] {
		waitSparingly(t, i.name, func(context.Context) error { return i.check(t, n1) })
	}
	if err := n3.Kill(); err != nil {
		t.Fatal(err)
	}
	for _, i := range incidents()[len(incidents())-2:] {
		waitSparingly(t, i.name, func(context.Context) error { return i.check(t, n1) })
	}
	if h := clientHistory(t, n2, "stranded"); !strings.Contains(fmt.Sprint(h.Missing), "{n3 ") {
		t.Errorf("the history does not name the dead node: %+v", h.Missing)
	}

	n1.Stop(t)
	n2.Stop(t)
	c.StartAll(t)
	for k, i := range incidents() {
		waitSparingly(t, i.name, func(context.Context) error { return i.check(t, c.Nodes[k%3]) })
	}
	if gaps := fmt.Sprint(clientHistory(t, n3, "stranded").Gaps); !strings.Contains(gaps, "crash") {
		t.Errorf("the history does not report the crash as a gap: %s", gaps)
	}
	checkTenantKey(t, n1)
}

func stageMessages(t *testing.T, n1, n2 *harness.Node) {
	t.Helper()
	device.Offline(t, n2, "sleeper", "late/#", 1)
	device.Offline(t, n2, "hoarder", "full/#", 1)
	good, mute := device.Connect(t, n2, "good"), device.Connect(t, n2, "mute", device.ManualAck)
	good.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "good/#", QoS: 1})
	mute.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "mute/#", QoS: 1})
	meter := device.Connect(t, n1, "meter")
	if _, err := meter.Publish(t.Context(), &mqtt.Publish{Topic: []byte("late/a"), QoS: 1, HasExpiry: true, Expiry: 1}); err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"mute/a", "good/a", "secret/a", "nobody/a", "full/0", "full/1", "full/2"} {
		meter.MustPublish(t, topic, "21.5", 1)
	}
	for range 4 { // a node looks for offline sessions only while no shard applies an entry
		meter.MustPublish(t, "nobody/a", "21.5", 1)
	}
}

func stageClients(t *testing.T, n1, n2, n3 *harness.Node) {
	t.Helper()
	device.OpenRaw(t, n2, &mqtt.Connect{Version: mqtt.V5, ClientID: "silent", CleanStart: true, KeepAlive: 1}, false)
	device.Connect(t, n1, "twin")
	device.Connect(t, n2, "twin")
	device.Connect(t, n3, "stranded")
	chatty := device.Connect(t, n1, "chatty")
	for range 60 {
		chatty.MustPublish(t, "chatter", "x", 0)
	}
}

func clientHistory(t *testing.T, at *harness.Node, id string, flags ...string) (h view.ClientHistory) {
	t.Helper()
	out, code := harness.Command(t, at, append([]string{"history", "client", id, "-o", "json"}, flags...)...)
	if err := json.Unmarshal([]byte(out), &h); code != 0 || err != nil {
		t.Fatalf("history client %s exits with %d: %s", id, code, out)
	}
	return h
}

// checkTenantKey checks that a tenant's key does not see the default tenant's history.
func checkTenantKey(t *testing.T, at *harness.Node) {
	t.Helper()
	newKey := func(name string, flags ...string) string {
		out, code := harness.Command(t, at, append([]string{"apikey", "add", name, "--role", "admin"}, flags...)...)
		file := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(file, []byte(out), 0o600); code != 0 || err != nil {
			t.Fatalf("apikey add exits with %d: %s, %v", code, out, err)
		}
		return file
	}
	harness.MustCommand(t, at, "tenant", "add", "acme")
	root := newKey("root")
	key := newKey("acme", "--tenant", "acme", "--token-file", root)
	if h := clientHistory(t, at, "meter", "--token-file", key); len(h.Records) != 0 {
		t.Errorf("a tenant's key sees %+v", h.Records)
	}
	if out, code := harness.Command(t, at, "history", "message", "--topic", "#", "--tenant", "default", "--token-file", key); code != 3 {
		t.Errorf("a tenant's key that names another tenant exits with %d: %s", code, out)
	}
}
