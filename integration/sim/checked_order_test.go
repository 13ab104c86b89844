package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// checkedScene is a relayScene whose clients record a history for the checker.
type checkedScene struct {
	*relayScene
	subs []*subscriber
}

// inCheckedScene runs a scene, reads the retained messages and checks the history. For moved, see inRelaySceneMoving.
func inCheckedScene(t *testing.T, moved int, run func(s *checkedScene)) {
	inRelaySceneMoving(t, moved, func(base *relayScene) {
		s := &checkedScene{relayScene: base}
		run(s)
		s.w.readAll(after(readyLimit), "reader", "#")
		for _, sub := range s.subs {
			s.w.rec.Add(checker.Event{Kind: checker.Drained, T: s.w.hist.now(), Client: sub.name})
		}
		report(s.t, s.w)
	})
}

func (s *checkedScene) open(c *client, m *machine) *mqttc.Client {
	s.t.Helper()
	mc, err := c.dial(s.t.Context(), m.id)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = mc.Close() })
	return mc
}

// watcher returns a QoS 1 subscriber in shard 2 that takes one message at a time.
func (s *checkedScene) watcher(name, filter string, clean bool) *subscriber {
	sub := s.w.newSubscriber(s.nameIn(2, name), filter, 1)
	sub.transient, sub.receiveMax = clean, 1
	s.subs = append(s.subs, sub)
	return sub
}

func (s *checkedScene) join(sub *subscriber, m *machine) *mqttc.Client {
	s.t.Helper()
	mc := s.open(sub.client, m)
	if !sub.subscribe(mc, sub.filter, sub.qos) {
		s.t.Fatalf("%s cannot subscribe", sub.name)
	}
	return mc
}

// smallQueue is the limit of the backend's queue, in messages.
const smallQueue = 40

// backend connects a persistent subscriber to all topics. Each of its acknowledgements takes delay.
func (s *checkedScene) backend(delay time.Duration) *subscriber {
	s.w.changeSetting("inbox.overflow", "drop_oldest")
	s.w.changeSetting("inbox.max_messages", fmt.Sprint(smallQueue))
	sub := s.watcher("backend", "#", false)
	s.join(sub, s.other)
	time.Sleep(2 * time.Second) // the shards get the settings
	s.w.Hub.SetDelay("host-"+sub.name, s.other.id, delay, linkDelay)
	return sub
}

// orders publishes n QoS 1 messages to a topic, and waits for their acknowledgements.
func (s *checkedScene) orders(topic string, n int) {
	p := s.w.newPublisher(s.nameIn(1, topic), topic, 1, 0)
	mc := s.open(p.client, s.source)
	for range n {
		p.send(mc)
	}
	p.settle(mc, after(readyLimit))
	p.report()
}

// device returns a clean session in shard 2 that retains QoS 0 messages on a topic of its own in shard 1.
func (s *checkedScene) device(i int) *publisher {
	p := s.w.newPublisher(s.nameIn(2, fmt.Sprint("device", i, "-")), s.nameIn(1, fmt.Sprint("state/", i, "/")), 0, 0)
	p.transient, p.retain = true, true
	return p
}

// emit writes n messages that get no answer.
func (p *publisher) emit(mc *mqttc.Client, n int) {
	for range n {
		p.send(mc)
	}
	p.abandon()
	flush()
}

// await waits until a subscriber has received n messages in all.
func (s *checkedScene) await(sub *subscriber, n int) {
	s.t.Helper()
	err := s.w.until(20*time.Second, func() error {
		if got := sub.in.count(); got < n {
			return fmt.Errorf("%s has received %d of %d messages", sub.name, got, n)
		}
		return nil
	})
	if err != nil {
		s.t.Error(err)
	}
}

func TestQoS0DisplacesNoAcknowledgedMessage_I1(t *testing.T) {
	inCheckedScene(t, 0, func(s *checkedScene) {
		sub, p := s.backend(300*time.Millisecond), s.device(0)
		s.orders("early", 8)
		mc := s.open(p.client, s.source)
		for i := range 10 { // on one topic, the newest value would cancel the others
			p.topic = topicName("state", i)
			p.emit(mc, 1)
		}
		time.Sleep(50 * time.Millisecond)
		s.orders("late", smallQueue-9)
		s.await(sub, smallQueue+9)
	})
}

func TestBacklogDropsNoRetainedQoS0Will_I14(t *testing.T) {
	inCheckedScene(t, 0, func(s *checkedScene) {
		sub := s.backend(50 * time.Millisecond) // the wills follow the backlog, and must still be in time for I15
		s.orders("orders", smallQueue-5)
		for i, m := range s.w.nodes {
			p := s.device(i)
			p.armQoS0Will(true)
			s.open(p.client, m).Abort()
		}
		s.await(sub, smallQueue-5+len(s.w.nodes))
	})
}

func TestQueueLimitDropsNoRetainedQoS0_I14(t *testing.T) {
	inCheckedScene(t, 0, func(s *checkedScene) {
		sub, p := s.backend(linkDelay), s.device(0)
		mc := s.open(p.client, s.source)
		for i := range 2 * smallQueue {
			p.topic = topicName("config", i)
			p.emit(mc, 1)
		}
		s.await(sub, 2*smallQueue)
	})
}

