package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// formed starts a cluster and waits until it serves.
func formed(t *testing.T, o Options) *World {
	w := NewWorld(t, o)
	if err := w.form(); err != nil {
		t.Errorf("the cluster does not form: %v", err)
	}
	return w
}

// lightsOut takes the power from all nodes in this very moment and drops everything that is not synced; then
// all start.
func (w *World) lightsOut() {
	w.Crash(true, 0, w.nodes...)
	w.wg.Add(1)
	go func() {
		defer w.wg.Done()
		for _, m := range w.nodes {
			w.Start(m)
		}
	}()
}

// TestPowerLossAfterAck is I22: all nodes lose power in the moment in which a client has its PUBACK or
// PUBREC.
func TestPowerLossAfterAck(t *testing.T) {
	const rounds = 8
	for qos := byte(1); qos <= 2; qos++ {
		bubble(t, 40+uint64(qos), func(t *testing.T, o Options) {
			o.Sync = 20 * time.Millisecond // a wide window for what is acknowledged too early
			w := formed(t, o)
			l := &Workload{w: w, stop: make(chan struct{}), hurry: make(chan struct{}), leave: make(chan struct{})}
			l.subs = []*subscriber{w.newSubscriber("s", "t/#", qos)}
			p := w.newPublisher("p", "t/p", qos, 2*time.Millisecond)
			var acks, outages atomic.Int32
			p.answered = func() {
				if n := acks.Add(1); n%17 == 0 && n/17 <= rounds {
					outages.Add(1)
					w.lightsOut()
				}
			}
			l.pubs = []*publisher{p}
			l.Start()
			if err := w.until(5*time.Minute, func() error {
				if outages.Load() < rounds {
					return errors.New("too few outages")
				}
				return nil
			}); err != nil {
				t.Error(err)
			}
			w.wg.Wait()
			w.finish(l)
			report(t, w)
		})
	}
}

// TestPowerLossAfterSuback is I22 for SUBACK and CONNACK: what they said holds after the power is back.
func TestPowerLossAfterSuback(t *testing.T) {
	bubble(t, 50, func(t *testing.T, o Options) {
		o.Sync = 20 * time.Millisecond
		w := formed(t, o)
		l := &Workload{w: w, stop: make(chan struct{}), hurry: make(chan struct{}), leave: make(chan struct{})}
		l.Start()
		for i := range 8 {
			// A session that is lost shows as session present 0, a subscription as a message that never
			// comes.
			s := w.newSubscriber(topicName("s", i), topicName("t", i), 1)
			in, afterConnack := s.onPacket, i%2 == 0
			s.onPacket = func(conn int32, pk mqtt.Packet) {
				in(conn, pk)
				if _, ok := pk.(*mqtt.Suback); ok && conn < 3 && !afterConnack {
					w.lightsOut()
				}
			}
			mc := s.connect(after(readyLimit))
			switch {
			case mc == nil:
				w.Failf("I27: %s cannot connect", s.name)
			case afterConnack:
				w.lightsOut()
			default:
				s.subscribe(mc, s.filter, s.qos)
			}
			if mc != nil {
				_ = mc.Close() // it never fails
			}
			w.wg.Wait()
			if err := w.WaitReady(); err != nil {
				t.Error(err)
			}
			l.subs = append(l.subs, s)
			l.rest.Go(func() { s.run(l.stop, l.leave) })
			p := w.newPublisher(topicName("p", i), topicName("t", i), 1, 2*time.Millisecond)
			p.run(after(200*time.Millisecond), after(readyLimit))
		}
		w.finish(l)
		report(t, w)
	})
}

// TestCrashAfterVote crashes voters right after they voted, while leaders keep falling: no vote may be
// forgotten (I21, I25).
func TestCrashAfterVote(t *testing.T) {
	bubble(t, 60, func(t *testing.T, o Options) {
		w := formed(t, o)
		w.votes.mu.Lock()
		w.votes.crash = 60
		w.votes.mu.Unlock()
		l := NewWorkload(w)
		l.Start()
		for i := range 12 {
			if m := w.lead.latest(int64(i % 3)); m != nil {
				w.fault("cut off the leader " + m.id)
				w.cutPeers(m)
				time.Sleep(4 * heartbeat)
				w.Hub.HealAll()
				w.fault(healed)
			}
			time.Sleep(2 * heartbeat)
		}
		w.finish(l)
		t.Log(w.votes)
		report(t, w)
	})
}

