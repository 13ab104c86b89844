package recovery

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// checkpointer reads the stream "log" as a service that stores its own position does.
type checkpointer struct {
	*testing.T
	n    *harness.Node
	seen map[uint64]string // the payload of each position
	next uint64
}

func (k *checkpointer) cli(line string) string {
	k.Helper()
	return mustCLI(k.T, k.n, strings.Fields(line)...)
}

func (k *checkpointer) publish(tag string, n int) []string {
	k.Helper()
	d := device.Connect(k.T, k.n, "source", device.Transient)
	defer d.Close()
	payloads := tagged(tag, n)
	for _, payload := range payloads {
		d.MustPublish(k.T, "log/1", payload, 1)
	}
	return payloads
}

// note fails if a position has meant another message before.
func (k *checkpointer) note(position uint64, payload string) {
	k.Helper()
	if old, ok := k.seen[position]; ok && old != payload {
		k.Fatalf("position %d means %s and %s", position, old, payload)
	}
	k.seen[position] = payload
}

// expect subscribes, and returns the position that follows the last of the wanted messages.
func (k *checkpointer) expect(filter string, want []string) (next uint64) {
	k.Helper()
	d := device.Connect(k.T, k.n, "reader", device.Transient)
	defer d.Close()
	d.MustSubscribe(k.T, mqtt.SubscribeFilter{Filter: filter, QoS: 1})
	if got := d.Wait(k.T, 1); got[0] != want[0] {
		k.Fatalf("%s starts at %s, want %s", filter, got[0], want[0])
	}
	if got := d.Wait(k.T, len(want)); !slices.Equal(got, want) {
		k.Fatalf("%s has %v, want %v", filter, got, want)
	}
	for _, m := range d.Messages() {
		props, _ := mqtt.ParseMessageProps(m.Props)
		for _, p := range props.UserProperties {
			switch p.Key {
			case "stream-gap":
				k.Fatalf("%s reports a gap of %s", filter, p.Value)
			case "stream-position":
				position, _ := strconv.ParseUint(p.Value, 10, 53)
				k.note(position, string(m.Payload))
				next = position + 1
			}
		}
	}
	return next
}

// resume publishes more messages than were lost, and wants all of them from the saved position: as a reader, as a
// consumer group, and from the API.
func (k *checkpointer) resume(tag string) {
	k.Helper()
	want, saved := k.publish(tag, 80), k.next
	k.next = k.expect(fmt.Sprint("$stream/log@0:", saved), want)

	api, err := client.New(client.Options{Endpoints: []string{k.n.AdminURL()}})
	if err != nil {
		k.Fatal(err)
	}
	s, err := api.Stream(k.Context(), "log")
	list, listErr := api.StreamMessages(k.Context(), "log", client.StreamQuery{}, client.ListOptions{Limit: 1000})
	if err != nil || listErr != nil || s.PartitionList[0].NextPosition != k.next || s.PartitionList[0].FirstPosition != list.Items[0].Position ||
		list.Items[len(list.Items)-1].Position != k.next-1 {
		k.Fatalf("%s: the reader is at %d, and the API has %+v; %v, %v", tag, k.next, s, err, listErr)
	}

	k.cli(fmt.Sprintf("share create %s --stream log --from 0:%d", tag, saved))
	if next := k.expect("$share/"+tag+"/log/#", want); next != k.next {
		k.Fatalf("%s: the group is at %d, want %d", tag, next, k.next)
	}
	if out := k.cli("share show " + tag); !strings.Contains(out, fmt.Sprint("0:", k.next)) {
		k.Fatalf("%s: want the next position %d:\n%s", tag, k.next, out)
	}
	k.cli("share rm --yes " + tag)
	if code, out := flotillaCLI(k.T, k.n, "share", "create", "ahead", "--stream", "log", "--from", fmt.Sprint("0:", k.next+1)); code == 0 {
		k.Fatalf("%s: a position beyond the end was accepted: %s", tag, out)
	}
}