func TestPlainWillFollowsRetainedQoS0_I4(t *testing.T) {
	inCheckedScene(t, 0, func(s *checkedScene) {
		sub := s.backend(linkDelay)
		s.join(s.watcher("clean", "#", true), s.other)
		for i, m := range s.w.nodes {
			p := s.device(i)
			p.armQoS0Will(false)
			mc := s.open(p.client, m)
			p.emit(mc, 1)
			_ = mc.Close()
		}
		s.await(sub, 2*len(s.w.nodes))
	})
}

func TestQoS0KeepsItsOrderAcrossConnections_I4(t *testing.T) {
	inCheckedScene(t, 0, func(s *checkedScene) {
		sub, p := s.backend(200*time.Millisecond), s.device(0)
		s.orders("orders", 10)
		for i := range 6 {
			mc := s.open(p.client, s.w.nodes[i%len(s.w.nodes)])
			p.retain = i%2 == 0
			p.emit(mc, 1)
			p.goodbye(mc)
		}
		s.await(sub, 13) // each plain message passes the backlog, and cancels the retained one before it
	})
}

// The node of one subscriber never confirms the messages, so the next leader finds them unfinished.
func TestLeaderChangeRepeatsNoQoS0_I3_I16(t *testing.T) {
	inCheckedScene(t, 1, func(s *checkedScene) {
		const pool = "$share/pool/state/#"
		s.source.skew.Store(int64(time.Hour))
		app, worker, p := s.watcher("app", "state/#", true), s.watcher("first", pool, true), s.device(0)
		s.join(s.watcher("unreachable", "state/#", true), s.gateway)
		s.join(worker, s.source)
		old, mc := s.join(app, s.source), s.open(p.client, s.source)
		s.w.Crash(true, 0, s.gateway)
		p.emit(mc, 10)
		s.await(app, 10)
		s.await(worker, 10)
		app.goodbye(old)
		s.join(app, s.other)
		s.join(s.watcher("second", pool, true), s.other)
		s.w.leads(s.t, 1, s.other)
		time.Sleep(8 * time.Second)
	})
}

// The subscribers receive a message, and move to a node to which a stalled link has yet to carry it.
func TestStalledForwardRepeatsNoQoS0_I3(t *testing.T) {
	for _, retain := range []bool{false, true} {
		inCheckedScene(t, 0, func(s *checkedScene) {
			moving, resident, p := s.watcher("moving", "state/#", false), s.watcher("resident", "state/#", true), s.device(0)
			p.retain, moving.forgets = retain, true
			s.join(resident, s.gateway)
			s.join(moving, s.other)
			mc := s.open(p.client, s.source)
			p.emit(mc, 1)
			time.Sleep(time.Second)
			time.AfterFunc(450*time.Millisecond, s.w.failLink(s.source, s.gateway, false))
			p.emit(mc, 1)
			time.Sleep(50 * time.Millisecond)
			s.open(moving.client, s.gateway)
			time.Sleep(3 * time.Second)
			s.await(resident, 2)
		})
	}
}

func TestNewSubscriberSeesNoOlderValue_I4(t *testing.T) {
	inCheckedScene(t, 0, func(s *checkedScene) {
		p := s.device(0)
		mc := s.open(p.client, s.source)
		s.join(s.watcher("resident", p.topic, false), s.other)
		s.w.Hub.SetDelay(s.source.id, s.other.id, 5*time.Millisecond, 20*time.Millisecond)
		done := make(chan struct{})
		go func() {
			defer close(done)
			for range 400 {
				p.emit(mc, 1)
				time.Sleep(5 * time.Millisecond)
			}
		}()
		for i := 0; !isClosed(done); i++ {
			s.join(s.watcher(fmt.Sprint("new", i, "-"), p.topic, i%2 == 0), s.w.nodes[i%len(s.w.nodes)])
			time.Sleep(20 * time.Millisecond)
		}
		time.Sleep(time.Second)
	})
}

// A node is cut off for longer than its routing lease, and returns within its node lease. The message in its lanes
// must not follow a newer one, although a full queue cannot take its resend.
func TestOriginalOfARefusedResend_I4(t *testing.T) {
	inCheckedScene(t, 0, func(s *checkedScene) {
		s.w.changeSetting("inbox.overflow", "refuse")
		s.w.changeSetting("inbox.max_messages", "4")
		sub, p := s.watcher("backend", "#", false), s.w.newPublisher(s.nameIn(1, "shop"), "orders", 1, 0)
		sub.goodbye(s.join(sub, s.other))
		s.join(s.watcher("clean", p.topic, true), s.other)
		mc := s.open(p.client, s.gateway)
		p.send(mc) // the node now has the routes of the topic
		s.orders("early", 2)
		time.Sleep(2 * time.Second) // the shards get the settings
		s.w.fault("isolate "+s.gateway.id, s.gateway.id)
		s.w.cutPeers(s.gateway)
		p.send(mc)
		s.orders("last", 1)
		_ = mc.Close()

		resend := func() (answered bool) {
			mc = s.open(p.client, s.source)
			if err := p.resend(mc); err != nil {
				s.t.Fatal(err)
			}
			return p.settle(mc, after(readyLimit))
		}
		if resend() {
			s.t.Error("the broker has answered the resend, although the queue is full and the original may still arrive")
		}
		s.open(sub.client, s.other)
		time.Sleep(500 * time.Millisecond)
		resend()
		p.send(mc)
		p.settle(mc, after(readyLimit))
		p.report()
		s.w.Hub.HealAll()
		s.w.allHealed()
		time.Sleep(3 * time.Second)
		s.await(sub, 5)
	})
}
