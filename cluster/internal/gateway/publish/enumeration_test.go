package publish

import (
	"fmt"
	"hash/maphash"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestEveryThreePublishes_I4 plays every three publishes of one connection to one topic, followed by its will, with
// every order of completions and at most one failure. QoS 1 also stands for QoS 2, which takes the same steps.
//
// Without FLOTILLA_SCENARIOS, either all three messages need a lookup or none does, and the topic's shard has no
// subscriber.
func TestEveryThreePublishes_I4(t *testing.T) {
	full := os.Getenv("FLOTILLA_SCENARIOS") != ""
	for _, near := range []bool{false, true} {
		if near && !full {
			continue
		}
		t.Run(fmt.Sprintf("near=%v", near), func(t *testing.T) {
			w := &world{t: t, near: near, full: full, flows: NewFlows(), search: search{seen: map[uint64]bool{}}}
			w.seq = NewSequencer(w)
			w.stripe, _ = w.seq.lock([]byte("t"))
			w.stripe.mu.Unlock()
			for more := true; more; more = w.backtrack() {
				w.play()
			}
			t.Logf("%d states", len(w.seen))
		})
	}
}

// search walks a tree of choices depth first. Each run replays a prefix of the previous one.
type search struct {
	choices []choice
	next    int
	seen    map[uint64]bool
}

type choice struct{ taken, of int }

func (s *search) choose(n int) int {
	if s.next == len(s.choices) {
		s.choices = append(s.choices, choice{of: n})
	}
	s.next++
	return s.choices[s.next-1].taken
}

func (s *search) backtrack() bool {
	for s.next = 0; len(s.choices) > 0; s.choices = s.choices[:len(s.choices)-1] {
		c := &s.choices[len(s.choices)-1]
		if c.taken++; c.taken < c.of {
			return true
		}
	}
	return false
}

// The FIFO lanes of the model.
const (
	toTopicShard = iota
	toSubscriber
	fromTopicShard
	toHolder
	goroutines
	lanes
)

// world models everything around a Sequencer. Its subscriber knows nothing about paths.
type world struct {
	search
	history
	t      *testing.T
	near   bool // the subscriber's session is in the shard of the topic
	full   bool
	seq    *Sequencer
	stripe *stripe
	flows  *Flows
	trace  []event
}

// history is the state of one run.
type history struct {
	flow                 *Flow
	sent                 []*modelMessage
	lanes                [lanes][]transfer
	failed, paused, will bool
}

// transfer is an element of a lane. path is 0 unless it carries a message to a shard or subscriber.
type transfer struct {
	m    *modelMessage
	path Path
	done func(command.ResultCode, error) // nil once the wait for it has timed out
}

type event struct {
	What string
	N    int
}

func (w *world) note(what string, n int) { w.trace = append(w.trace, event{what, n}) }

func (w *world) fatalf(format string, args ...any) {
	for _, m := range w.sent {
		w.t.Logf("message %d: QoS %d, retained %v, large %v, looked up %v", m.id, m.QoS, m.Retain, m.Body.Size != 0, m.lookedUp)
	}
	w.t.Fatalf("%s, after %v", fmt.Sprintf(format, args...), w.trace)
}

// fails decides whether the run has its failure here.
func (w *world) fails(what string, n int) bool {
	if w.failed || w.choose(2) == 0 {
		return false
	}
	w.failed = true
	w.note(what, n)
	return true
}

func (w *world) MayRoute() bool {
	w.paused = w.fails("lose the lease", 0)
	return !w.paused
}

func (w *world) AwaitRouting() error {
	w.paused = false
	return errInjected
}

func (*world) Extension(time.Duration) time.Duration { return 0 }

func (w *world) Go(fn func()) {
	w.add(goroutines, transfer{done: func(command.ResultCode, error) { fn() }})
}

func (w *world) add(lane int, tr transfer) { w.lanes[lane] = append(w.lanes[lane], tr) }

func (w *world) queue() *queue { return w.stripe.queues[topicKey{topic: "t", source: Client}] }

// play runs until nothing is left to do, or until it reaches a state that an earlier run has explored.
func (w *world) play() {
	clear(w.stripe.queues)
	clear(w.stripe.strands)
	clear(w.flows.byClient)
	clear(w.flows.blocking)
	w.seq.queued.Store(0)
	w.seq.held.Store(0)
	w.trace = w.trace[:0]
	w.history = history{flow: w.flows.Open(connection(1), Connection{ResendsRefused: true, HasWill: true})}
	for w.timeOut() || w.step() {
		if len(w.sent) == 3 && !w.will && !w.flows.Pending(connection(1), Passable) {
			w.reconnect()
		}
		if w.next == len(w.choices) {
			state := w.fingerprint()
			if w.seen[state] {
				return
			}
			w.seen[state] = true
		}
	}
	for _, m := range w.sent {
		if m.outcomes != 1 || m.ends != 1 || !m.received && (m.QoS > 0 || !w.failed) || m.rejected && !w.failed {
			w.fatalf("message %d: %d outcomes, routed or abandoned %d times, received: %v", m.id, m.outcomes, m.ends, m.received)
		}
	}
	if left := leftovers(w.seq); left != "" || !w.will || len(w.flows.byClient) > 0 {
		w.fatalf("the flow or its messages are left behind: %s", left)
	}
}

// step publishes a message or advances a lane. It returns false if neither is possible.
func (w *world) step() bool {
	possible := make([]int, 0, lanes+1)
	for lane := range lanes {
		if len(w.lanes[lane]) > 0 {
			possible = append(possible, lane)
		}
	}
	if len(w.sent) < 3 { // also after a failure, which the reader may not have noticed
		possible = append(possible, lanes)
	}
	if len(possible) == 0 {
		return false
	}
	if lane := possible[w.choose(len(possible))]; lane < lanes {
		w.advance(lane)
	} else {
		w.publish(w.choose(8))
	}
	return true
}

// timeOut may end the wait for a queued message, or for a committed one that its shard still routes.
func (w *world) timeOut() bool {
	if q := w.queue(); q != nil {
		for i, e := range q.list {
			if w.fails("expire entry", i) {
				q.expire(e, 0)
				return true
			}
		}
	}
	for i, tr := range w.lanes[fromTopicShard] {
		if w.fails("stop waiting for relay", tr.m.id) {
			w.lanes[fromTopicShard][i].done = nil
			tr.done(command.OK, errInjected)
			return true
		}
	}
	return false
}

func (w *world) advance(lane int) {
	all := w.lanes[lane]
	switch first := all[0]; {
	case lane != fromTopicShard && lane != goroutines && w.fails("reset lane", lane):
		w.lanes[lane] = nil
		for _, tr := range all {
			tr.done(0, errInjected)
		}
	case lane <= toSubscriber && first.m.QoS > 0 && w.fails("refuse lane", lane):
		w.lanes[lane] = slices.DeleteFunc(slices.Clone(all), func(tr transfer) bool { return tr.m.QoS > 0 })
		for _, tr := range all {
			if tr.m.QoS > 0 {
				tr.done(command.Full, nil)
			}
		}
	default:
		w.note("advance lane", lane)
		w.lanes[lane] = all[1:]
		if first.path != 0 && w.near == (lane == toTopicShard) {
			w.receive(first.m)
		}
		if first.path == Relay && lane == toTopicShard {
			w.add(fromTopicShard, first)
		} else if first.done != nil {
			first.done(command.OK, nil)
		}
	}
}

// receive is the oracle.
func (w *world) receive(m *modelMessage) {
	if w.will && !m.rejected {
		w.fatalf("I4: the will has overtaken message %d", m.id)
	}
	if m.received && m.QoS == 0 {
		w.fatalf("message %d arrives twice", m.id)
	}
	for _, later := range w.sent[m.id+1:] {
		if !m.received && later.received && later.QoS == m.QoS {
			w.fatalf("I4: message %d has overtaken message %d", later.id, m.id)
		}
	}
	m.received = true
}

// reconnect delivers the client's resends and its will. They take no time, which is the worst case.
func (w *world) reconnect() {
	w.note("reconnect", 0)
	for _, m := range w.sent {
		if m.QoS > 0 && (m.rejected || m.outcomes == 0) {
			w.receive(m)
		}
	}
	w.will = true
}

func (w *world) publish(kind int) {
	c := &command.Message{Topic: []byte("t"), Epoch: 1, QoS: byte(kind & 1), Retain: kind&2 != 0}
	if c.ViaShard = w.flow.ViaShard(c.Topic); kind&4 != 0 {
		c.Body.Size = 1 << 20
	}
	m := &modelMessage{w: w, id: len(w.sent)}
	if w.full || m.id == 0 {
		m.lookedUp = w.choose(2) == 1
	} else {
		m.lookedUp = w.sent[0].lookedUp
	}
	m.Message = Message{Message: c, Plan: NewPlan(Client, c, 0, Limits{}), Flow: w.flow}
	w.sent = append(w.sent, m)
	w.note("publish", m.id)
	if m.lookedUp || !bypass(w.seq, &m.Message, m, m.report) {
		w.seq.Enqueue(&m.Message, m, 1, 0, m.report)
	}
	if len(w.sent) == 3 { // Flows.End would leave a timer for each run
		w.flow.endLocked()
		w.flow.Release()
	}
}

func bits(flags ...bool) (b byte) {
	for _, set := range flags {
		if b <<= 1; set {
			b++
		}
	}
	return b
}

// fingerprint must cover all state that can affect the rest of a run.
func (w *world) fingerprint() uint64 {
	const end = 255
	b := append(make([]byte, 0, 128), bits(w.failed, w.will, w.flow.failure.Load() != nil), byte(w.flow.holds.Load()))
	b = append(b, byte(len(w.flow.relayed)), end, byte(w.seq.Queued()), byte(w.seq.held.Load()))
	for _, m := range w.sent {
		b = append(b, m.QoS, m.outcomes, m.ends, bits(m.received, m.rejected, m.lookedUp && !w.full))
	}
	for _, lane := range w.lanes {
		b = append(b, end)
		for _, tr := range lane {
			if b = append(b, byte(tr.path), bits(tr.done == nil)); tr.m != nil {
				b = append(b, byte(tr.m.id))
			}
		}
	}
	if q := w.queue(); q != nil {
		b = append(b, end, byte(q.begun), byte(q.relays), bits(q.running, q.found != nil, w.paused))
		for _, e := range q.list {
			m := e.sender.(*modelMessage)
			b = append(b, byte(m.id), byte(e.path), byte(e.stage), byte(e.number), byte(e.held), byte(e.stored.Code),
				bits(m.Retain, m.Body.Size != 0, m.lookedUp, e.failure != nil, e.stored.Err != nil, e.lookups == q.lookups))
		}
	}
	sum := maphash.Bytes(w.seq.seed, b)
	for key, st := range w.stripe.strands {
		flags := bits(st.blocked != nil, st.failure != nil, st.failure != nil && st.failure.Err == nil)
		sum += maphash.Comparable(w.seq.seed, [...]uint64{key, uint64(st.size), uint64(st.direct), st.last, st.failedFrom, st.failedTo, uint64(flags)})
	}
	return sum
}

// modelMessage is a Sender that uses the lanes of a world as the gateway uses its own.
type modelMessage struct {
	Message
	w                            *world
	id                           int
	lookedUp, received, rejected bool
	outcomes, ends               byte
}

func (m *modelMessage) report(out session.Outcome) {
	m.outcomes++
	m.rejected = out.Err != nil || out.Code == mqtt.QuotaExceeded
}

func (m *modelMessage) Abandon(Stored) { m.ends++ }

func (m *modelMessage) Store(path Path, done func(Stored)) {
	applied := func(code command.ResultCode, err error) {
		done(Stored{Path: path, Code: code, Err: err})
	}
	if m.w.fails("fail to store", m.id) {
		applied(0, errInjected)
	} else {
		m.w.add(toTopicShard, transfer{m, path, applied})
	}
}

func (m *modelMessage) LookUp(sending func(), done func(Routes, error)) {
	sending()
	m.w.add(toHolder, transfer{done: func(_ command.ResultCode, err error) {
		if err != nil {
			done(nil, err)
		} else {
			done(ownRoutes, nil)
		}
	}})
}

func (m *modelMessage) Route(stored Stored, found Routes, done func(session.Outcome)) bool {
	if m.lookedUp && found == nil {
		return false
	}
	m.ends++
	w, lane := m.w, toSubscriber
	if w.near {
		lane = toTopicShard
	}
	switch {
	case stored.Path == Relay:
		done(outcomeOf(stored.Code, nil))
	case w.fails("fail to send", m.id):
		done(outcomeOf(0, errInjected))
	case m.QoS == 0:
		confirm := w.seq.Unconfirmed(&m.Message)
		w.add(lane, transfer{m, Direct, func(_ command.ResultCode, err error) { confirm(command.Result{}, 0, err) }})
		done(session.Outcome{})
	default:
		w.add(lane, transfer{m, Direct, func(code command.ResultCode, err error) { done(outcomeOf(code, err)) }})
	}
	return true
}
