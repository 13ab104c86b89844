package limits

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// parcels knows the payloads that were acknowledged, by topic, and what each subscriber got of them.
type parcels struct {
	mu   sync.Mutex
	sent map[string][32]byte
	got  map[string]map[string]int // by subscriber and topic
	bad  error
}

func newParcels() *parcels {
	return &parcels{sent: map[string][32]byte{}, got: map[string]map[string]int{}}
}

func (p *parcels) collect(t testing.TB, n *harness.Node, who string, clean bool) *mqttc.Client {
	t.Helper()
	c, err := mqttc.Dial(t.Context(), mqttc.Options{
		URL: "mqtt://" + n.MQTTAddr(), ClientID: who, Clean: clean, SessionExpiry: 3600, ReceiveMaximum: 2,
		OnMessage: func(_ *mqttc.Client, m *mqtt.Publish) {
			sum, topic := sha256.Sum256(m.Payload), string(m.Topic)
			p.mu.Lock()
			defer p.mu.Unlock()
			if p.sent[topic] != sum {
				p.bad = errors.Join(p.bad, fmt.Errorf("%s got another payload of %s: %d bytes", who, topic, len(m.Payload)))
			}
			if p.got[who] == nil {
				p.got[who] = map[string]int{}
			}
			p.got[who][topic]++
		},
	})
	if err != nil {
		t.Fatalf("connect %s to %s: %v", who, n.ID, err)
	}
	return c
}

// expect waits until somebody has everything that was sent.
func (p *parcels) expect(t testing.TB, who string) {
	t.Helper()
	harness.Wait(t, 3*time.Minute, who+" to have all payloads", func(context.Context) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		for topic := range p.sent {
			if p.got[who][topic] == 0 {
				return fmt.Errorf("%s is missing, %d of %d are there", topic, len(p.got[who]), len(p.sent))
			}
		}
		return p.bad
	})
}

// deliver publishes a payload until it is acknowledged, over one node after the other.
func (p *parcels) deliver(ctx context.Context, nodes []*harness.Node, at int, m *mqtt.Publish) error {
	p.mu.Lock()
	p.sent[string(m.Topic)] = sha256.Sum256(m.Payload) // subscribers may have it before its publisher knows
	p.mu.Unlock()
	for ; ; at++ {
		c, err := mqttc.Dial(ctx, mqttc.Options{URL: "mqtt://" + nodes[at%len(nodes)].MQTTAddr(), ClientID: "sender-" + string(m.Topic), Clean: true})
		if err == nil {
			var ack mqttc.Ack
			ack, err = c.Publish(ctx, m)
			_ = c.Close()
			if err == nil && ack.Code < 0x80 {
				return nil
			}
			err = errors.Join(err, fmt.Errorf("answered %v", ack.Code))
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", m.Topic, err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func parcel(size int, seed uint64) []byte {
	b := make([]byte, size)
	for i := 0; i+8 <= size; i += 8 {
		seed += 0x9e3779b97f4a7c15
		z := (seed ^ seed>>30) * 0xbf58476d1ce4e5b9
		for k := range 8 {
			b[i+k] = byte(z >> (8 * k))
		}
	}
	return b
}

// TestLargePayloads publishes 1 to 64 MiB through three nodes of which one after the other is killed, also in
// the middle of a payload. What was acknowledged reaches every subscriber whole, a replica that was away
// takes it with a snapshot, and it is there after all nodes were killed. I1 I13 I20.
func TestLargePayloads(t *testing.T) {
	harness.Long(t)
	cl := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{
		"--set", "settings.shards=2", "--set", "settings.mqtt.max_packet_size=128MiB", "--set", "settings.retained.max_payload=128MiB",
		"--set", "settings.inbox.max_bytes=4GiB", "--set", "raft.snapshot_after=64MiB",
	}})
	book := newParcels()
	for i, n := range cl.Nodes {
		for qos := byte(1); qos <= 2; qos++ {
			c := book.collect(t, n, fmt.Sprintf("keeper-%d-%d", i, qos), false)
			if _, err := c.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "parcel/#", QoS: qos}); err != nil {
				t.Fatal(err)
			}
			if err := c.Disconnect(t.Context(), mqtt.Success); err != nil {
				t.Fatal(err)
			}
		}
	}
	var left atomic.Int32
	var senders sync.WaitGroup
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for i, mib := range []int{1, 4, 16, 64, 1, 4, 2} {
		left.Add(1)
		senders.Go(func() {
			defer left.Add(-1)
			m := mqtt.Publish{Topic: fmt.Appendf(nil, "parcel/%d/%d", mib, i), Payload: parcel(mib<<20+i, uint64(i)), QoS: byte(1 + i%2), Retain: i%2 == 0}
			if err := book.deliver(ctx, cl.Nodes, i, &m); err != nil {
				t.Error(err)
			}
		})
	}
	for _, n := range cl.Nodes {
		had := left.Load()
		harness.Wait(t, 4*time.Minute, "a payload to be acknowledged, and others to be on their way", func(context.Context) error {
			if now := left.Load(); now == had && now > 0 && !t.Failed() {
				return fmt.Errorf("%d are not", now)
			}
			return nil
		})
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
		n.Start(t)
	}
	senders.Wait()
	if t.Failed() {
		t.FailNow()
	}
	cl.WaitAgreement(t, harness.Patience)
	cl.KillAll(t)
	cl.StartAll(t)
	for i := range cl.Nodes {
		for qos := byte(1); qos <= 2; qos++ {
			who := fmt.Sprintf("keeper-%d-%d", i, qos)
			c := book.collect(t, cl.Nodes[(i+1)%3], who, false)
			book.expect(t, who)
			_ = c.Close()
		}
	}
	c := book.collect(t, cl.Nodes[0], "reader", true)
	if _, err := c.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "parcel/#", QoS: 1}); err != nil {
		t.Fatal(err)
	}
	book.mu.Lock()
	all := maps.Clone(book.sent)
	for topic := range all {
		if i, _ := strconv.Atoi(topic[len(topic)-1:]); i%2 != 0 {
			delete(book.sent, topic) // it was not to be retained
		}
	}
	book.mu.Unlock()
	book.expect(t, "reader")
	cl.WaitAgreement(t, harness.Patience)
}

