package gateway

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// orderLog is an orderRouter that notes what it is asked, and answers when it is told to.
type orderLog struct {
	leased

	calls   []string
	answers map[string]lane.DoneFn
	refuse  error
}

func (l *orderLog) storeFirst(o *outgoing, done lane.DoneFn) error {
	l.calls = append(l.calls, "store "+string(o.msg.Payload))
	if l.answers == nil {
		l.answers = map[string]lane.DoneFn{}
	}
	l.answers[string(o.msg.Payload)] = done
	return l.refuse
}

func (l *orderLog) routeOrdered(o *outgoing, done func(session.Outcome)) {
	l.calls = append(l.calls, "route "+string(o.msg.Payload))
	done(session.Outcome{})
}

func (l *orderLog) Go(fn func()) { go fn() }

func (l *orderLog) take() []string {
	out := l.calls
	l.calls = nil
	return out
}

// orderRig gives messages to a topicOrder, in a buffer that is used again.
type orderRig struct {
	*topicOrder
	log      orderLog
	mu       sync.Mutex // callers are answered by timers, too
	outcomes map[string]session.Outcome
	told     chan string // names, as they are answered
}

func newOrderRig() *orderRig {
	r := &orderRig{outcomes: map[string]session.Outcome{}, told: make(chan string, 16)}
	r.topicOrder = newTopicOrder(&r.log)
	return r
}

func (r *orderRig) send(topic, name string, retained bool, limit time.Duration) bool {
	return r.sendQoS(topic, name, retained, limit, 1)
}

func (r *orderRig) sendQoS(topic, name string, retained bool, limit time.Duration, qos byte) bool {
	m := &command.Message{Topic: []byte(topic), Payload: []byte(name), QoS: qos, Retain: retained}
	o := &outgoing{msg: m, raw: m.Append(nil)}
	done := func(out session.Outcome) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if _, ok := r.outcomes[name]; ok {
			panic(name + " is answered twice")
		}
		r.outcomes[name] = out
		r.told <- name
	}
	defer func() {
		clear(o.raw)
		clear(m.Topic)
		clear(m.Payload)
	}()
	if retained {
		r.add(o, limit, done)
		return true
	}
	return r.addIfBusy(o, limit, done)
}

func (r *orderRig) expect(t *testing.T, want ...string) {
	t.Helper()
	if got := r.log.take(); !slices.Equal(got, want) {
		t.Fatalf("calls: %q, want %q", got, want)
	}
}

// TestTopicOrder_I14 checks that subscribers of a retained message are looked up once it is stored,
// and that the order of a topic holds meanwhile (I4).
func TestTopicOrder_I14(t *testing.T) {
	r := newOrderRig()
	if r.send("t", "early", false, 0) {
		t.Fatal("a message waits for nothing")
	}
	r.send("t", "r1", true, 0)
	r.send("t", "r2", true, 0)
	r.expect(t, "store r1", "store r2")
	if r.send("other", "o1", false, 0) {
		t.Fatal("a message waits for another topic")
	}
	if !r.send("t", "p1", false, 0) {
		t.Fatal("a message overtakes a retained one of its topic")
	}
	r.send("t", "r3", true, 0)
	r.expect(t) // r3 has p1 in front of it, also at the subscribers of the topic's own shard
	r.log.answers["r2"](command.Result{}, 1, nil)
	r.expect(t)
	r.log.answers["r1"](command.Result{}, 2, nil)
	r.expect(t, "route r1", "route r2", "route p1", "store r3")
	r.log.answers["r3"](command.Result{}, 3, nil)
	r.expect(t, "route r3")
	if len(r.outcomes) != 4 || len(r.queues) != 0 || r.busy.Load() != 0 {
		t.Errorf("outcomes %v, %d queues, %d busy", r.outcomes, len(r.queues), r.busy.Load())
	}
}

