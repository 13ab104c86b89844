package sim

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// timedLoad is publishers and persistent subscribers that note the latency of each message.
type timedLoad struct {
	t       *testing.T
	w       *World
	name    string
	began   time.Time
	clients []*mqttc.Client

	mu               sync.Mutex
	acks, deliveries []time.Duration
}

func newTimedLoad(t *testing.T, w *World, name string) *timedLoad {
	return &timedLoad{t: t, w: w, name: name, began: time.Now()}
}

func (l *timedLoad) note(list *[]time.Duration, sentAt uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*list = append(*list, time.Since(l.began)-time.Duration(sentAt))
}

func (l *timedLoad) counts() (acks, deliveries int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acks), len(l.deliveries)
}

// connect connects a client to the nodes in turn.
func (l *timedLoad) connect(node int) *mqttc.Client {
	c, err := mqttc.Dial(l.t.Context(), mqttc.Options{
		ClientID: fmt.Sprint(l.name, "-", len(l.clients)), SessionExpiry: 3600, Window: 64,
		Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			return l.w.Hub.Node("load").Dial(ctx, l.w.nodes[node%len(l.w.nodes)].host+":1883")
		},
		OnAck:     func(_ *mqttc.Client, a mqttc.Ack) { l.note(&l.acks, a.Token) },
		OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) { l.note(&l.deliveries, binary.BigEndian.Uint64(p.Payload)) },
	})
	if err != nil {
		l.t.Fatal(err)
	}
	l.clients = append(l.clients, c)
	return c
}

func (l *timedLoad) subscribe(node int, filter string, qos byte) {
	if _, err := l.connect(node).Subscribe(l.t.Context(), mqtt.SubscribeFilter{Filter: filter, QoS: qos}); err != nil {
		l.t.Fatal(err)
	}
}

func (l *timedLoad) send(c *mqttc.Client, p mqtt.Publish) {
	now := uint64(time.Since(l.began))
	p.Payload = binary.BigEndian.AppendUint64(nil, now)
	if _, err := c.Send(l.t.Context(), &p, now); err != nil {
		l.t.Error(err)
	}
}

// finish waits until that many messages are acknowledged and delivered, and closes the connections.
func (l *timedLoad) finish(messages int) {
	if err := l.w.until(drainLimit, func() error {
		if acks, deliveries := l.counts(); acks != messages || deliveries != messages {
			return fmt.Errorf("%d acknowledgements and %d deliveries of %d messages", acks, deliveries, messages)
		}
		return nil
	}); err != nil {
		l.t.Fatal(err)
	}
	for _, c := range l.clients {
		_ = c.Close() // it never fails
	}
}

func median(times []time.Duration) time.Duration {
	slices.Sort(times)
	return times[len(times)/2]
}

// latencyCase is a row of `make bench-latency`.
type latencyCase struct {
	name           string
	qos            byte
	retain, shared bool
	fsyncs         float64 // the highest median latency, in fsync times
}

// play sends 300 messages a second from 8 publishers to 8 subscribers. It returns the median time until the
// publisher's last acknowledgement, or until the delivery for a shared subscription.
func (c latencyCase) play(t *testing.T, w *World) time.Duration {
	const clients, messages, interval = 8, 240, time.Second / 300
	l := newTimedLoad(t, w, c.name)
	topic := func(i int) string { return fmt.Sprint(c.name, "/", i%clients) }
	var publishers []*mqttc.Client
	for i := range clients {
		filter := topic(i)
		if c.shared {
			filter = "$share/workers/" + c.name + "/+"
		}
		l.subscribe(i+1, filter, c.qos)
		publishers = append(publishers, l.connect(i))
	}
	rng := rand.New(rand.NewPCG(w.opt.Seed, 0))
	for i := range messages {
		l.send(publishers[i%clients], mqtt.Publish{Topic: []byte(topic(i)), QoS: c.qos, Retain: c.retain})
		time.Sleep(interval/2 + time.Duration(rng.Int64N(int64(interval)))) // not in step with the disks
	}
	l.finish(messages)
	if c.shared {
		return median(l.deliveries)
	}
	return median(l.acks)
}

// onSlowDisks runs fn on a cluster with the default number of shards, whose fsyncs take the given time.
func onSlowDisks(t *testing.T, fsync time.Duration, fn func(t *testing.T, w *World)) {
	bubble(t, 31, func(t *testing.T, o Options) {
		o.Shards, o.Fsync, o.Sync, o.SnapshotAfter = 8, fsync, time.Microsecond, 256<<20
		w := formed(t, o)
		defer w.Close(false)
		fn(t, w)
	})
}

// TestLatencyInFsyncTimes holds how many fsyncs a message waits for, one after another.
func TestLatencyInFsyncTimes(t *testing.T) {
	for _, fsync := range []time.Duration{5 * time.Millisecond, 10 * time.Millisecond} {
		onSlowDisks(t, fsync, func(t *testing.T, w *World) {
			for _, c := range []latencyCase{
				{name: "puback", qos: 1, fsyncs: 2},
				// The goal is 3.5. Two commits take 3.5 to 3.6, because the second one mostly arrives just
				// after an fsync has begun.
				{name: "retained", qos: 1, retain: true, fsyncs: 3.75},
				// Three commits: the PUBREC waits for the session's shard and then for the subscriber's. A
				// PUBCOMP also waits for the PUBREC of any PUBLISH that arrived before its PUBREL.
				{name: "pubcomp", qos: 2, fsyncs: 6.75},
				{name: "shared", qos: 1, shared: true, fsyncs: 4},
			} {
				got := float64(c.play(t, w)) / float64(fsync)
				t.Logf("%s with fsyncs of %v: %.2f fsync times", c.name, fsync, got)
				if got < 1 || got > c.fsyncs {
					t.Errorf("%s: want 1 to %v fsync times", c.name, c.fsyncs)
				}
			}
		})
	}
}

// TestOneMemberKeepsUp has 8 publishers send as fast as their in-flight windows allow. The only member of a
// shared subscription must not fall behind them.
func TestOneMemberKeepsUp(t *testing.T) {
	const publishers, each, fsync = 8, 5000, 2 * time.Millisecond
	onSlowDisks(t, fsync, func(t *testing.T, w *World) {
		l := newTimedLoad(t, w, "member")
		l.subscribe(1, "$share/workers/jobs", 1)
		for i := range publishers {
			l.connect(i)
		}
		var all sync.WaitGroup
		for _, c := range l.clients[1:] {
			all.Go(func() {
				for range each {
					l.send(c, mqtt.Publish{Topic: []byte("jobs"), QoS: 1})
				}
			})
		}
		all.Wait()
		l.finish(publishers * each)
		// The member may fall behind at first, until it has shown how fast it is.
		half, last := l.deliveries[publishers*each/2], l.deliveries[publishers*each-1]
		t.Logf("deliveries took %v halfway and %v at the end; acknowledgements took %v", half, last, median(l.acks))
		if last > half+5*fsync {
			t.Error("the member falls behind")
		}
	})
}
