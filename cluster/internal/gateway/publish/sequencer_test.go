package publish

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestRetainedMessageIsStoredBeforeItIsRouted_I4_I14(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		r.source, r.flow = Shard, nil
		r.send("early", 0)
		r1, r2, p1, r3 := r.send("r1", 0), r.send("r2", 0), r.send("p1", 0), r.send("r3", 0)
		r.topic = "other"
		r.send("other", 0)
		r2.stored(nil)
		r.expect("route early", "store r1", "store r2", "route other")
		r1.stored(nil)
		r.expect("route r1", "route r2", "route p1", "store r3")
		r3.stored(nil)
		r.expect("route r3")
		r.expectOutcome(nil, r1, r2, p1, r3)
	})
}

func TestFailureAbandonsLaterMessages_I4(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		r1, r2, p0, p1 := r.send("r1", 0), r.send("r2", 0), r.send("p0", qos0), r.send("p1", large)
		r.expect("store r1", "store r2")
		r2.stored(errInjected)
		r1.stored(nil)
		r.expect("route r1", "abandon r2", "route p0", "abandon p1")
		r.expectOutcome(nil, r1, p0)
		r.expectOutcome(errInjected, r2, p1, r.send("p2", 0), r.send("r3", 0))
		r.expect("abandon p2", "abandon r3")
	})
}

func TestSupersededMessageSparesTheNewConnection_I13(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		r1 := r.send("r1", 0)
		r.connect(2)
		r.send("p1", large)
		r1.stored(session.ErrStale)
		r.expect("store r1", "abandon r1", "route p1")
		r.expectOutcome(session.ErrStale, r1)
	})
}

func TestOnlyAProposedMessageOutlivesItsTimeLimit_I26(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.limit = time.Second
		r1, p1 := r.send("r1", 0), r.send("p1", large)
		time.Sleep(time.Second - 1)
		if r.expect("store r1"); r.seq.Queued() != 2 {
			t.Fatal("a message has expired early")
		}
		time.Sleep(time.Nanosecond)
		r.expectOutcome(local.ErrNoLeader, r1, p1)
		r1.stored(nil)
		r.expect("abandon p1", "route r1")
	})
}

func TestFailedLookupAbandonsItsTopic_I4(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		p1, p0, r1 := r.send("p1", lookedUp), r.send("p0", qos0), r.send("r1", 0)
		p1.found(errInjected)
		r.expectOutcome(errInjected, p1, p0, r1, r.send("p2", lookedUp))
		r.expect("look up p1", "abandon p1", "abandon p0", "abandon r1", "abandon p2")
	})
}

// A lane may hold 300,000 retained messages of one topic, so no step may walk them.
func TestRetainedMessagesAreVisitedOnce_I27(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		for i := range 1000 {
			r.send("r", qos0)
			sp, _ := r.seq.lock([]byte("t"))
			sp.mu.Unlock()
			if q := sp.queues[topicKey{topic: "t", source: Client}]; q.begun != i+1 || q.held != 0 {
				t.Fatalf("%d of %d messages have begun, and %d bytes are held", q.begun, i+1, q.held)
			}
		}
		for _, m := range r.sent {
			m.stored(nil)
		}
	})
}

func TestStalledTopicsAreBoundedAndLeaveRoomForOthers_I29(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.size = 1 << 20
		stalled := []*rigMessage{r.send("r", 0)}
		for range (maxHeldBytes - heldReserve) >> 20 {
			r.send("p", qos0)
		}
		r.expectOutcome(errQueuesFull, r.send("over", qos0))
		r.expect("store r", "abandon over")
		for i := range heldReserve >> 20 {
			r.topic = fmt.Sprint(i)
			stalled = append(stalled, r.send("r", 0))
			r.send("p", large)
			r.expect("store r")
		}
		r.topic = "last"
		stalled = append(stalled, r.send("r", 0))
		r.expectOutcome(errQueuesFull, r.send("over", large))
		r.expect("store r", "abandon over")
		for _, m := range stalled {
			m.stored(nil)
		}
		if calls := r.take(); slices.Contains(calls, "abandon p") || slices.Contains(calls, "abandon r") {
			t.Errorf("an accepted message has failed: %q", calls)
		}
	})
}

// asyncSender completes each step on another goroutine.
type asyncSender struct {
	lookedUp bool
	routed   func()
}

func (asyncSender) Abandon(Stored)                     {}
func (asyncSender) Store(path Path, done func(Stored)) { go done(Stored{Path: path}) }