// TestTopicOrderFails_I4 checks that what is behind a message that was not stored fails with it.
func TestTopicOrderFails_I4(t *testing.T) {
	r := newOrderRig()
	r.send("t", "r1", true, 0)
	r.send("t", "r2", true, 0)
	r.send("t", "p1", false, 0)
	r.log.take()
	r.log.answers["r2"](command.Result{}, 0, local.ErrLaneReset)
	if len(r.outcomes) != 2 || r.outcomes["p1"].Err == nil || r.outcomes["r2"].Err == nil {
		t.Fatalf("outcomes: %v", r.outcomes)
	}
	r.log.answers["r1"](command.Result{}, 1, nil)
	r.expect(t, "route r1")
	r.log.refuse = local.ErrLaneReset
	r.send("t", "r3", true, 0)
	r.expect(t, "store r3")
	if !errors.Is(r.outcomes["r3"].Err, local.ErrLaneReset) || len(r.queues) != 0 || r.busy.Load() != 0 {
		t.Errorf("outcome %v, %d queues, %d busy", r.outcomes["r3"], len(r.queues), r.busy.Load())
	}
}

// TestTopicOrderQoS0_I4 checks that a message that nobody sends again goes to who is there though it was not
// stored, in its place.
func TestTopicOrderQoS0_I4(t *testing.T) {
	r := newOrderRig()
	r.sendQoS("t", "r0", true, 0, 0)
	r.send("t", "r1", true, 0)
	r.sendQoS("t", "p0", false, 0, 0)
	r.send("t", "p1", false, 0)
	r.expect(t, "store r0", "store r1")
	r.log.answers["r1"](command.Result{}, 0, local.ErrLaneReset)
	if r.outcomes["r1"].Err == nil || r.outcomes["p1"].Err == nil || len(r.outcomes) != 2 {
		t.Fatalf("outcomes: %v", r.outcomes)
	}
	r.log.answers["r0"](command.Result{}, 0, local.ErrLaneReset)
	r.expect(t, "route r0", "route p0")
	if len(r.queues) != 0 || r.busy.Load() != 0 {
		t.Errorf("%d queues, %d busy", len(r.queues), r.busy.Load())
	}
}

// TestTopicOrderSuperseded_I13 checks that a message of an old connection goes no further.
func TestTopicOrderSuperseded_I13(t *testing.T) {
	r := newOrderRig()
	r.send("t", "r1", true, 0)
	r.send("t", "p1", false, 0)
	r.log.take()
	r.log.answers["r1"](command.Result{Code: command.StaleEpoch}, 1, nil)
	r.expect(t, "route p1")
	if !errors.Is(r.outcomes["r1"].Err, session.ErrStale) {
		t.Errorf("outcome: %v", r.outcomes["r1"])
	}
}

// TestTopicOrderLimit_I26 checks that callers are answered in time, and that only a message that was already
// proposed reaches the subscribers later.
func TestTopicOrderLimit_I26(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newOrderRig()
		r.send("t", "r1", true, time.Second)
		r.send("t", "p1", false, time.Second)
		start := time.Now()
		<-r.told
		<-r.told
		if took := time.Since(start); took != time.Second {
			t.Errorf("answered after %s", took)
		}
		synctest.Wait()
		for _, name := range []string{"r1", "p1"} {
			if !errors.Is(r.outcomes[name].Err, local.ErrNoLeader) {
				t.Errorf("outcome of %s: %v", name, r.outcomes[name])
			}
		}
		r.log.take()
		r.log.answers["r1"](command.Result{}, 1, nil)
		r.expect(t, "route r1") // p1 had not been proposed, so it was withdrawn
	})
}

// TestTopicOrderConcurrent_I4 lets publishers and answers run at the same time.
func TestTopicOrderConcurrent_I4(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := &asyncOrder{routed: make(chan string, 1000)}
		order := newTopicOrder(net)
		const each = 200
		done := make(chan struct{})
		for range each {
			go func() {
				m := &command.Message{Topic: []byte("t"), QoS: 1, Retain: true}
				order.add(&outgoing{msg: m, raw: m.Append(nil)}, 0, func(session.Outcome) { done <- struct{}{} })
			}()
		}
		for range each {
			<-done
		}
		// One publisher: its messages arrive in the order in which it sent them.
		var want, got []string
		for i := range each {
			name := fmt.Sprint(i)
			m := &command.Message{Topic: []byte("t"), Payload: []byte(name), QoS: 1, Retain: i%3 == 0}
			o := &outgoing{msg: m, raw: m.Append(nil)}
			if want = append(want, name); m.Retain {
				order.add(o, 0, func(session.Outcome) {})
			} else if !order.addIfBusy(o, 0, func(session.Outcome) {}) {
				net.routeOrdered(o, func(session.Outcome) {})
			}
		}
		synctest.Wait()
		for len(net.routed) > 0 {
			if name := <-net.routed; name != "" {
				got = append(got, name)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("order: %v", got)
		}
		if len(order.queues) != 0 || order.busy.Load() != 0 {
			t.Errorf("%d queues, %d busy", len(order.queues), order.busy.Load())
		}
	})
}

