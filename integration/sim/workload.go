package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func topicName(parts ...any) string {
	s := make([]string, len(parts))
	for i, p := range parts {
		s[i] = fmt.Sprint(p)
	}
	return strings.Join(s, "/")
}

// after returns a channel that is closed when some time has passed.
func after(d time.Duration) <-chan struct{} {
	ch := make(chan struct{})
	time.AfterFunc(d, func() { close(ch) })
	return ch
}

// Workload is the clients of a run.
type Workload struct {
	w       *World
	pubs    []*publisher
	subs    []*subscriber
	probers []*prober
	readers []*reader
	mortals []*mortal
	events  *eventWatcher // nil without Options.ClientEvents
	// backends send commands. Each has a script.
	backends []*backend
	// scripts are the clients of the scenarios. Each returns soon after stop is closed.
	scripts []func()
	// retained has the filters whose retained messages are read at the end, to compare the subscribers with them.
	retained []string

	stop, hurry, leave chan struct{}
	publishing, rest   sync.WaitGroup
}

// NewWorkload makes two publishers of each QoS, three sessions that subscribe, the members of a share, a
// prober, registers of retained messages with writers and readers, and sessions with wills.
func NewWorkload(w *World) *Workload {
	l := w.emptyWorkload()
	pace := cmp.Or(w.opt.mix.pace, 80*time.Millisecond)
	for i := range 2 {
		for qos := byte(1); qos <= 2; qos++ {
			name := fmt.Sprintf("p%d-%d", qos, i+1)
			p := w.newPublisher(name, topicName("q", qos, name), qos, pace)
			p.padding = i * 512 // large enough for blob files
			l.pubs = append(l.pubs, p)
		}
	}
	if w.opt.LargePayloads {
		p := w.newPublisher("p-large", topicName("q", 2, "p-large"), 2, 5*time.Second)
		p.padding = command.LargePayload
		l.pubs = append(l.pubs, p)
	}
	l.subs = []*subscriber{w.newSubscriber("s-all", "q/#", 2), w.newSubscriber("s-two", "q/2/+", 2), w.newSubscriber("s-one", "q/+/p1-1", 1)}
	l.subs[1].twin, l.subs[1].forgets = true, true
	l.subs[2].receiveMax = 3
	l.subs = append(l.subs, w.newCrew()...)
	l.subs = append(l.subs, w.newSubscriber("s-will", willFilter, 2))
	l.subs = append(l.subs, w.newFleet()...)
	l.probers = []*prober{w.newProber("probe")}
	l.pubs = append(l.pubs, w.newWriters()...)
	l.readers = []*reader{w.newReader("r-1"), w.newReader("r-2")}
	l.mortals, l.retained = w.newMortals(), []string{willFilter}
	l.addBackends(w.newBackends())
	for _, add := range w.opt.mix.scenarios {
		add(l)
	}
	return l
}

func (w *World) emptyWorkload() *Workload {
	return &Workload{w: w, stop: make(chan struct{}), hurry: make(chan struct{}), leave: make(chan struct{})}
}

// Start lets the sessions subscribe, and then everybody do as they like.
func (l *Workload) Start() {
	for _, s := range l.subs {
		l.rest.Go(func() { s.run(l.stop, l.leave) })
	}
	late := after(readyLimit)
	for _, s := range l.subs {
		select {
		case <-s.ready:
		case <-late:
			l.w.Failf("I27: %s cannot subscribe", s.name)
		}
	}
	for _, p := range l.pubs {
		l.publishing.Go(func() { p.run(l.stop, l.hurry) })
	}
	for _, p := range l.probers {
		l.rest.Go(func() { p.run(l.stop, l.leave) })
	}
	for _, r := range l.readers {
		l.rest.Go(func() { r.run(l.stop) })
	}
	for _, m := range l.mortals {
		l.publishing.Go(func() { m.run(l.stop) })
	}
	for _, script := range l.scripts {
		l.publishing.Go(script)
	}
}

// Finish stops publishing, lets every session drain, and ends the clients. The nodes are up.
func (l *Workload) Finish() {
	close(l.stop)
	late := time.AfterFunc(readyLimit, func() { close(l.hurry) })
	l.publishing.Wait()
	late.Stop()
	var reading sync.WaitGroup
	for _, filter := range l.retained {
		name := fmt.Sprint("r-last-", l.w.hist.now()) // a restore run finishes twice
		reading.Go(func() { l.w.readAll(after(readyLimit), name, filter) })
	}
	if err := l.drain(); err != nil {
		l.w.Failf("I27: sessions do not drain: %v", err)
	}
	reading.Wait()
	for _, c := range l.sessions() {
		l.w.rec.Add(checker.Event{Kind: checker.Drained, T: l.w.hist.now(), Client: c.name})
	}
	close(l.leave)
	l.rest.Wait()
	if l.events != nil {
		l.events.finish()
	}
}

