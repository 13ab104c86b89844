package state_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const twinDevices = 20

// fateTally counts the copies of each kind of fate and queue. Whether a fate names its message depends on storage.
type fateTally map[string]uint64

func (fateTally) Watches(uint32) bool { return true }

func (w fateTally) See(f *state.Fate) {
	w[fmt.Sprint(f.Kind, f.Key, f.Offline, f.Matches)] += max(f.Count, 1)
	if f.Kind == state.FateQueued {
		w[fmt.Sprint("sequences", f.Key)] += f.Seq
	}
}

// twins are a shard without broadcast logs, one with them, and a replica of the second that restarts.
type twins struct {
	t                      *testing.T
	rnd                    *rand.Rand
	plain, logs, restarted *rig
}

func TestBroadcastLogsAreInvisible(t *testing.T) {
	seeds := uint64(4)
	if os.Getenv("FLOTILLA_SCENARIOS") != "" {
		seeds = 200
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w, used := newTwins(t, seed), false
			for step := range 500 {
				w.step(step)
				if step%20 == 0 {
					w.compare(step)
				}
				used = used || w.logs.s.Stats().BroadcastEntries > 0
			}
			if !used {
				t.Error("the history has used no log")
			}
			w.endAll()
		})
	}
}

func newTwins(t *testing.T, seed uint64) *twins {
	w := &twins{t: t, rnd: rand.New(rand.NewPCG(seed, 1))}
	o := state.Options{Witness: fateTally{}, Settings: command.ShardSettings{
		InboxOverflow:    command.Overflow(1 + seed%3),
		InboxMaxMessages: []uint64{0, 30, 200, 0}[seed%4], InboxMaxBytes: []uint64{0, 0, 0, 3000}[seed%4],
	}}
	w.plain = newRig(t, o)
	o.Witness, o.Settings.BroadcastThreshold = fateTally{}, []uint32{2, 4, 8}[w.rnd.IntN(3)]
	w.logs = newRig(t, o)
	o.Witness, o.HotBytes = nil, 1
	w.restarted = newRig(t, o)
	for i := range twinDevices {
		w.do(disc(w.connect(fmt.Sprint("d", i)), command.DisconnectNormal, 0))
	}
	return w
}

func (w *twins) do(cmds ...[]byte) []command.Result {
	want := w.plain.do(cmds...)
	for _, r := range []*rig{w.logs, w.restarted} {
		r.now = w.plain.now
		if got, want := fmt.Sprint(r.do(cmds...), r.fx), fmt.Sprint(want, w.plain.fx); got != want {
			w.t.Fatalf("results and effects: %s, want %s", got, want)
		}
		if w.rnd.IntN(6) == 0 {
			r.writeBack()
		}
	}
	if w.rnd.IntN(25) == 0 {
		w.restarted.restart()
	}
	return want
}

func (w *twins) connect(client string) command.SessionRef {
	res := w.do(conn(client, func(c *command.Connect) { c.SeparateCopies = w.rnd.IntN(3) == 0 }))[0]
	ref := command.SessionRef{SessionKey: key(client), Epoch: res.Epoch}
	if !res.Present {
		w.do(sub(ref, command.Subscription{Filter: "all/#", QoS: 2, NoLocal: w.rnd.IntN(2) == 0},
			command.Subscription{Filter: fmt.Sprint("+/", w.rnd.IntN(2)), QoS: 1, ID: 7, RetainAsPublished: true},
			command.Subscription{Filter: "+/" + client, QoS: byte(w.rnd.IntN(3)), ID: 3}))
	}
	return ref
}

func (w *twins) step(step int) {
	client := fmt.Sprint("d", w.rnd.IntN(twinDevices))
	in, exists := w.plain.s.Session(key(client))
	ref := command.SessionRef{SessionKey: key(client), Epoch: in.Epoch}
	switch n := w.rnd.IntN(100); {
	case n < 55:
		topic := []string{"all/x", "all/x", "all/0", "group/1", "all/" + client, "own/" + client}[w.rnd.IntN(6)]
		cmd := pub(topic, fmt.Sprint(step), byte(1+w.rnd.IntN(2)), func(m *command.Message) {
			m.PublishedAt, m.Publisher = w.plain.now, []string{"backend", client}[w.rnd.IntN(2)]
			m.HasExpiry, m.Expiry = w.rnd.IntN(3) == 0, 1+w.rnd.Uint32N(20)
		})
		w.do(slices.Repeat([][]byte{cmd}, 1+w.rnd.IntN(3))...)
	case n < 65:
		w.plain.now += w.rnd.Int64N(4000)
		w.do(tick)
	case n < 72 || !exists:
		w.consume(w.connect(client))
	case n < 73:
		w.do(command.AppendEndSession(nil, &command.EndSession{Key: ref.SessionKey}))
	case n < 74:
		w.do(command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: ref, Filters: []string{"+/0"}}))
	case n < 76:
		plan := w.purgePlan(w.plain, ref)
		w.do(command.AppendAck(nil, &command.Ack{Ref: ref, Done: plan.Done, Received: plan.Received}))
	case n < 78:
		w.do(command.AppendNodeLost(nil, &command.NodeLost{Node: "n1", Incarnation: 1}))
	case in.Connected && n < 90:
		w.consume(ref)
	case in.Connected:
		w.do(disc(ref, command.DisconnectNormal, in.SentTo+2))
	}
}

