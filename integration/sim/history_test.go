package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

const (
	// roundTime is about how long the publishers and the faults of one round run.
	roundTime = 3 * time.Second
	// waveInterval is the time between the moments at which the publishers send.
	waveInterval = 250 * time.Millisecond
	// summaryDelay is a little more than the time after which a node writes its summaries.
	summaryDelay = 1200 * time.Millisecond
)

// TestHistoryVerdicts compares what the message history says about each message with what the clients saw.
// README.md describes the method. A wrong verdict does not stop the other seeds, so that the totals are complete.
func TestHistoryVerdicts(t *testing.T) {
	var totals verdictTotals
	newSeedRun(t, 4).all(t, func(t *testing.T, o Options) *checker.Report {
		r := newHistoryRun(t, o, &totals)
		r.play()
		rep := report(t, r.World)
		for _, m := range r.messages {
			if rep != nil && m.answered && !m.code.Failed() {
				rep.Acked[m.qos]++
			}
		}
		return rep
	})
	totals.report(t)
}

// historyRun is a cluster with journals, and clients that note what becomes of each message.
type historyRun struct {
	*World
	totals    *verdictTotals
	faulty    bool
	draw      *rand.Rand
	streams   []*stream
	consumers []*consumer

	mu        sync.Mutex
	messages  map[messageKey]*sentMessage
	changedAt time.Time // when a consumer last received a message, connected or lost its connection
}

func newHistoryRun(t *testing.T, o Options, totals *verdictTotals) *historyRun {
	o.Configure = func(cfg *cluster.Config) {
		cfg.Journal.Enabled = true
		cfg.Settings.InboxMaxMessages, cfg.Settings.InboxOverflow = queueLimit, "drop_oldest"
	}
	r := &historyRun{totals: totals, faulty: o.Seed%4 != 1, draw: rand.New(rand.NewPCG(o.Seed, 0x60)), messages: map[messageKey]*sentMessage{}}
	o.Partitions = 1 + r.draw.IntN(2)
	r.World, r.streams = NewWorld(t, o), drawStreams(r.draw)
	for _, m := range r.nodes {
		m.skew.Store(m.skew.Load() / 30) // at most 20 s: the history needs clocks within 30 s of each other
	}
	for _, s := range r.streams {
		for _, c := range s.consumers {
			c.client, r.consumers = r.newClient(c.name), append(r.consumers, c)
		}
	}
	return r
}

func (r *historyRun) locked(fn func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn()
}

func (r *historyRun) await(what string, lack func() error) {
	if err := r.until(readyLimit, lack); err != nil {
		r.Failf("%s: %v", what, err)
	}
}

// direct gives each consumer a conduct, and waits until all have adopted it.
func (r *historyRun) direct(next func(c *consumer) conduct) {
	var wg sync.WaitGroup
	for _, c := range r.consumers {
		wg.Go(func() { r.behave(c, next(c)) })
	}
	wg.Wait()
	r.await("connect the consumers", r.ping)
	time.Sleep(100 * time.Millisecond) // a disconnect is committed after the connection has closed
}

func (r *historyRun) play() {
	defer r.Close(false)
	if err := r.form(); err != nil {
		r.Failf("the cluster does not form: %v", err)
		return
	}
	r.direct(func(c *consumer) conduct {
		if c.rounds[0] == staysOffline {
			return acknowledges // it has to subscribe first
		}
		return c.rounds[0]
	})
	// A gap casts doubt on earlier messages, so two thirds of the runs with faults have them in one round only.
	r.round(0, r.faulty && r.opt.Seed%4 != 2)
	r.checkSettled("after the first round")
	if r.draw.IntN(2) == 0 {
		for _, m := range r.nodes {
			m.skew.Add(int64(time.Minute)) // to the journals this is a long wait, and it costs no CPU time
		}
	}
	r.round(1, r.faulty && r.opt.Seed%4 != 3)
	truths := r.checkSettled("after the second round")
	r.direct(func(*consumer) conduct { return staysOffline })
	r.checkWithoutNode(truths)
	r.totals.addMessages(len(truths))
}