func (l *Workload) sessions() []*client {
	var cs []*client
	for _, s := range l.subs {
		cs = append(cs, s.client)
	}
	for _, p := range l.probers {
		cs = append(cs, p.sub.client)
	}
	return cs
}

// quietFor is how long no session may receive anything before it counts as drained.
const quietFor = 2 * time.Second

// drain waits until every inbox is empty on every replica and nothing was received for a while.
func (l *Workload) drain() error {
	var since time.Time
	last := -1
	return l.w.until(drainLimit, func() error {
		got := 0
		for _, s := range l.subs {
			got += s.in.count()
		}
		for _, p := range l.probers {
			got += p.sub.in.count()
			if n := len(p.pub.session.InFlight()); n > 0 {
				return fmt.Errorf("%d publishes of %s have no answer", n, p.pub.name)
			}
		}
		if got != last {
			last, since = got, time.Now()
		}
		if time.Since(since) < quietFor {
			return fmt.Errorf("messages still come")
		}
		return l.inboxes()
	})
}

func (l *Workload) inboxes() error {
	for _, m := range l.w.members() {
		n := l.w.running(m)
		if n == nil {
			return fmt.Errorf("%s is down", m.id)
		}
		shares, err := n.Shares(l.w.tb.Context(), view.Query{Limit: 100})
		if err != nil {
			return err
		}
		for _, s := range shares.Items {
			if s.Queue != 0 && !strings.HasPrefix(s.Name, streamsName) && !strings.HasPrefix(s.Name, operatorName) { // these check their own queues
				return fmt.Errorf("%s: share %s of %s has %d messages, members %+v", m.id, s.Name, s.Filter, s.Queue, s.Members)
			}
		}
		for _, c := range l.sessions() {
			st, ok, err := n.Session(l.w.tb.Context(), c.name, false)
			switch {
			case err != nil:
				return err
			case !ok:
				return fmt.Errorf("%s knows no session %s", m.id, c.name)
			case st.InboxDepth != 0 || !st.Connected:
				return fmt.Errorf("%s: session %s has %d messages, connected %v, owner %v", m.id, c.name, st.InboxDepth, st.Connected, st.Owner)
			}
		}
	}
	return nil
}

// Run is one whole run: form, publish under faults for a time, heal, drain, compare, end.
func (w *World) Run(duration time.Duration) {
	if err := w.form(); err != nil {
		w.Failf("the cluster does not form: %v", err)
		w.Close(false)
		return
	}
	var events *eventWatcher
	if w.opt.ClientEvents {
		events = w.watchEvents() // first, because a scenario may connect while it is added
	}
	l := NewWorkload(w)
	l.events = events
	w.startStreams()
	l.Start()
	if duration > 0 {
		w.disturb(time.Now().Add(duration))
	} else {
		time.Sleep(3 * time.Second)
	}
	w.finish(l)
}

// disturb runs the faults and the operators until end.
func (w *World) disturb(end time.Time) {
	if w.opt.mix.unevenLinks {
		w.varyLatencies()
	}
	if w.opt.mix.quorumLoss {
		w.loseQuorum()
	}
	for lane := range uint64(cap(w.lanes) - w.opt.mix.idleLanes) {
		f := &faults{w: w, rng: rand.New(rand.NewPCG(w.opt.Seed, 100+lane)), end: end}
		w.wg.Go(f.run)
	}
	w.wg.Go(func() { w.changeLeases(end) })
	w.wg.Go(func() { w.splitUntil(end) })
	if w.opt.RouteKeys {
		w.wg.Go(func() { w.changeRouteKeys(end) })
	}
	if !w.opt.mix.move {
		w.wg.Wait()
		return
	}
	ops := newOperators(w, end)
	ops.replaceOne()
	w.wg.Wait()
	w.Heal()
	if err := ops.rest(); err != nil {
		w.Failf("I27: the cluster does not come to rest: %v", err)
	}
}

// finish heals the cluster and holds it against what must be true then.
func (w *World) finish(l *Workload) {
	w.Heal()
	if err := w.WaitReady(); err != nil {
		w.Failf("I27: not ready after the faults: %v", err)
	}
	if err := w.until(readyLimit, w.splits.atRest); err != nil {
		w.Failf("I36: the shards do not come to match the slot map: %v", err)
	}
	var streams sync.WaitGroup
	streams.Go(w.finishStreams)
	l.Finish()
	streams.Wait()
	w.checkLedger()
	w.rec.Add(checker.Event{Kind: checker.Dropped, T: w.hist.now(), Exception: "E8", Count: uint32(w.shareDiscards())})
	if err := w.Equal(); err != nil {
		w.Failf("I27: replicas do not meet: %v", err)
	}
	w.Close(w.opt.Seed%2 == 0)
}