type asyncOrder struct {
	leased
	routed chan string
}

func (a *asyncOrder) Go(fn func()) { go fn() }

func (a *asyncOrder) storeFirst(_ *outgoing, done lane.DoneFn) error {
	go done(command.Result{}, 1, nil)
	return nil
}

func (a *asyncOrder) routeOrdered(o *outgoing, done func(session.Outcome)) {
	a.routed <- string(o.msg.Payload)
	done(session.Outcome{})
}

// orderSink is an orderRouter that keeps what its shards have to answer.
type orderSink struct {
	leased
	dones []lane.DoneFn
}

func (s *orderSink) Go(fn func()) { go fn() }

func (s *orderSink) storeFirst(_ *outgoing, done lane.DoneFn) error {
	s.dones = append(s.dones, done)
	return nil
}

func (s *orderSink) routeOrdered(_ *outgoing, done func(session.Outcome)) { done(session.Outcome{}) }

// TestRetainedAreLookedAtOnce_I27: a lane may hold 300,000 retained messages of one topic. Each is looked at
// when it comes and when it goes, and not with every other one.
func TestRetainedAreLookedAtOnce_I27(t *testing.T) {
	s := new(orderSink)
	o := newTopicOrder(s)
	m := &command.Message{Topic: []byte("t"), Retain: true}
	const n = 1000
	for i := range n {
		o.add(&outgoing{msg: m, raw: m.Append(nil)}, 0, func(session.Outcome) {})
		if q := o.queues[topicKey{topic: "t"}]; q.begun != i+1 {
			t.Fatalf("%d of %d messages are looked at again", i+1-q.begun, i+1)
		}
	}
	for _, done := range s.dones {
		done(command.Result{Code: command.OK}, 1, nil)
	}
	if len(o.queues) != 0 || o.held != 0 {
		t.Errorf("%d queues and %d bytes are left", len(o.queues), o.held)
	}
}

// TestWhatWaitsBehindARetainedIsBounded_I29: without a leader nothing slows a publisher of QoS 0 down.
func TestWhatWaitsBehindARetainedIsBounded_I29(t *testing.T) {
	s := new(orderSink)
	o := newTopicOrder(s)
	first := &command.Message{Topic: []byte("t"), Retain: true}
	o.add(&outgoing{msg: first, raw: first.Append(nil)}, 0, func(session.Outcome) {})
	m := &command.Message{Topic: []byte("t"), Payload: make([]byte, 1<<20)}
	raw := m.Append(nil)
	taken, refused := 0, 0
	for range 100 {
		o.addIfBusy(&outgoing{msg: m, raw: raw}, 0, func(out session.Outcome) {
			if errors.Is(out.Err, errOrderFull) {
				refused++
			} else {
				taken++
			}
		})
	}
	if refused < 60 || o.held > maxOrderBytes+4<<20 {
		t.Errorf("%d of 100 MiB are refused, %d bytes wait", refused, o.held)
	}
	for len(s.dones) > 0 {
		done := s.dones[0]
		s.dones = s.dones[1:]
		done(command.Result{Code: command.OK}, 1, nil)
	}
	if taken+refused != 100 || o.held != 0 {
		t.Errorf("%d sent, %d refused, %d bytes are left", taken, refused, o.held)
	}
}

// leased is the part of an orderRouter that always holds its routing lease.
type leased struct{}

func (leased) MayRoute() bool { return true }

func (leased) awaitOrdered(*outgoing) error { return nil }
func (leased) countLost(*outgoing, string)  {}