// consume takes most of the first messages one step further, and skips some.
func (w *twins) consume(ref command.SessionRef) {
	a, queue := command.Ack{Ref: ref}, fetchAll(w.t, w.plain.s, ref, 1000)
	for _, d := range queue[:w.rnd.IntN(len(queue)+1)] {
		switch a.SentTo = d.Seq; {
		case w.rnd.IntN(8) == 0:
		case d.QoS == 2 && d.State == state.Queued:
			a.Received = command.AppendSeq(a.Received, d.Seq)
		default:
			a.Done = command.AppendSeq(a.Done, d.Seq)
		}
	}
	w.do(command.AppendAck(nil, &a))
}

func (w *twins) purgePlan(r *rig, ref command.SessionRef) state.PurgePlan {
	plan, err := r.s.PlanPurge(state.PurgeQuery{Ref: ref}, func(*state.Delivery, bool) {})
	if err != nil {
		w.t.Fatal(err)
	}
	return plan
}

func (w *twins) compare(step int) {
	want := w.observe(w.plain, step)
	for _, r := range []*rig{w.logs, w.restarted} {
		if got := w.observe(r, step); !slices.Equal(got, want) {
			w.t.Fatalf("step %d (-without +with logs):\n%s", step, cmp.Diff(want, got))
		}
	}
	if d := cmp.Diff(w.plain.opts.Witness, w.logs.opts.Witness); d != "" {
		w.t.Fatalf("step %d: witness:\n%s", step, d)
	}
	if got, want := fmt.Sprint(w.logs.s.Filling(100)), fmt.Sprint(w.plain.s.Filling(100)); got != want {
		w.t.Fatalf("step %d: filling queues %s, want %s", step, got, want)
	}
	if fmt.Sprint(w.logs.s.Digest()) != fmt.Sprint(w.restarted.s.Digest()) {
		w.t.Fatalf("step %d: the replicas have diverged", step)
	}
}

func (w *twins) observe(r *rig, step int) (lines []string) {
	add := func(parts ...any) { lines = append(lines, fmt.Sprintln(parts...)) }
	st := r.s.Stats()
	add(st.InboxMessages, st.InboxBytes, st.FullSessions, st.Dropped, r.s.Ledger(), r.s.Usage(""), r.s.FullFilters(1000))
	for topic := range strings.SplitSeq("all/0 group/1 all/d1", " ") {
		add(r.s.Matching("", []byte(topic), 5), r.s.Away("", []byte(topic)))
		add(r.s.CountMatches("", []byte(topic)))
		add(r.s.Refuses("", []byte(topic), "d1"))
	}
	for b := range r.s.Backlogs() {
		in, _ := r.s.Session(b.Key)
		ref := command.SessionRef{SessionKey: b.Key, Epoch: in.Epoch}
		head, err := r.s.QueueHead(b.Number, 0)
		if in.InboxReceived >= 16 { // the search for a time is limited for each kind of storage
			head.PublishedAt = 0
		}
		add(b.Messages, b.Bytes, in, head, err, w.purgePlan(r, ref))
		add(shows(fetchAll(w.t, r.s, ref, 1+step%47)))
		for p := (state.Page{More: true}); p.More; {
			if p, err = r.s.Fetch(ref, p.Next, 7, 1+step); err != nil || p.Floor > head.First {
				w.t.Fatalf("fetch of %v: floor %d, first entry %d: %v", ref, p.Floor, head.First, err)
			}
			add(shows(p.Deliveries), p.More, p.Clamped)
		}
	}
	return lines
}

// endAll ends all sessions, which must leave nothing of the logs.
func (w *twins) endAll() {
	for i := range twinDevices {
		w.do(command.AppendEndSession(nil, &command.EndSession{Key: key(fmt.Sprint("d", i))}))
	}
	w.compare(0)
	for _, r := range []*rig{w.logs, w.restarted} {
		for r.writeBack(); r.s.Sweeping(); {
			r.writeBack()
		}
		if n := r.st.Count("A") + r.st.Count("B") + r.st.Count("P") + r.st.Count("C"); n != 0 {
			w.t.Errorf("%d records are left", n)
		}
	}
}