// TestIsolatedGateway is I5 with a gateway that the others cannot reach, while its clients can: a SUBACK that
// waited for the end of its lease is a promise, so the gateway must not acknowledge by its old routes any
// more.
func TestIsolatedGateway(t *testing.T) {
	bubble(t, 70, func(t *testing.T, o Options) {
		w := formed(t, o)
		l := &Workload{w: w, stop: make(chan struct{}), hurry: make(chan struct{}), leave: make(chan struct{})}
		for i, m := range w.nodes {
			other := w.nodes[(i+1)%len(w.nodes)]
			s := w.newSubscriber(topicName("s", i), topicName("fresh", i), 1)
			p := w.newPublisher(topicName("p", i), s.filter, 1, time.Millisecond)
			pub, err := p.dial(t.Context(), m.id)
			if err != nil {
				t.Error(err)
				continue
			}
			w.fault("isolate " + m.id)
			w.cutPeers(m)
			for deadline := after(readyLimit); ; {
				sub, err := s.dial(t.Context(), other.id)
				if err == nil {
					ok := s.subscribe(sub, s.filter, 1)
					_ = sub.Close() // it never fails
					if ok {
						break
					}
				}
				if !s.pause(deadline, 50*time.Millisecond, 100*time.Millisecond) {
					w.Failf("I27: %s cannot subscribe on %s", s.name, other.id)
					break
				}
			}
			p.send(pub)
			p.pause(pub.Done(), 100*time.Millisecond, 200*time.Millisecond)
			_ = pub.Close() // it never fails
			w.Hub.HealAll()
			w.fault(healed)
			if err := w.WaitReady(); err != nil {
				t.Error(err)
			}
			p.run(after(0), after(readyLimit)) // what was not answered is sent again
			l.subs = append(l.subs, s)
			l.rest.Go(func() { s.run(l.stop, l.leave) })
		}
		w.finish(l)
		report(t, w)
	})
}

// apart returns the leader of the first shard, and a node that leads neither that nor the control group.
func (w *World) apart() (near, far *machine) {
	near = w.lead.latest(1)
	for _, m := range w.nodes {
		if m != near && m != w.lead.latest(0) {
			far = m
		}
	}
	return near, far
}

// TestSubackWaitsForGateways is I5 where routes are long on their way to one gateway: what is published there
// once the SUBACK has come reaches the subscription.
func TestSubackWaitsForGateways(t *testing.T) {
	bubble(t, 71, func(t *testing.T, o Options) {
		o.Shards = 1
		w := formed(t, o)
		near, far := w.apart()
		w.Hub.SetDelay(near.id, far.id, heartbeat/4, heartbeat/4)
		s, got := w.newClient("s"), make(chan string, 1)
		s.onPacket = func(_ int32, pk mqtt.Packet) {
			if p, ok := pk.(*mqtt.Publish); ok {
				got <- string(p.Topic)
			}
		}
		sub, err := s.dial(t.Context(), near.id)
		if err != nil {
			t.Fatal(err)
		}
		pub, err := w.newClient("p").dial(t.Context(), far.id)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 8 {
			topic := topicName("t", i)
			if _, err := sub.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: topic, QoS: 1}); err != nil {
				t.Error(err)
			}
			if _, err := pub.Publish(t.Context(), &mqtt.Publish{Topic: []byte(topic), QoS: 1}); err != nil {
				t.Error(err)
			}
			select {
			case <-got:
			case <-after(readyLimit):
				t.Errorf("I5: %s was published after its SUBACK and never came", topic)
			}
		}
		_, _ = sub.Close(), pub.Close() // they never fail
		w.Close(true)
	})
}

