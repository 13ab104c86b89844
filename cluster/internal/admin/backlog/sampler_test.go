package backlog

import (
	"io"
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// content is what a rig's shard holds. All its queues have the same head.
type content struct {
	queues     []state.Backlog
	head       state.QueueHead
	err        error
	readTakes  time.Duration
	term       uint64 // 0 while the node does not lead
	generation uint32
}

// rig runs a sampler on one fake shard.
type rig struct {
	t   *testing.T
	reg *prometheus.Registry
	now atomic.Pointer[content]

	sampler *sampler
}

func (r *rig) Backlogs() iter.Seq[state.Backlog] { return slices.Values(r.now.Load().queues) }

func (r *rig) QueueHead(_, _ uint64) (state.QueueHead, error) {
	c := r.now.Load()
	time.Sleep(c.readTakes)
	return c.head, c.err
}

// withRig calls test shortly after the first sample, in which the oldest messages are 60 s old.
func withRig(t *testing.T, queues []state.Backlog, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, reg: prometheus.NewPedanticRegistry()}
		for i := range queues {
			queues[i].Number = uint64(i)
		}
		published := time.Now().Add(checkEvery - time.Minute).UnixMilli()
		r.now.Store(&content{queues: queues, term: 1, head: state.QueueHead{First: 1, Next: 5, PublishedAt: published}})
		s := newSampler(func() []source {
			if c := r.now.Load(); c.term > 0 {
				return []source{{r, c.term, c.generation}}
			}
			return nil
		}, func() int64 { return time.Now().UnixMilli() }, zap.NewNop())
		r.sampler = s
		r.reg.MustRegister(newCollector(s))
		done := make(chan struct{})
		go func() { defer close(done); s.run(t.Context()) }()
		t.Cleanup(func() { <-done })
		time.Sleep(checkEvery + checkEvery/2)
		test(r)
	})
}

func (r *rig) change(wait time.Duration, edit func(*content)) {
	c := *r.now.Load()
	edit(&c)
	r.now.Store(&c)
	time.Sleep(wait)
}

// want checks the number and the sum of a metric's series that have the given label value, or no labels.
func (r *rig) want(name, label string, series int, sum float64) {
	r.t.Helper()
	families, err := r.reg.Gather()
	if err != nil {
		r.t.Fatal(err)
	}
	n, got := 0, 0.0
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "flotilla_"+name && len(m.GetLabel()) == 0 {
				n, got = n+1, got+m.GetGauge().GetValue()
			}
			for _, l := range m.GetLabel() {
				if len(l.GetValue()) > maxName+17 {
					r.t.Fatalf("a label has %d bytes", len(l.GetValue()))
				}
				if f.GetName() == "flotilla_"+name && l.GetValue() == label {
					n, got = n+1, got+m.GetGauge().GetValue()+m.GetCounter().GetValue()
				}
			}
		}
	}
	if n != series || got != sum {
		r.t.Errorf("%s{%s} has %d series with the sum %v, want %d with %v", name, label, n, got, series, sum)
	}
}

const jobs = "$share/g/jobs"

func queueOf(name string, messages, consumers int) state.Backlog {
	return state.Backlog{
		Key: command.SessionKey{ClientID: name}, Share: strings.HasPrefix(name, jobs), Messages: uint64(messages), Consumers: consumers,
	}
}

func TestOnlyTheLargestQueuesAreNamedAndTheRestIsCounted(t *testing.T) {
	queues := []state.Backlog{queueOf("reader", 1, 1)}
	for i := range 3000 {
		size := i*7%3000 + 1 // each of 1 to 3,000, out of order
		queues = append(queues, queueOf(strconv.Itoa(i), size, 0), queueOf(jobs+strconv.Itoa(i), size, 0))
	}
	withRig(t, queues, func(r *rig) {
		r.want("share_backlog_messages", "default", 1000, (2001+3000)*1000/2)
		r.want("backlog_omitted_queues", "share", 1, 2000)
		r.want("backlog_omitted_messages", "share", 1, 2001*2000/2)
		r.want("session_backlog_messages", "offline", 20, (2981+3000)*20/2)
		r.want("session_backlog_messages", "connected", 1, 1)
		r.want("backlog_omitted_messages", "session", 1, 2981*2980/2)
		r.change(0, func(c *content) { c.term = 0 })
		r.want("backlog_omitted_messages", "session", 1, 0)
	})
}