// TestLargePayloadsNeedNoMemory holds the memory of three nodes while payloads of 64 MiB pass at the same
// time, to somebody who is there, to somebody who is not, and to somebody who does not read. I29.
func TestLargePayloadsNeedNoMemory(t *testing.T) {
	harness.Long(t)
	cl := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{
		"--set", "settings.shards=2", "--set", "settings.mqtt.max_packet_size=128MiB", "--set", "settings.inbox.max_bytes=4GiB",
	}})
	book := newParcels()
	away := book.collect(t, cl.Nodes[0], "away", false)
	here := book.collect(t, cl.Nodes[1], "here", true)
	for _, c := range []*mqttc.Client{away, here} {
		if _, err := c.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "parcel/#", QoS: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := away.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
	before := anonymousPeak(t, cl)
	payload := parcel(64<<20, 1)
	harness.Together(t, 6, func(i int) error {
		return book.deliver(t.Context(), cl.Nodes, i, &mqtt.Publish{Topic: fmt.Appendf(nil, "parcel/%d", i), Payload: payload, QoS: 1})
	})
	book.expect(t, "here")
	after := anonymousPeak(t, cl)
	for i := range after {
		t.Logf("%s: %d MiB before, %d MiB at most while 384 MiB passed", cl.Nodes[i].ID, before[i]>>20, after[i]>>20)
		// Memtables, logs and caches have their own bounds and take 260 to 440 MiB together. A node that kept the
		// payloads in memory would need 384 MiB more than that.
		if after[i]-before[i] > 560<<20 {
			t.Errorf("%s took %d MiB more", cl.Nodes[i].ID, (after[i]-before[i])>>20)
		}
	}
}

// anonymousPeak is the most memory that each node has had: mapped files apart, which the kernel takes back.
func anonymousPeak(t testing.TB, cl *harness.Cluster) []int64 {
	t.Helper()
	out := make([]int64, len(cl.Nodes))
	for i, n := range cl.Nodes {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
		if err != nil {
			t.Fatal(err)
		}
		kib := func(name string) int64 {
			m := regexp.MustCompile(name + `:\s+(\d+) kB`).FindSubmatch(text)
			if m == nil {
				t.Fatalf("no %s in %s", name, text)
			}
			v, _ := strconv.ParseInt(string(m[1]), 10, 64)
			return v << 10
		}
		out[i] = kib("VmHWM") - kib("RssFile")
	}
	return out
}