// leads makes a node lead a group.
func (w *World) leads(t *testing.T, group uint32, m *machine) {
	t.Helper()
	for deadline := time.Now().Add(readyLimit); w.lead.latest(int64(group)) != m; time.Sleep(heartbeat) {
		if time.Now().After(deadline) {
			t.Fatalf("%s does not lead group %d", m.id, group)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_ = w.running(w.lead.latest(int64(group))).TransferLeader(ctx, group, m.id) // it is asked again
		cancel()
	}
}

// TestRetainedSeenIsFound is I14 where a message is long on its way to its shard: who subscribes after
// another client has it gets it, too, whatever its QoS. What is published to the topic next comes behind it
// (I4).
func TestRetainedSeenIsFound(t *testing.T) {
	bubble(t, 72, func(t *testing.T, o Options) {
		w := formed(t, o)
		here, there, far := w.nodes[0], w.nodes[1], w.nodes[2]
		for shard, leader := range map[uint32]*machine{1: far, 2: there} {
			w.leads(t, shard, leader)
		}
		w.Hub.SetDelay(here.id, far.id, heartbeat/4, heartbeat/4)
		pub, err := w.newClient("p").dial(t.Context(), here.id)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 48 {
			topic := topicName("r", i)
			w.gets(t, fmt.Sprint("watcher", i), here, topic, "kept", func() {
				for _, p := range []mqtt.Publish{{Payload: []byte("kept"), Retain: true}, {Payload: []byte("next")}} {
					p.Topic, p.QoS = []byte(topic), byte(i%3)
					if _, err := pub.Publish(t.Context(), &p); err != nil {
						t.Error(err)
					}
				}
			})
			var inProgress []string
			if i%3 == 0 { // nothing has confirmed it, and a live message may precede the SUBACK and the retained message
				inProgress = []string{"next"}
			}
			w.gets(t, fmt.Sprint("late", i), there, topic, "kept", func() {}, inProgress...)
		}
		_ = pub.Close() // it never fails
		w.Close(true)
	})
}

// gets subscribes a new client on a node, calls then, and wants a message to come, before any other that is not
// in progress.
func (w *World) gets(t *testing.T, name string, m *machine, topic, want string, then func(), inProgress ...string) {
	t.Helper()
	got, s := make(chan string, 8), w.newClient(name)
	s.transient = true
	s.onPacket = func(_ int32, pk mqtt.Packet) {
		if p, ok := pk.(*mqtt.Publish); ok && !slices.Contains(inProgress, string(p.Payload)) {
			got <- string(p.Payload)
		}
	}
	mc, err := s.dial(t.Context(), m.id)
	if err != nil {
		t.Fatal(err)
	}
	if !s.subscribe(mc, topic, 2) {
		t.Errorf("%s cannot subscribe", name)
	}
	then()
	select {
	case p := <-got:
		if p != want {
			t.Errorf("%s got %q, want %q", name, p, want)
		}
	case <-after(readyLimit):
		t.Errorf("%s never got what was published to %s", name, topic)
	}
	_ = mc.Close() // it never fails
}

// TestRetainedBehindLive is I13 for who sees: a client that subscribes while its topic changes ends with the
// newer value, whether its subscription is served by an inbox or by its connection.
func TestRetainedBehindLive(t *testing.T) {
	bubble(t, 73, func(t *testing.T, o Options) {
		w := formed(t, o)
		p := w.newClient("p")
		p.transient = true // what a durable session publishes with QoS 2 is on its way when PUBCOMP comes
		pub, err := p.dial(t.Context(), w.nodes[0].id)
		if err != nil {
			t.Fatal(err)
		}
		publish := func(topic, payload string, qos int) {
			if _, err := pub.Publish(t.Context(), &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: byte(qos), Retain: true}); err != nil {
				t.Error(err)
			}
		}
		for _, transient := range []bool{false, true} {
			var mu sync.Mutex
			last := map[string]string{}
			s := w.newClient(fmt.Sprint("transient ", transient))
			s.transient = transient
			s.onPacket = func(_ int32, pk mqtt.Packet) {
				if p, ok := pk.(*mqtt.Publish); ok {
					mu.Lock()
					defer mu.Unlock()
					last[string(p.Topic)] = string(p.Payload)
				}
			}
			sub, err := s.dial(t.Context(), w.nodes[1].id)
			if err != nil {
				t.Fatal(err)
			}
			const rounds = 120
			for i := range rounds {
				topic := fmt.Sprintf("%v/%d", transient, i)
				publish(topic, "old", 1+i%2)
				if !s.subscribe(sub, topic, 2) {
					t.Errorf("%s cannot subscribe", s.name)
				}
				time.Sleep(time.Duration(i/3) * 250 * time.Microsecond)
				publish(topic, "new", i%3)
			}
			time.Sleep(5 * time.Second)
			mu.Lock()
			for i := range rounds {
				if topic := fmt.Sprintf("%v/%d", transient, i); last[topic] != "new" {
					t.Errorf("transient %v: what came last on %s is %q", transient, topic, last[topic])
				}
			}
			mu.Unlock()
			_ = sub.Close() // it never fails
		}
		_ = pub.Close() // it never fails
		w.Close(true)
	})
}