func (asyncSender) LookUp(sending func(), done func(Routes, error)) {
	sending()
	go done(ownRoutes, nil)
}

func (s asyncSender) Route(_ Stored, found Routes, done func(session.Outcome)) bool {
	if s.lookedUp && found == nil {
		return false
	}
	s.routed()
	go done(session.Outcome{})
	return true
}

func TestConcurrentPublishersKeepTheirOrder_I4(t *testing.T) {
	for _, from := range []Source{Client, Shard} {
		withRig(t, func(t *testing.T, r *rig) {
			var outcomes sync.WaitGroup
			var routed [20][]int
			done := func(session.Outcome) { outcomes.Done() }
			outcomes.Add(len(routed) * 200)
			for p := range routed {
				go func() {
					for i := range 200 {
						c := &command.Message{Topic: []byte("t"), Publisher: fmt.Sprint(p), QoS: 1, Retain: i%3 == 0}
						if i%5 == 0 {
							c.Body.Size = 1 << 20
						}
						m := &Message{Message: c, Plan: NewPlan(from, c, command.ToRetained, Limits{})}
						s := asyncSender{i%7 == 0, func() { routed[p] = append(routed[p], i) }}
						if s.lookedUp || !bypass(r.seq, m, s, done) {
							r.seq.Enqueue(m, s, 1, time.Minute, done)
						}
					}
				}()
			}
			outcomes.Wait()
			synctest.Wait()
			for _, got := range routed {
				if len(got) != 200 || !slices.IsSorted(got) {
					t.Errorf("source %d: routed %v", from, got)
				}
			}
		})
	}
}

type refusingSender struct{ asyncSender }

func (refusingSender) Store(_ Path, done func(Stored)) { done(Stored{Err: errInjected}) }

// The runtime may keep a stopped timer until its time. The spool deletes a payload only when nothing refers to it.
func TestCompletedMessageReleasesItsPayload(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for range 100 { // among enough running timers, a stopped one is not removed
		timer := time.AfterFunc(time.Minute, func() {})
		t.Cleanup(func() { timer.Stop() })
	}
	s, content, completed := NewSequencer(leased{}), bytes.NewReader(nil), false
	payload := weak.Make(content)
	c := &command.Message{Topic: []byte("t"), QoS: 1, Retain: true, Content: content}
	m := &Message{Message: c, Plan: NewPlan(Client, c, 0, Limits{})}
	s.Enqueue(m, refusingSender{}, 1, time.Hour, func(session.Outcome) { completed = true })
	if runtime.GC(); !completed || payload.Value() != nil {
		t.Errorf("completed: %v, still referenced: %v", completed, payload.Value() != nil)
	}
	runtime.KeepAlive(s)
}

// The gateway applies backpressure to such a topic, also while the request waits for its turn.
func TestTopicLooksUpBeforeTheRequestIsSent(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		p1 := r.send("p1", lookedUp)
		if !r.seq.LooksUp("", []byte("t")) || r.seq.LooksUp("", []byte("other")) || r.seq.LooksUp("acme", []byte("t")) {
			t.Error("LooksUp must report exactly the topic that waits")
		}
		if p1.found(nil); r.seq.LooksUp("", []byte("t")) {
			t.Error("an idle topic waits for a lookup")
		}
	})
}

// A pump has no Flow. Until it learns of a failure, it sends further messages, which would overtake the resend.
func TestFailedStoreIsReportedAtOnce_I4(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		r.source, r.flow = Shard, nil
		r1, r2 := r.send("r1", lookedUp), r.send("r2", 0)
		r1.stored(nil)
		r2.stored(errInjected)
		r.expectOutcome(errInjected, r2)
		r.send("resend", 0).stored(nil)
		r1.found(nil)
		r.expect("store r1", "store r2", "look up r1", "store resend", "route r1", "abandon r2", "route resend")
	})
}

func TestRefusedDirectMessageStopsARelayOnlyIfItIsResent_I4(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		p1, _ := r.send("p1", slow), r.send("r1", 0)
		p1.routed(outcomeOf(command.Full, nil))
		r.expect("route p1", "abandon r1")

		r.flow = r.flows.Open(connection(2), Connection{})
		p2, r2 := r.send("p2", slow), r.send("r2", 0)
		p2.routed(outcomeOf(command.Full, nil))
		r.expect("route p2", "store r2")
		r2.stored(nil)
	})
}
