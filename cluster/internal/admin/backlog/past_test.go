package backlog

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

const work = "$share/work/jobs/#"

func measured(tenant, key string, messages uint64) []queue {
	return []queue{{Backlog: state.Backlog{Key: command.SessionKey{Tenant: tenant, ClientID: key}, Share: true, Messages: messages}}}
}

func TestChartHasOnlyStepsWithAllPartitions(t *testing.T) {
	var n1, n2 past
	start := time.Unix(1_800_000_000, 0)
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	first, second := work, router.Partition{Index: 1, Count: 2}.Key(work)
	n1.add(measured("", first, 9), at(1))
	n1.add(measured("", first, 1), at(6)) // the last measurement of a step counts
	n2.add(measured("", second, 2), at(2))
	n2.add(measured("acme.1", second, 100), at(3))
	n1.add(measured("", first, 5), at(11)) // the second partition has no leader
	n2.add(measured("", second, 7), at(21))
	n1.add(slices.Concat(measured("", first, 0), measured("", second, 0)), at(25))  // it has a new one
	n2.add(measured("", router.Partition{Index: 2, Count: 3}.Key(work), 4), at(12)) // a deleted queue
	q := pastQuestion{shareID: shareID{Filter: work}}
	h := sumPartitions(append(n1.read(q), n2.read(q)...), 2, at(45), view.HistoryQuery{Span: time.Minute, Step: fineStep})
	var got []string
	for _, p := range h.Points {
		got = append(got, fmt.Sprint(p.At.Sub(start), "=", p.Messages))
	}
	if want := []string{"0s=3", "20s=0"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestChartOfAGroupWaitsForItsUnreadMessages(t *testing.T) {
	group := measured("", work, 3)[0].Backlog
	group.Declared, group.Group = true, true
	withRig(t, []state.Backlog{group}, func(r *rig) {
		if got := r.sampler.past.read(pastQuestion{shareID: shareID{Filter: work}}); len(got) != 0 {
			t.Errorf("a group without a measured stream has the points %v", got)
		}
		r.change(2*minPause, func(c *content) { c.queues = []state.Backlog{measured("", work, 3)[0].Backlog} })
		if got := r.sampler.past.read(pastQuestion{shareID: shareID{Filter: work}}); len(got) != 1 || got[0].Points[0][1] != 3 {
			t.Errorf("a queue has the points %v", got)
		}
	})
}

func TestPastIsBounded(t *testing.T) {
	var p past
	now := time.Unix(1_800_000_000, 0)
	for end := now.Add(2 * coarseSpan); now.Before(end); now = now.Add(minPause) {
		p.add(measured("", work, 1), now)
	}
	s := p.series[seriesID{shareID: shareID{Filter: work}}]
	if len(s.fine) > int(fineSpan/fineStep)+1 || len(s.coarse) > int(coarseSpan/coarseStep)+1 || len(s.coarse) < int(coarseSpan/coarseStep) {
		t.Errorf("a series has %d fine and %d coarse points", len(s.fine), len(s.coarse))
	}
	for i := range maxSeries {
		p.add(measured("", fmt.Sprint(work, i), 1), now)
	}
	if old := p.read(pastQuestion{shareID: shareID{Filter: work}}); len(p.series) != maxSeries || len(old) != 0 {
		t.Errorf("there are %d series, and %d of the queue that was measured first", len(p.series), len(old))
	}
}
