package released

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// patience is how long a step may take on a busy machine.
const patience = time.Minute

const (
	queued = 40 // messages that wait for each reader
	half   = 5  // of them, handed out and not finished
	jobs   = 12 // messages of the share
	crowd  = 7  // sessions with the same messages

	rewrites = 80     // of each retained message
	retained = 6      // topics that had a retained message; that of the first was deleted
	halfID   = 60_001 // packet id of the author's message

	never  = 0xFFFFFFFF  // session expiry
	expiry = 300_000_000 // of messages: the time of a cluster that is off stands still
)

// operator runs admin commands with the key of the cluster.
type operator struct {
	restored bool // the cluster was filled from a backup

	c   *harness.Cluster
	key string // file; "" before there is a key
}

func (o *operator) run(t testing.TB, args ...string) string {
	t.Helper()
	code, out := o.try(t, args...)
	if code != 0 {
		t.Fatalf("flotilla %v: exit code %d\n%s", args, code, out)
	}
	return out
}

func (o *operator) try(t testing.TB, args ...string) (int, string) {
	t.Helper()
	args = append(args, "-e", "http://"+o.c.Nodes[0].AdminAddr())
	if o.key != "" {
		args = append(args, "--token-file", o.key)
	}
	return command(t, args...)
}

// command runs the program under test and returns its exit code and what it printed on stdout, and on stderr
// if it failed.
func command(t testing.TB, args ...string) (int, string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, harness.Binary(t), args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr, cmd.Dir = &stdout, &stderr, t.TempDir()
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("flotilla %v: %v", args, err)
	}
	if code := cmd.ProcessState.ExitCode(); code != 0 {
		return code, stdout.String() + stderr.String()
	}
	return 0, stdout.String()
}

// device is a client that keeps what it receives.
type device struct {
	*mqttc.Client
	// idle leaves every answer to the test: it acknowledges no message and finishes no handshake.
	idle bool

	mu      sync.Mutex
	got     []mqtt.Publish // guarded by mu
	answers []mqtt.Type    // guarded by mu: those of handshakes
}

func connect(t testing.TB, n *harness.Node, id string, edit ...func(*device, *mqttc.Options)) *device {
	t.Helper()
	d, err := tryConnect(t, n, id, edit...)
	if err != nil {
		t.Fatalf("connect %s to %s: %v", id, n.ID, err)
	}
	return d
}

func tryConnect(t testing.TB, n *harness.Node, id string, edit ...func(*device, *mqttc.Options)) (*device, error) {
	d := &device{}
	o := mqttc.Options{URL: "mqtt://" + n.MQTTAddr(), ClientID: id, SessionExpiry: never, OnMessage: d.keep, OnPacket: d.look}
	for _, e := range edit {
		e(d, &o)
	}
	o.ManualAck = d.idle
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c, err := mqttc.Dial(ctx, o)
	if err != nil {
		return nil, err
	}
	d.Client = c
	t.Cleanup(func() { _ = c.Close() })
	return d, nil
}

func idle(d *device, o *mqttc.Options) { d.idle, o.ReceiveMaximum = true, half }

func (d *device) keep(_ *mqttc.Client, p *mqtt.Publish) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.got = append(d.got, *p.Clone())
}

func (d *device) look(_ *mqttc.Client, p mqtt.Packet) bool {
	switch p.Type() {
	case mqtt.TypePubrec, mqtt.TypePubrel, mqtt.TypePubcomp:
		d.mu.Lock()
		defer d.mu.Unlock()
		d.answers = append(d.answers, p.Type())
		return d.idle
	}
	return false
}

func (d *device) subscribe(t testing.TB, filter string, qos byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if _, err := d.Subscribe(ctx, mqtt.SubscribeFilter{Filter: filter, QoS: qos}); err != nil {
		t.Fatalf("%s subscribes to %s: %v", d.ClientID(), filter, err)
	}
}

func (d *device) publish(t testing.TB, p *mqtt.Publish) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if ack, err := d.Publish(ctx, p); err != nil || ack.Code.Failed() {
		t.Fatalf("%s publishes to %s: %v, %v", d.ClientID(), p.Topic, ack.Code, err)
	}
}

func (d *device) messages() []mqtt.Publish {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.got)
}

func (d *device) wait(t testing.TB, n int) []mqtt.Publish {
	t.Helper()
	harness.Wait(t, patience, fmt.Sprintf("%d messages for %s", n, d.ClientID()), func(context.Context) error {
		if got := len(d.messages()); got < n {
			return fmt.Errorf("it has %d (connection: %v)", got, d.Err())
		}
		return nil
	})
	return d.messages()
}

