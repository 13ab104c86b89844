package state_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

func retainOnly(topic, payload string) []byte {
	return command.AppendPublish(nil, &command.Publish{Message: msg(topic, payload, 1, retain), Flags: command.ToRetained})
}

func TestRefuseNewSparesExistingAndCleanSessions(t *testing.T) {
	r := newRig(t, state.Options{})
	full := func(c *command.Connect) { c.RefuseNew = true }
	clean := func(c *command.Connect) { c.CleanStart, c.ExpiryS = true, 0 }
	subscribe := func(ref command.SessionRef, want ...byte) {
		t.Helper()
		cmd := command.Subscribe{Ref: ref, Subs: filters(1, "old", "new"), RefuseNew: true}
		if got := r.one(command.OK, command.AppendSubscribe(nil, &cmd)).Codes; !slices.Equal(got, want) {
			t.Errorf("%s: codes %x, want %x", ref.ClientID, got, want)
		}
	}
	r.one(command.OK, sub(r.connect("known"), filters(0, "old")...))
	before := r.s.Footprint()
	r.one(command.Full, conn("unknown", full))
	subscribe(r.connect("known", full), 1, 0x97)
	visitor := r.connect("visitor", full, clean)
	r.one(command.Full, conn("visitor", full))
	subscribe(visitor, 1, 1) // the refused CONNECT has not taken it over
	if got := r.s.Footprint(); got != before {
		t.Errorf("the footprint went from %d to %d", before, got)
	}
	subscribe(r.connect("sensor", full, clean, func(c *command.Connect) { c.SN = true }), 1, 1)
	r.connect("known", full, func(c *command.Connect) { c.CleanStart = true })
}

func TestFootprintFollowsTheState(t *testing.T) {
	const clients = 5000 // more than a page
	r := newRig(t, state.Options{})
	for i := range clients {
		id := fmt.Sprintf("%04d", i)
		r.do(sub(r.connect(id), filters(1, "a/"+id)...), retainOnly("s/"+id, "1"), retainOnly("s/"+id, "22"))
		r.connect(id, func(c *command.Connect) { c.Username, c.ExpiryS = "app", uint32(i%2)*60 })
	}
	want := r.s.Footprint()
	r.writeBack()
	r.restart()
	owners := map[state.FootprintOwner]int64{}
	r.s.EachFootprint(func(o state.FootprintOwner, bytes int64) { owners[o] += bytes })
	sum := owners[state.FootprintOwner{Name: "app"}] + owners[state.FootprintOwner{Retained: true, Name: "s"}]
	if got := r.s.Footprint(); got != want || sum != want || len(owners) != 2 {
		t.Errorf("%d before a restart and %d after it, owned by %v", want, got, owners)
	}
	for i := range clients {
		id := fmt.Sprintf("%04d", i)
		r.do(command.AppendEndSession(nil, &command.EndSession{Key: key(id)}), retainOnly("s/"+id, ""))
	}
	if got := r.s.Footprint(); got != 0 {
		t.Errorf("an empty shard has a footprint of %d", got)
	}
}

// TestFootprintMatchesHeap fails if a change of the data structures outdates the constants of the estimate.
func TestFootprintMatchesHeap(t *testing.T) {
	const items = 5000
	long := strings.Repeat("x", 500)
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for name, c := range map[string]struct {
		subs          int
		filter, topic string
	}{
		"sessions":       {},
		"own filters":    {subs: 10, filter: "apps/ID/inbox/"},
		"wildcards":      {subs: 10, filter: "apps/ID/+/"},
		"common filters": {subs: 10, filter: "news/"},
		"long filters":   {subs: 1, filter: "apps/ID/" + long},
		"retained":       {topic: "fleet/ID/status"},
		"deep retained":  {topic: "a/b/ID/c/d/e/f/g/h/i/j/k"},
		"long retained":  {topic: "fleet/ID/" + long},
	} {
		r, table := newRig(t, state.Options{}), router.NewTable()
		for i := range items {
			id := fmt.Sprint("dev", i)
			if c.topic != "" {
				r.do(retainOnly(strings.Replace(c.topic, "ID", id, 1), "x"))
				continue
			}
			ref := r.connect(id)
			for k := range c.subs {
				filter := fmt.Sprint(strings.Replace(c.filter, "ID", id, 1), k)
				r.one(command.OK, sub(ref, filters(1, filter)...))
				table.Apply(1, r.index, []router.RouteChange{{Filter: filter, Durable: true}})
			}
			r.one(command.OK, disc(ref, command.DisconnectNormal, 0))
		}
		r.writeBack()
		r.restart()            // empties the caches
		for depth := range 9 { // the searches index deep topics
			q := state.RetainedQuery{Filter: "a/b/+/" + strings.Repeat("+/", depth) + "none/#", Limit: 1}
			if _, err := r.s.Retained(q); err != nil {
				t.Fatal(err)
			}
		}
		with := heap()
		estimate := r.s.Footprint() + table.Footprint()
		r.s, table = nil, router.NewTable()
		measured := with - heap()
		runtime.KeepAlive(r)
		runtime.KeepAlive(table)
		t.Logf("%s: estimated %d bytes each, measured %d", name, estimate/items, measured/items)
		if ratio := float64(estimate) / float64(measured); ratio < 0.8 || ratio > 1.3 {
			t.Errorf("%s: the estimate is %.2f times the heap", name, ratio)
		}
	}
}
