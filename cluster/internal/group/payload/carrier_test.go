package payload_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// payloadBook counts what subscribers got, by subscriber, topic and hash.
type payloadBook struct {
	mu  sync.Mutex
	got map[string]int
}

func payloadEntry(who, topic string, payload []byte) string {
	return fmt.Sprintf("%s %s %x", who, topic, sha256.Sum256(payload))
}

func (b *payloadBook) note(who string) func(*mqttc.Client, *mqtt.Publish) {
	return func(_ *mqttc.Client, p *mqtt.Publish) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.got[payloadEntry(who, string(p.Topic), p.Payload)]++
	}
}

// lacks names the first of some entries that did not come exactly once, "" if there is none.
func (b *payloadBook) lacks(want []string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, w := range want {
		if b.got[w] != 1 {
			return fmt.Sprintf("%.60s came %d times", w, b.got[w])
		}
	}
	return ""
}

func randomPayload(size int, seed byte) []byte {
	b := make([]byte, size)
	x := uint32(seed) + 1
	for i := range b {
		x ^= x << 13
		x ^= x >> 17
		x ^= x << 5
		b[i] = byte(x)
	}
	return b
}

// TestLargePayloadsReachEverybody publishes payloads that fit into no entry of a log, in each way, to each
// kind of subscriber, on a node with replicas and on one without.
func TestLargePayloadsReachEverybody(t *testing.T) {
	clustertest.Simulate(t, testLargePayloadsReachEverybody)
}

func testLargePayloadsReachEverybody(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) {
		c.Lease.LostAfter = 30 * time.Second // a busy disk is not what this is about
	})
	book := &payloadBook{got: map[string]int{}}
	nodes := map[string]*cluster.Node{"store": store, "gateway": gateway}
	var everybody []string
	for at, n := range nodes {
		for _, clean := range []bool{true, false} {
			for qos := range byte(3) {
				who := fmt.Sprintf("%s-%v-%d", at, clean, qos)
				clustertest.Subscribe(t, clustertest.Dial(t, n, who, clean, book.note(who)), "big/#", qos)
				everybody = append(everybody, who)
			}
		}
		clustertest.Subscribe(t, clustertest.Dial(t, n, "share-"+at, at == "store", book.note("share-"+at)), "$share/"+at+"/big/#", 1)
		clustertest.Subscribe(t, clustertest.Dial(t, n, "share0-"+at, true, book.note("share0-"+at)), "$share/zero-"+at+"/big/#", 0)
		everybody = append(everybody, "share-"+at, "share0-"+at)
	}
	var want []string
	var kept []string
	seed := byte(0)
	for at, n := range nodes {
		for _, clean := range []bool{true, false} {
			c := clustertest.Dial(t, n, fmt.Sprintf("pub-%s-%v", at, clean), clean, nil)
			for qos := range byte(3) {
				seed++
				topic := fmt.Sprintf("big/%s/%v/%d", at, clean, qos)
				size := 600 << 10
				if seed%4 == 0 { // once with each QoS
					size = 5<<20 + 77
				}
				payload := randomPayload(size, seed)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				ack, err := c.Publish(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: payload, QoS: qos, Retain: clean})
				cancel()
				if err != nil || ack.Code >= 0x80 {
					t.Fatalf("publish to %s: %v, %v", topic, ack.Code, err)
				}
				for _, who := range everybody {
					want = append(want, payloadEntry(who, topic, payload))
				}
				if clean {
					kept = append(kept, payloadEntry("", topic, payload))
				}
			}
		}
	}
	clustertest.WaitFor(t, 2*time.Minute, "everybody to have all payloads", func() string { return book.lacks(want) })
	want = nil
	for at, n := range nodes {
		for _, clean := range []bool{true, false} {
			who := fmt.Sprintf("late-%s-%v", at, clean)
			clustertest.Subscribe(t, clustertest.Dial(t, n, who, clean, book.note(who)), "big/#", 1)
			for _, k := range kept {
				want = append(want, who+k)
			}
		}
	}
	clustertest.WaitFor(t, 2*time.Minute, "late subscribers to have what was retained", func() string { return book.lacks(want) })
}

// A shard drops the payload of a released QoS 2 message once the message is routed. A subscriber without an
// inbox, on the node that routes it, may not have read the payload by then.
func TestReleasedPayloadOutlastsItsShard(t *testing.T) {
	n, _ := clustertest.StartCounted(t, clustertest.Config(t, t.TempDir()))
	book, resume := &payloadBook{got: map[string]int{}}, make(chan struct{})
	slow := clustertest.Dial(t, n, "slow", true, func(c *mqttc.Client, p *mqtt.Publish) {
		select {
		case <-resume:
		case <-t.Context().Done():
		}
		book.note("slow")(c, p)
	})
	clustertest.Subscribe(t, slow, "big/#", 1)
	clustertest.Subscribe(t, clustertest.Dial(t, n, "fence", true, book.note("fence")), "fence/#", 1)
	pub := clustertest.Dial(t, n, "pub", false, nil)
	payload := randomPayload(12<<20, 1) // more than the sockets hold
	clustertest.Publish(t, pub, "big/first", "the subscriber stops reading here", 1)
	clustertest.Publish(t, pub, "big/payload", string(payload), 2)
	for i := range 20 { // later releases of the session pass through the same log
		topic := fmt.Sprint("fence/", i)
		clustertest.Publish(t, pub, topic, "x", 2)
		want := []string{payloadEntry("fence", topic, []byte("x"))}
		clustertest.WaitFor(t, time.Minute, topic, func() string { return book.lacks(want) })
	}
	close(resume)
	want := []string{payloadEntry("slow", "big/payload", payload)}
	clustertest.WaitFor(t, 20*time.Second, "the payload", func() string { return book.lacks(want) })
}