// expect waits until the server has sent that answer.
func (d *device) expect(t testing.TB, want mqtt.Type) {
	t.Helper()
	harness.Wait(t, patience, fmt.Sprintf("%v for %s", want, d.ClientID()), func(context.Context) error {
		d.mu.Lock()
		defer d.mu.Unlock()
		if !slices.Contains(d.answers, want) {
			return fmt.Errorf("it has %v (connection: %v)", d.answers, d.Err())
		}
		return nil
	})
}

func payloads(list []mqtt.Publish) []string {
	var out []string
	for i := range list {
		out = append(out, string(list[i].Payload))
	}
	return out
}

func numbers(from, to int) []string {
	var list []string
	for i := from; i < to; i++ {
		list = append(list, strconv.Itoa(i))
	}
	return list
}

func message(topic, payload string, qos byte) *mqtt.Publish {
	return &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: qos}
}

// fill leaves a record of every kind in a cluster.
func fill(t *testing.T, o *operator) {
	t.Helper()
	n := o.c.Nodes
	for key, value := range map[string]string{"mqtt.max_packet_size": "2MiB", "inbox.max_messages": "5000"} {
		// On a busy machine, a released version may lose its first control leader just after the bootstrap.
		harness.Wait(t, patience, "the setting "+key, func(context.Context) error {
			if code, out := o.try(t, "settings", "set", key, value, "-y"); code != 0 {
				return fmt.Errorf("exit code %d: %s", code, out)
			}
			return nil
		})
	}
	readers := map[string]byte{"reader-one": 1, "reader-two": 2}
	for id, qos := range readers {
		d := connect(t, n[int(qos)], id)
		d.subscribe(t, "queue/"+id, qos)
		d.subscribe(t, "news/+", qos)
		_ = d.Close()
	}
	for _, id := range []string{"worker-a", "worker-b"} {
		d := connect(t, n[0], id)
		d.subscribe(t, "$share/crew/jobs/#", 1)
		_ = d.Close()
	}
	for i := range crowd {
		d := connect(t, n[i%3], "crowd-"+strconv.Itoa(i))
		d.subscribe(t, "crowd/#", 1+byte(i%2))
		_ = d.Close()
	}
	watcher := connect(t, n[1], "watcher")
	watcher.subscribe(t, "wills/#", 1)
	_ = watcher.Close()

	source := connect(t, n[0], "source")
	for i := range queued {
		for id, qos := range readers {
			source.publish(t, message("queue/"+id, strconv.Itoa(i), qos))
		}
	}
	for i := range half { // each of these is stored once in a shard, for several sessions
		m := message("crowd/"+strconv.Itoa(i), "to all", 2)
		m.HasExpiry, m.Expiry = true, expiry
		m.Props = []byte("\x26\x00\x04from\x00\x06source") // a user property
		source.publish(t, m)
	}
	for i := range jobs {
		source.publish(t, message("jobs/"+strconv.Itoa(i), strconv.Itoa(i), 1))
	}
	for i := range retained {
		for k := range rewrites { // enough log for snapshots
			m := message("state/"+strconv.Itoa(i), "on", 1)
			if m.Retain = true; k < rewrites-1 {
				m.Payload = make([]byte, 1024)
			}
			source.publish(t, m)
		}
	}
	gone := message("state/0", "", 1)
	gone.Retain = true
	source.publish(t, gone)

	// Both readers have some messages under way; the second has answered PUBREC to the first of them.
	for id, qos := range readers {
		d := connect(t, n[0], id, idle)
		got := d.wait(t, half)
		if qos == 2 {
			if err := d.Ack(2, got[0].PacketID, mqtt.Success); err != nil {
				t.Fatal(err)
			}
			d.expect(t, mqtt.TypePubrel)
		}
		_ = d.Close()
	}
	// The author's message is received, and not released.
	author := connect(t, n[2], "author", idle)
	m := message("news/half", "half", 2)
	m.PacketID = halfID
	if err := author.Write(m); err != nil {
		t.Fatal(err)
	}
	author.expect(t, mqtt.TypePubrec)
	_ = author.Close()

	connect(t, n[1], "armed", func(_ *device, op *mqttc.Options) {
		op.Will = &mqtt.Will{Topic: "wills/armed", Payload: []byte("gone"), QoS: 1, Delay: never - 1}
	}).Abort()
}