func TestDeadLettersAreNamedOrCounted(t *testing.T) {
	queues := []state.Backlog{queueOf(jobs, 5000, 1)} // not declared
	for i := range uint64(maxShares + 3) {
		q := queueOf(jobs+strconv.FormatUint(i, 10), 0, 0)
		q.Declared, q.DeadLetters = true, i
		queues = append(queues, q)
	}
	withRig(t, queues, func(r *rig) {
		r.want("share_dead_letters", "default", 999, (4+1002)*999/2)
		r.want("backlog_omitted_dead_letters", "", 1, 1+2+3)
		r.change(0, func(c *content) { c.term = 0 })
		r.want("backlog_omitted_dead_letters", "", 1, 0)
		r.change(checkEvery, func(c *content) { c.term, c.queues = 2, c.queues[:2] })
		r.want("share_dead_letters", "default", 1, 0)
	})
}

func TestSeriesEndWithALeadershipASplitOrADeletion(t *testing.T) {
	second := router.Partition{Index: 1, Count: 2}.Key(jobs)
	withRig(t, []state.Backlog{queueOf(jobs, 3, 1), queueOf(second, 4, 1)}, func(r *rig) {
		r.want("share_backlog_messages", jobs, 2, 7)
		r.change(0, func(c *content) { c.term = 0 })
		r.want("share_backlog_messages", jobs, 0, 0)
		r.change(checkEvery, func(c *content) { c.term = 3 })
		r.want("share_backlog_messages", jobs, 2, 7)
		r.change(0, func(c *content) { c.generation, c.queues = 1, c.queues[:1] })
		r.want("share_backlog_messages", jobs, 0, 0)
		time.Sleep(checkEvery)
		r.want("share_backlog_messages", jobs, 1, 3)
		r.change(minPause, func(c *content) { c.queues = nil })
		r.want("share_backlog_messages", jobs, 0, 0)
	})
}

func TestAgeGrowsWithoutAUsablePublishTime(t *testing.T) {
	for _, published := range []int64{0, 1 << 50} {
		withRig(t, []state.Backlog{queueOf(jobs, 3, 1), queueOf("c", 3, 1)}, func(r *rig) {
			r.want("share_oldest_message_age_seconds", jobs, 1, 60)
			r.change(minPause, func(c *content) { c.head = state.QueueHead{First: 5, Next: 8, PublishedAt: published} })
			r.want("share_oldest_message_age_seconds", jobs, 1, 0)
			r.want("session_oldest_message_age_seconds", "c", 0, 0)
			r.change(2*minPause, func(c *content) { c.head.First++ })
			r.want("session_oldest_message_age_seconds", "c", 1, 10)
		})
	}
}

func TestOddClientIDsDoNotFailTheScrape(t *testing.T) {
	long := strings.Repeat("€", 20_000)
	var queues []state.Backlog
	for _, id := range []string{"\xff", "\xfe", "?", "a\n\"\\\x00", long + "a", long + "b", LabelValue("\xff")} {
		queues = append(queues, queueOf(id, 1, 0))
	}
	withRig(t, queues, func(r *rig) {
		r.want("session_backlog_messages", "offline", 6, 6)
		r.want("backlog_omitted_queues", "session", 1, 1)
	})
}

func TestAFailingStoreDelaysNoScrapeAndInventsNoAge(t *testing.T) {
	withRig(t, []state.Backlog{queueOf(jobs, 3, 1)}, func(r *rig) {
		r.change(2*minPause, func(c *content) { c.readTakes, c.err = time.Minute, io.ErrUnexpectedEOF })
		r.want("share_oldest_message_age_seconds", jobs, 1, 60)
		time.Sleep(time.Minute)
		r.want("share_oldest_message_age_seconds", jobs, 0, 0)
		r.want("backlog_omitted_messages", "share", 1, 3)
	})
}
