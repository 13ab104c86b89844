package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

const (
	// shortExpiry is the Session Expiry Interval of the short sessions.
	shortExpiry = 6 * time.Second
	// quorumLossTime is longer, so that these sessions survive only if their timers pause.
	quorumLossTime = shortExpiry + time.Second
)

// addExpiry adds queued and retained messages with expiry intervals, and a subscriber that is offline for longer
// than some of them. None may expire early, age too fast or arrive after its expiry (I12).
func addExpiry(l *Workload) {
	s := l.w.newSubscriber("s-expiry", "expiry/#", 2)
	s.life, s.absence = time.Second, 8*time.Second
	l.subs = append(l.subs, s)
	l.retainLasting("expiry/lasting")
	for i := range 2 {
		p := l.w.newPublisher(fmt.Sprint("expiry-", i), topicName("expiry", i), 1, 800*time.Millisecond)
		p.qos, p.retain, p.lifetimes = byte(1+p.rng.IntN(2)), i == 0, []uint32{1, 4, 30, 3600}
		l.pubs = append(l.pubs, p)
	}
}

// retainLasting retains a message whose expiry interval outlasts the run, so that the last read shows its age.
func (l *Workload) retainLasting(topic string) {
	p := l.w.newPublisher("p-"+topic, topic, 1, 0)
	p.transient, p.retain, p.lifetimes = true, true, []uint32{3600}
	p.visit(after(readyLimit), topic)
	l.retained = append(l.retained, topic)
}

// addShortSessions adds devices with a short session expiry and will delay that are mostly offline. Neither timer
// may fire early, or run without a quorum (I10, I15).
func addShortSessions(l *Workload) {
	for i := range 3 {
		m := &mortal{client: l.w.newClient(fmt.Sprint("short-", i)), delay: shortExpiry - time.Second}
		m.edit, m.expiry = m.arm, uint32(shortExpiry/time.Second)
		l.scripts = append(l.scripts, func() {
			for mc := m.connect(l.hurry); mc != nil; mc = m.connect(l.hurry) {
				if isClosed(l.stop) {
					m.goodbye(mc)
					return
				}
				_ = mc.Close() // it never fails
				m.pause(l.stop, time.Second, 2*shortExpiry)
			}
		})
	}
}

// loseQuorum takes the quorum from every group while at least one process keeps running. No other fault may be in
// progress, because its end could bring a quorum back.
func (w *World) loseQuorum() {
	f := &faults{w: w, rng: rand.New(rand.NewPCG(w.opt.Seed, 0x71)), end: time.Now().Add(quorumLossTime)}
	f.wait(200*time.Millisecond, 500*time.Millisecond)
	f.warn()
	w.during(func() {
		if f.rng.IntN(2) == 0 {
			f.crash(f.others()[1:]...)
		} else {
			w.fault("cut all links")
			for _, m := range w.nodes {
				w.cutPeers(m)
			}
		}
		begin := w.hist.now()
		time.Sleep(quorumLossTime)
		w.rec.Add(checker.Event{Kind: checker.NoQuorum, T: begin, End: w.hist.now()})
		f.heal()
		for _, m := range w.nodes {
			w.Start(m)
		}
	})
	time.Sleep(leaseLost) // clients return before the next fault
}

// stopForAWhile switches the whole cluster off, which leaves the clocks of the shards behind the wall clock.
func (w *World) stopForAWhile() error {
	w.during(func() {
		w.Crash(false, 0, w.nodes...)
		time.Sleep(time.Minute)
		for _, m := range w.nodes {
			w.Start(m)
		}
	})
	return w.WaitReady()
}