// verify finds everything that fill has left, and ends what was half done.
func verify(t *testing.T, o *operator, shards int) {
	t.Helper()
	n := o.c.Nodes
	var settings struct {
		Items []struct{ Key, Value string }
	}
	if err := json.Unmarshal([]byte(o.run(t, "settings", "ls", "-o", "json")), &settings); err != nil {
		t.Fatal(err)
	}
	for _, want := range []struct{ Key, Value string }{{"mqtt.max_packet_size", "2MiB"}, {"inbox.max_messages", "5000"}, {"shards", strconv.Itoa(shards)}} {
		if !slices.Contains(settings.Items, want) {
			t.Errorf("setting %s is not %s: %+v", want.Key, want.Value, settings.Items)
		}
	}
	if code, out := (&operator{c: o.c}).try(t, "session", "ls"); code != 3 {
		t.Errorf("without the cluster's key: exit code %d, want 3\n%s", code, out)
	}
	awaiting := []uint16{halfID}
	if o.restored { // a restore frees the packet id and publishes the message
		awaiting = nil
	}
	var author struct {
		AwaitingPubrel []uint16 `json:"awaiting_pubrel"`
	}
	if err := json.Unmarshal([]byte(o.run(t, "session", "show", "author", "-o", "json")), &author); err != nil || !slices.Equal(author.AwaitingPubrel, awaiting) {
		t.Errorf("the author's half-done handshakes: %v, %v, want %v", author.AwaitingPubrel, err, awaiting)
	}

	one := connect(t, n[0], "reader-one")
	if !one.SessionPresent() {
		t.Error("the session of reader-one is gone")
	}
	if diff := cmp.Diff(numbers(0, queued), payloads(one.wait(t, queued))[:queued]); diff != "" {
		t.Errorf("reader-one (-want +got):\n%s", diff)
	}
	// The first message of reader-two has its PUBREC: only the handshake goes on.
	two := connect(t, n[1], "reader-two")
	two.expect(t, mqtt.TypePubrel)
	if diff := cmp.Diff(numbers(1, queued), payloads(two.wait(t, queued-1))[:queued-1]); diff != "" {
		t.Errorf("reader-two (-want +got):\n%s", diff)
	}
	back := connect(t, n[2], "author", idle)
	if err := back.Write(&mqtt.Pubrel{PacketID: halfID}); err != nil {
		t.Fatal(err)
	}
	back.expect(t, mqtt.TypePubcomp)
	if got := payloads(one.wait(t, queued+1)); got[queued] != "half" {
		t.Errorf("reader-one got %q after the release", got[queued])
	}
	if got := payloads(two.wait(t, queued)); got[queued-1] != "half" {
		t.Errorf("reader-two got %q after the release", got[queued-1])
	}

	a, b := connect(t, n[0], "worker-a"), connect(t, n[2], "worker-b")
	harness.Wait(t, patience, "the jobs of the share", func(context.Context) error {
		got := append(payloads(a.messages()), payloads(b.messages())...)
		slices.Sort(got)
		want := numbers(0, jobs)
		slices.Sort(want)
		if diff := cmp.Diff(want, got); diff != "" {
			return errors.New(diff)
		}
		return nil
	})

	for i := range crowd {
		d := connect(t, n[i%3], "crowd-"+strconv.Itoa(i))
		for k, m := range d.wait(t, half) {
			if string(m.Topic) != "crowd/"+strconv.Itoa(k) || string(m.Payload) != "to all" || m.Expiry == 0 || !bytes.Contains(m.Props, []byte("source")) {
				t.Errorf("%s got %+v", d.ClientID(), m)
			}
		}
	}

	late := connect(t, n[1], "late")
	late.subscribe(t, "state/#", 1)
	kept := late.wait(t, retained-1)
	for i := range kept {
		if !kept[i].Retain || string(kept[i].Topic) == "state/0" || string(kept[i].Payload) != "on" {
			t.Errorf("retained: %+v", kept[i])
		}
	}

	watcher := connect(t, n[0], "watcher")
	o.run(t, "session", "rm", "armed", "-y") // the end of the session sends the will that waits
	if got := watcher.wait(t, 1); string(got[0].Topic) != "wills/armed" || string(got[0].Payload) != "gone" {
		t.Errorf("the will: %+v", got[0])
	}
	o.run(t, "cluster", "verify")
}
