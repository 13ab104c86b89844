package backlog

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

func deadQueue(tenant, key string, count, end uint64) queue {
	b := queueOf(key, 0, 0)
	b.Key.Tenant, b.Declared, b.DeadLetters, b.DeadLetterEnd = tenant, true, count, end
	return queue{Backlog: b}
}

func TestNewDeadLettersAreAnnouncedOnceAMinute(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	a, now := announcer{}, time.Now()
	second := deadQueue("", router.Partition{Index: 1, Count: 2}.Key(jobs), 10, 11)
	for _, step := range []struct {
		name  string
		after time.Duration
		dead  []queue
		want  uint64 // 0 for no event
	}{
		{"two partitions", 0, []queue{deadQueue("", jobs, 1, 2), second}, 11},
		{"more, too soon", time.Second, []queue{deadQueue("", jobs, 3, 4), second}, 0},
		{"the same, later", time.Minute, []queue{deadQueue("", jobs, 3, 4), second}, 13},
		{"fewer", time.Hour, []queue{deadQueue("", jobs, 2, 4)}, 0},
		{"retried and failed again", time.Second, []queue{deadQueue("", jobs, 2, 6)}, 2},
		{"purged", time.Second, nil, 0},
		{"too soon after a purge", time.Second, []queue{deadQueue("", jobs, 1, 7)}, 0},
		{"deleted", time.Minute, nil, 0},
	} {
		now = now.Add(step.after)
		a.announce(zap.New(core), step.dead, now)
		got := logs.TakeAll()
		if len(got) != int(min(step.want, 1)) || len(got) == 1 && got[0].ContextMap()["dead_letters"] != step.want {
			t.Errorf("%s: got %v, want %d dead letters", step.name, got, step.want)
		}
	}
	if len(a) > 0 {
		t.Errorf("a deleted queue is remembered: %v", a)
	}
}

func TestEveryQueueIsAnnouncedAtABoundedRate(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	a, now := announcer{}, time.Now()
	var dead []queue
	for i := range 200 { // the first tenant has 100 queues, and all others have one
		dead = append(dead, deadQueue(strconv.Itoa(max(i, 99)), jobs+strconv.Itoa(i), 1, 2))
	}
	for round := range 60 {
		a.announce(zap.New(core), dead, now.Add(time.Duration(round)*announceEvery))
		large := logs.FilterField(zap.String("tenant", "99")).Len()
		if all := len(logs.TakeAll()); all != maxEvents || large > maxTenantEvents {
			t.Fatalf("round %d has %d events, %d of them for one tenant", round, all, large)
		}
		for i := range dead {
			dead[i].DeadLetterEnd++
		}
	}
	if len(a) != len(dead) {
		t.Errorf("%d of %d queues were announced", len(a), len(dead))
	}
}

func TestDeadLetterSummaryIsBoundedAndCountsEachOnce(t *testing.T) {
	var queues []state.Backlog
	for i := range 500 {
		queues = append(queues, deadQueue("", jobs+strconv.Itoa(i), 1, 2).Backlog)
	}
	long := jobs + strings.Repeat("x", 60_000)
	for _, key := range []string{long, router.Partition{Index: 1, Count: 2}.Key(long)} {
		queues = append(queues, deadQueue("acme.1", key, 7, 8).Backlog)
	}
	withRig(t, queues, func(r *rig) {
		report := r.sampler.deadReport()
		deposed := DeadReport{Partitions: report.Partitions[:1]}
		d := SummarizeDead([]DeadReport{report, deposed, {}})
		if q := d.Queues[0]; len(report.Partitions) != maxReported || d.Total != 514 || !q.Shortened || len(q.Filter) > 2*maxName {
			r.t.Errorf("%d partitions make the summary %+v", len(report.Partitions), d)
		}
		want := `(14 in queue "g" of tenant acme, ` + strings.Repeat(`1 in queue "g", `, 4) + "496 more)"
		if got := DeadHint(d); !strings.Contains(got, want) {
			r.t.Errorf("got %s, want %s", got, want)
		}
		r.change(0, func(c *content) { c.term = 0 })
		if d := SummarizeDead([]DeadReport{r.sampler.deadReport()}); d != nil {
			r.t.Errorf("a follower reports %+v", d)
		}
	})
}

func TestAQueueThatLosesJobsHasSeriesAmongIdleQueues(t *testing.T) {
	var queues []state.Backlog
	for i := range maxShares {
		queues = append(queues, queueOf(jobs+strconv.Itoa(i), 0, 0))
	}
	q := queueOf(jobs, 0, 1)
	q.Declared, q.Rejected, q.SentQoS0, q.Retrying = true, 2, 3, 4
	withRig(t, append(queues, q), func(r *rig) {
		r.want("share_rejected_total", "default", 1, 2)
		r.want("share_sent_qos0_total", "default", 1, 3)
		r.want("share_retrying_messages", "default", 1, 4)
	})
}
