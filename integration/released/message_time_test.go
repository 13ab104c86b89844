package released

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Format 17 (feature level 25) has added the message time with the nodes' clocks, versions of retained messages, and the
// time at which a session without expiry went offline.
const messageTimeSample = "testdata/v17"

// sampleLifeS is a Message Expiry Interval of more than sixty years.
const sampleLifeS = 2_000_000_000

func messageTimeCluster(t *testing.T, flags ...string) *operator {
	t.Helper()
	return &operator{c: harness.New(t, harness.Options{
		Nodes: 3, ClusterAddrs: []string{"127.71.2.1:7471", "127.71.2.2:7471", "127.71.2.3:7471"},
		Flags: append(flags, "--set", "settings.shards=2"),
	})}
}

// retainDated retains a QoS 0 value, and replaces it at QoS 1 with the present time in Unix seconds.
func retainDated(t *testing.T, n *harness.Node, topic string) {
	t.Helper()
	d := connect(t, n, "dater")
	for _, m := range []*mqtt.Publish{message(topic, "replaced", 0), message(topic, strconv.FormatInt(time.Now().Unix(), 10), 1)} {
		m.Retain, m.HasExpiry, m.Expiry = true, true, sampleLifeS
		d.publish(t, m)
	}
	check(t, d.Close())
}

// TestMessageTimeSampleIsWritten writes the folder that FLOTILLA_RELEASED names: see doc.go. It needs the
// program of 0.6.0, which has the setting inbox.qos0_retained.
func TestMessageTimeSampleIsWritten(t *testing.T) {
	dir, o := writes(t), messageTimeCluster(t, "--set", "raft.snapshot_after=16KiB", "--set", "settings.mqtt.max_session_expiry=4294967295s")
	o.c.StartAll(t)
	n := o.c.Nodes
	reader := connect(t, n[1], "dated-reader")
	reader.subscribe(t, "dated/#", 1)
	check(t, reader.Close())
	o.c.KillAll(t) // the outage separates the message time from the shard's time
	o.c.StartAll(t)
	connect(t, n[2], "dated-watcher").subscribe(t, "dated/#", 0)
	retainDated(t, n[0], "dated/snapshot")
	forceSnapshots(t, o)
	o.run(t, "cluster", "backup", absolute(t, dir, "cluster.backup"))
	o.run(t, "settings", "set", "inbox.qos0_retained", "true")
	retainDated(t, n[0], "dated/log")
	o.run(t, "settings", "set", "inbox.qos0_retained", "false")
	leavePending(t, o)
	o.c.KillAll(t)
	check(t, pack(filepath.Join(dir, "cluster.tar.gz"), o.c.Dir, "n1", "n2", "n3"))
}

// leavePending lets a client disconnect while its retained messages wait for a frozen node.
func leavePending(t *testing.T, o *operator) {
	t.Helper()
	n := o.c.Nodes
	reader, d := connect(t, n[1], "pending-reader"), connect(t, n[0], "pending")
	reader.subscribe(t, "pending", 1)
	check(t, reader.Close())
	connect(t, n[2], "pending-watcher").subscribe(t, "pending", 0)
	d.subscribe(t, "pending", 0)
	for group := range 3 {
		o.run(t, "group", "transfer", strconv.Itoa(group), "--to", n[0].ID)
	}
	check(t, n[2].Pause())
	check(t, d.Write(&mqtt.Publish{Topic: []byte("pending"), Payload: []byte("direct"), Retain: true}))
	check(t, d.Write(&mqtt.Publish{Topic: []byte("pending"), Payload: []byte("deferred"), Retain: true, QoS: 1, PacketID: 1}))
	d.wait(t, 1)
	check(t, d.Close())
	harness.Pause(t.Context(), 2*time.Second) // the Disconnect commits, and the node is not down yet
}

// expectAged checks that count queued and retained messages have aged by the time since the sample was written.
func expectAged(t *testing.T, n *harness.Node, count int) {
	t.Helper()
	fresh := connect(t, n, "dated-fresh")
	fresh.subscribe(t, "dated/#", 1)
	for _, d := range []*device{fresh, connect(t, n, "dated-reader")} {
		for _, m := range d.wait(t, count) {
			published, err := strconv.ParseInt(string(m.Payload), 10, 64)
			check(t, err)
			got, want := time.Duration(sampleLifeS-m.Expiry)*time.Second, time.Since(time.Unix(published, 0))
			if want > 0 && (got-want).Abs() > patience { // this machine's date may be before that of the sample
				t.Errorf("%s got %s at the age of %v, want %v", d.ClientID(), m.Topic, got, want)
			}
		}
	}
}

func expectTimeOffline(t *testing.T, o *operator) {
	t.Helper()
	if list := o.run(t, "session", "ls", "--offline", "1ms"); !strings.Contains(list, "dated-reader") {
		t.Errorf("got %q, want dated-reader with a known time offline", list)
	}
}

func TestStoredMessageTimeContinues(t *testing.T) {
	harness.Long(t)
	t.Parallel() // the subtests share their addresses, so they run one after the other
	for name, oneMissing := range map[string]bool{"with all nodes": false, "with a node missing": true} {
		t.Run(name, func(t *testing.T) {
			o := messageTimeCluster(t)
			unpack(t, filepath.Join(messageTimeSample, "cluster.tar.gz"), o.c.Dir)
			n := o.c.Nodes[0]
			if oneMissing {
				startWithoutLast(t, o, cluster.OldestLevel) // the missing node may return with 0.6.0
			}
			o.c.StartAll(t)
			expectTimeOffline(t, o)
			expectAged(t, n, 2)
			if m := connect(t, n, "pending-reader").wait(t, 1)[0]; string(m.Payload) != "deferred" {
				t.Errorf("got %q, want the message that its shard had yet to route", m.Payload)
			}
			awaitUpgraded(t, o)
		})
	}
}

func TestRestoredMessageTimeContinues(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	o := &operator{c: harness.Start(t, harness.Options{Flags: []string{"--set", "settings.shards=2"}})}
	o.run(t, "cluster", "restore", absolute(t, messageTimeSample, "cluster.backup"))
	o.c.Nodes[0].WaitReady(t)
	expectTimeOffline(t, o)
	expectAged(t, o.c.Nodes[0], 1)
}