// TestRetainedAfterPubcomp is I13 for QoS 2: what a durable session has published and completed is retained
// by then, however long the way from its shard to the topic's is, so that it does not replace what comes
// after it.
func TestRetainedAfterPubcomp(t *testing.T) {
	bubble(t, 74, func(t *testing.T, o Options) {
		w := formed(t, o)
		here, there, far := w.nodes[0], w.nodes[1], w.nodes[2]
		w.leads(t, 1, far)
		w.leads(t, 2, there)
		w.Hub.SetDelay(there.id, far.id, heartbeat/4, heartbeat/4)
		publish := func(name, topic string, qos byte) {
			p, err := w.newClient(name).dial(t.Context(), here.id)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := p.Publish(t.Context(), &mqtt.Publish{Topic: []byte(topic), Payload: []byte(name), QoS: qos, Retain: true}); err != nil {
				t.Error(err)
			}
			_ = p.Close() // it never fails
		}
		const rounds = 16
		for i := range rounds {
			publish(fmt.Sprint("first", i), topicName("c", i), 2)
			publish(fmt.Sprint("second", i), topicName("c", i), 1)
		}
		time.Sleep(time.Second)
		for i := range rounds {
			w.gets(t, fmt.Sprint("reader", i), here, topicName("c", i), fmt.Sprint("second", i), func() {})
		}
		w.Close(true)
	})
}

// TestSnapshots keeps a node away until the others have cut their logs, so that it comes back by a snapshot;
// then the power goes, and at last a node stops politely and starts again. What it has then must be what the
// others have (I20), and nothing may be lost, or come twice (I1, I2, I8).
func TestSnapshots(t *testing.T) {
	bubble(t, 80, func(t *testing.T, o Options) {
		o.SnapshotAfter = 24 << 10
		w := formed(t, o)
		l := &Workload{w: w, stop: make(chan struct{}), hurry: make(chan struct{}), leave: make(chan struct{})}
		l.subs = []*subscriber{w.newSubscriber("s", "t/#", 2)}
		var acks atomic.Int32
		for qos := byte(1); qos <= 2; qos++ {
			p := w.newPublisher(topicName("p", qos), topicName("t", qos), qos, 8*time.Millisecond)
			p.answered = func() { acks.Add(1) }
			l.pubs = append(l.pubs, p)
		}
		l.Start()
		more := func(n int32) {
			before := acks.Load()
			if err := w.until(5*time.Minute, func() error {
				if acks.Load() < before+n {
					return errors.New("too few acknowledgements")
				}
				return nil
			}); err != nil {
				t.Error(err)
			}
		}
		more(50)
		away := w.nodes[2]
		w.Crash(false, 0, away)
		more(800)
		w.Start(away)
		if err := w.WaitReady(); err != nil {
			t.Error(err)
		}
		more(50)
		// What was restored must be what the others have, before a restart reads it from the disk again.
		if err := w.Equal(); err != nil {
			t.Error(err)
		}
		w.lightsOut()
		w.wg.Wait()
		more(200)
		w.Stop(w.nodes[1])
		more(20)
		w.Start(w.nodes[1])
		more(20)
		w.finish(l)
		report(t, w)
	})
}
