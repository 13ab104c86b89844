package publish

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

var errInjected = errors.New("injected")

func connection(epoch uint64) command.SessionRef {
	return command.SessionRef{SessionKey: command.SessionKey{ClientID: "c"}, Epoch: epoch}
}

func ownRoutes(own *router.Match, _ uint32) *router.Match { return own }

func outcomeOf(code command.ResultCode, err error) session.Outcome {
	if code == command.Full {
		return session.Outcome{Code: mqtt.QuotaExceeded}
	}
	return session.Outcome{Err: err}
}

// bypass routes a message at once if the Sequencer allows it.
func bypass(s *Sequencer, m *Message, sender Sender, done func(session.Outcome)) bool {
	done, ok := s.Bypass(m, done)
	return ok && sender.Route(Stored{}, nil, done)
}

// leftovers describes what a Sequencer still holds.
func leftovers(s *Sequencer) string {
	n := 0
	for i := range s.stripes {
		n += len(s.stripes[i].queues) + len(s.stripes[i].strands) + len(s.turns[i].last)
	}
	if n == 0 && s.Queued() == 0 && s.held.Load() == 0 {
		return ""
	}
	return fmt.Sprintf("%d queues, strands and lines, %d messages, %d bytes", n, s.Queued(), s.held.Load())
}

// leased is a Node that always holds its routing lease.
type leased struct{}

func (leased) MayRoute() bool                        { return true }
func (leased) AwaitRouting() error                   { return nil }
func (leased) Extension(time.Duration) time.Duration { return 0 }
func (leased) Go(fn func())                          { go fn() }

// rig logs the steps of a Sequencer, and completes them when a test says so.
type rig struct {
	t     *testing.T
	seq   *Sequencer
	flows *Flows

	// These apply to the next message.
	source Source
	flow   *Flow
	topic  string
	keys   []router.OrderKey
	size   int
	limit  time.Duration

	mu    sync.Mutex
	calls []string
	sent  []*rigMessage
}

// withRig also checks that each message has one outcome, and that nothing is left.
func withRig(t *testing.T, test func(t *testing.T, r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, seq: NewSequencer(leased{}), flows: NewFlows(), source: Client, topic: "t", size: 1}
		r.connect(1)
		test(t, r)
		synctest.Wait()
		for _, m := range r.sent {
			if len(m.outcomes) != 1 {
				t.Fatalf("%s has the outcomes %v", m.name, m.outcomes)
			}
		}
		if left := leftovers(r.seq); left != "" {
			t.Errorf("left behind: %s", left)
		}
	})
}

func (r *rig) connect(epoch uint64) {
	r.flow = r.flows.Open(connection(epoch), Connection{ResendsRefused: true, HasWill: true})
}

type trait int

const (
	qos0     trait = 1 << iota
	lookedUp       // it needs a lookup
	slow           // its targets answer when the test calls routed
	large          // unless it is retained, it waits for a relay instead of following it
)

// send starts a message, which is retained if its name begins with r.
func (r *rig) send(name string, traits trait) *rigMessage {
	c := &command.Message{Topic: []byte(r.topic), QoS: 1, Retain: strings.HasPrefix(name, "r")}
	if traits&qos0 != 0 {
		c.QoS, c.ViaShard = 0, r.flow.ViaShard(c.Topic)
	}
	if traits&large != 0 {
		c.Body.Size = 1 << 20
	}
	if r.flow != nil {
		c.Epoch = r.flow.epoch
	}
	m := &Message{Message: c, Plan: NewPlan(r.source, c, command.ToRetained, Limits{}), Flow: r.flow, Keys: r.keys}
	s := &rigMessage{r: r, name: name, traits: traits}
	if r.sent = append(r.sent, s); traits&lookedUp != 0 || !bypass(r.seq, m, s, s.report) {
		r.seq.Enqueue(m, s, r.size, r.limit, s.report)
	}
	return s
}

// take returns the calls since the last take.
func (r *rig) take() (calls []string) {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	calls, r.calls = r.calls, nil
	return calls
}

func (r *rig) expect(want ...string) {
	r.t.Helper()
	if got := r.take(); !slices.Equal(got, want) {
		r.t.Fatalf("calls: %q, want %q", got, want)
	}
}

func (r *rig) expectOutcome(want error, messages ...*rigMessage) {
	r.t.Helper()
	synctest.Wait()
	for _, m := range messages {
		if len(m.outcomes) != 1 || !errors.Is(m.outcomes[0].Err, want) {
			r.t.Fatalf("%s has the outcomes %v, want %v", m.name, m.outcomes, want)
		}
	}
}

type rigMessage struct {
	r        *rig
	name     string
	traits   trait
	outcomes []session.Outcome

	// These complete the steps that the message has begun.
	stored, found func(error)
	routed        func(session.Outcome)
}

func (m *rigMessage) note(step string) {
	m.r.mu.Lock()
	defer m.r.mu.Unlock()
	m.r.calls = append(m.r.calls, step+" "+m.name)
}

func (m *rigMessage) report(out session.Outcome) { m.outcomes = append(m.outcomes, out) }
func (m *rigMessage) Abandon(Stored)             { m.note("abandon") }

func (m *rigMessage) Store(path Path, done func(Stored)) {
	m.stored = func(err error) { done(Stored{Path: path, Err: err}) }
	m.note("store")
}

func (m *rigMessage) LookUp(sending func(), done func(Routes, error)) {
	m.found = func(err error) {
		if sending(); err != nil {
			done(nil, err)
		} else {
			done(ownRoutes, nil)
		}
	}
	m.note("look up")
}

func (m *rigMessage) Route(_ Stored, found Routes, done func(session.Outcome)) bool {
	if m.traits&lookedUp != 0 && found == nil {
		return false
	}
	m.note("route")
	if m.routed = done; m.traits&slow == 0 {
		done(session.Outcome{})
	}
	return true
}