// round publishes the messages of one round.
func (r *historyRun) round(round int, withFaults bool) {
	var wg sync.WaitGroup
	if withFaults && r.draw.IntN(2) == 0 {
		delay := time.Duration(r.draw.Int64N(int64(warnTime)))
		wg.Go(func() { time.Sleep(delay); r.during(r.moveLeader) }) // while sessions end and messages expire
	}
	r.direct(func(c *consumer) conduct { return c.rounds[round] })
	wg.Wait()
	for _, s := range r.streams {
		wg.Go(func() { r.publish(s, round) })
	}
	if withFaults {
		f := &faults{w: r.World, rng: r.draw, end: time.Now().Add(roundTime + time.Second)}
		restart := func() { m := f.one(); r.Stop(m); r.Start(m) }
		episodes := []func(){f.crashOne, f.crashLeader, f.crashAll, restart, r.moveLeader, f.isolate, f.oneWay, f.cutLink, f.reset, f.slowLinks}
		for f.wait(0, roundTime/2); time.Until(f.end) > time.Second; f.wait(0, time.Second) {
			awaitWave()
			f.wait(0, warnTime/2) // the fault hits messages that are on their way
			r.during(episodes[r.draw.IntN(len(episodes))])
		}
		r.Heal()
	}
	wg.Wait()
	if withFaults {
		r.await("recover from the faults", r.ready)
		time.Sleep(leaseLost + time.Second) // a lane resends an unanswered publish for this long
	}
}

// moveLeader transfers the leadership of a shard. Only a leader records what happens in a shard's queues.
func (r *historyRun) moveLeader() {
	m := r.nodes[r.draw.IntN(len(r.nodes))]
	r.fault("move a leader to " + m.id)
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = r.running(m).TransferLeader(ctx, uint32(1+r.draw.IntN(r.opt.Shards)), m.id) // the shard may have no leader
}

// checkSettled checks an answer of the history during which, and for some time before which, no client saw a change.
func (r *historyRun) checkSettled(when string) (truths map[messageKey]*truth) {
	r.await("query the history "+when, func() error {
		quietSince := time.Now()
		time.Sleep(summaryDelay)
		if err := errors.Join(r.ready(), r.ping()); err != nil {
			return err
		}
		answer := r.query(r.nodes[r.draw.IntN(len(r.nodes))])
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.changedAt.After(quietSince.Add(100 * time.Millisecond)) {
			return errors.New("the consumers still receive messages or reconnect")
		}
		truths = map[messageKey]*truth{}
		for key, m := range r.messages {
			truths[key] = r.truthOf(m)
		}
		r.compare(when, truths, answer)
		return nil
	})
	return truths
}

// checkWithoutNode checks the history while one node is down or cut off. All consumers have disconnected.
func (r *historyRun) checkWithoutNode(truths map[messageKey]*truth) {
	lost, asked := (&faults{w: r.World, rng: r.draw}).two()
	if r.draw.IntN(4) == 0 {
		r.fault("isolate "+lost.id, lost.id)
		r.cutPeers(lost)
	} else {
		r.Crash(false, 0, lost)
	}
	r.compare("without "+lost.id, truths, r.query(asked))
}

func (r *historyRun) compare(when string, truths map[messageKey]*truth, answer view.MessageHistory) {
	if err := r.totals.compare(fmt.Sprintf("seed %d, %s", r.opt.Seed, when), r.lastFault.Load() != 0, truths, answer); err != nil {
		r.Failf("%v", err)
	}
}

// query reads all pages of the message history from the service behind the admin API.
func (r *historyRun) query(m *machine) (all view.MessageHistory) {
	f := view.HistoryFilter{Since: r.hist.start.Add(-time.Hour), Until: time.Now().Add(time.Hour), Limit: 200}
	for _, f.Topic = range []string{"#", "$queue/#"} {
		for more := true; more; more = f.Cursor != "" {
			page, err := r.running(m).Timeline.MessageHistory(context.Background(), f)
			if err != nil {
				r.Failf("query the history on %s: %v", m.id, err)
			}
			all.Messages, f.Cursor = append(all.Messages, page.Messages...), page.NextCursor
			all.Missing, all.Gaps = append(all.Missing, page.Missing...), append(all.Gaps, page.Gaps...)
		}
	}
	return all
}