// TestPositionMeansOneMessage follows a reader through everything that can take a stream back.
func TestPositionMeansOneMessage(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	start := func(nodes int) *harness.Cluster {
		return harness.Start(t, harness.Options{Nodes: nodes, Flags: []string{"--set", "settings.shards=2"}})
	}
	const create = "stream create log --filter log/# --max-age 1d"
	c, first, second := start(1), filepath.Join(t.TempDir(), "first"), filepath.Join(t.TempDir(), "second")
	k := &checkpointer{T: t, n: c.Nodes[0], seen: map[uint64]string{}}
	k.cli(create)
	old := k.publish("old", 100)
	k.cli("cluster backup " + first)
	if k.next = k.expect("$stream/log@0:1", append(old, k.publish("lost", 50)...)); k.next != 151 {
		t.Fatalf("a new stream ends at %d, want 151", k.next)
	}

	for _, nodes := range []int{1, 3} {
		c.KillAll(t)
		c = start(nodes)
		k.n = c.Nodes[0]
		k.cli("cluster restore --yes --wait " + first)
		harness.Wait(t, harness.Patience, "the restored cluster to serve", k.n.Readyz)
		k.expect("$stream/log@0:91", old[90:])
		k.resume(fmt.Sprint("restored", nodes))
	}
	k.cli("cluster backup " + second)

	c.WaitAgreement(t, harness.Patience)
	survivor := c.Nodes[2]
	if err := survivor.Kill(); err != nil {
		t.Fatal(err)
	}
	harness.Wait(t, harness.Patience, "the others to go on", k.n.Readyz)
	k.next = k.expect(fmt.Sprint("$stream/log@0:", k.next), k.publish("unreplicated", 50))
	c.KillAll(t)
	onDisk(t, 0, "", "cluster", "recover", "--data-dir", survivor.DataDir, "--yes-i-lose-data")
	survivor.Start(t)
	k.n = survivor
	harness.Wait(t, harness.Patience, "the survivor to serve", k.n.Readyz)
	k.resume("recovered")

	k.cli("stream rm log --yes")
	k.cli("cluster restore --yes --stream log " + second)
	k.resume("partly")
	k.expect("$stream/log@0:100", slices.Concat(old[99:], tagged("restored3", 80), tagged("partly", 80)))

	c.KillAll(t)
	k = &checkpointer{T: t, n: start(1).Nodes[0], seen: map[uint64]string{}, next: 1}
	for _, tag := range []string{"created", "recreated", "again"} {
		k.cli(create)
		k.resume(tag)
		k.cli("stream rm log --yes")
	}
}

// The group is restored by a command of its own, which does not see the stream's messages being refused.
func TestPositionsSurviveAMessageThatARestoreLeavesOut(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	k := &checkpointer{T: t, n: harness.Start(t, harness.Options{Nodes: 1}).Nodes[0], seen: map[uint64]string{}}
	k.cli("stream create log --filter log/# --max-age 1d")
	before := k.publish("before", 2)
	large := mqtt.MessageProps{UserProperties: slices.Repeat([]mqtt.UserProperty{{Key: "k", Value: strings.Repeat("v", 60_000)}}, 18)}
	props, _ := large.Append(nil)
	if _, err := device.Connect(t, k.n, "large").Publish(t.Context(), &mqtt.Publish{Topic: []byte("log/1"), QoS: 1, Props: props}); err != nil {
		t.Fatal(err)
	}
	after, file := k.publish("after", 3), filepath.Join(t.TempDir(), "backup")
	k.cli("share create g --stream log --from 0:5")
	k.cli("cluster backup " + file)
	k.cli("share rm --yes g")
	k.cli("stream rm log --yes")
	k.cli("cluster restore --yes --skip-bad --stream log " + file)
	k.cli("cluster restore --yes --queue g " + file)

	k.seen = map[uint64]string{1: before[0], 2: before[1], 3: "the large message", 4: after[0], 5: after[1], 6: after[2]}
	if next := k.expect("$stream/log@0:1", slices.Concat(before, after)); next != 7 {
		t.Errorf("the stream ends before %d, want 7", next)
	}
	k.expect("$share/g/log/#", after[1:])
}

func tagged(tag string, n int) (payloads []string) {
	for i := range n {
		payloads = append(payloads, fmt.Sprint(tag, "-", i))
	}
	return payloads
}
