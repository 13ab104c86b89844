package access

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// rosterLoads return the command that stores one item of a kind.
var rosterLoads = map[string]func(id string, i int) []byte{
	"users": func(id string, _ int) []byte {
		return putUsers(command.User{Name: id, Hash: strings.Repeat("h", 90), Groups: []string{"fleet"}})[0]
	},
	"rules": func(id string, _ int) []byte {
		rules := make([]command.Rule, 5)
		for k := range rules {
			rules[k] = command.Rule{Allow: true, Publish: true, Users: []string{fmt.Sprint(id, k)}, Topics: []string{fmt.Sprint("fleet/", id, "/", k, "/#")}}
		}
		return command.AppendEditRules(nil, &command.EditRules{Tenant: id, Force: true, Rules: rules})
	},
	"rules with many topics": func(id string, _ int) []byte {
		rule := command.Rule{Allow: true, Publish: true}
		for k := range 20 {
			rule.Topics = append(rule.Topics, fmt.Sprint("fleet/", id, "/", k, "/#"))
		}
		return command.AppendEditRules(nil, &command.EditRules{Tenant: id, Force: true, Rules: []command.Rule{rule}})
	},
	"empty lists": func(id string, _ int) []byte {
		return command.AppendEditRules(nil, &command.EditRules{Tenant: id, Force: true})
	},
	"bans": func(id string, _ int) []byte {
		return command.AppendEditBans(nil, &command.EditBans{Put: []command.Ban{{Subject: command.BanClient + id, Reason: "stolen"}}})
	},
	"predefined topics": func(id string, i int) []byte {
		return command.AppendEditTopics(nil, &command.EditTopics{Topics: []command.PredefinedTopic{{ID: uint16(i + 1), Topic: "fleet/" + id}}})
	},
	"reservations": func(id string, _ int) []byte {
		return command.AppendReserve(nil, &command.Reserve{Put: []command.Reservation{{Filter: "$share/g/" + id}}})
	},
	"tenants": func(id string, _ int) []byte {
		return command.AppendPutTenant(nil, &command.PutTenant{Force: true, Tenant: command.Tenant{ID: id + ".0000abcd", State: command.TenantActive}})
	},
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// measureRoster stores n items, and returns the heap of the machine and its policy, and what is counted of it.
func measureRoster(t *testing.T, store *statetest.MemStore, load func(string, int) []byte, n int) (heap, counted int64) {
	c := state.NewControl()
	err := c.Load(store)
	for i := 0; i < n && err == nil; i++ {
		batch := command.AppendBatch(nil, &command.BatchHeader{}, load(fmt.Sprint("dev", i), i))
		_, err = c.Apply(uint64(i+1), command.BuildEntry(nil, &command.Header{}, batch))
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := c.WriteBack(); err != nil {
		t.Fatal(err)
	}
	counted = c.View().Footprint
	policy := acl.NewPolicy(nil).With(c.View().Roster)
	heap = liveHeap()
	runtime.KeepAlive(policy)
	runtime.KeepAlive(c)
	heap -= liveHeap()
	c = state.NewControl()
	if err := c.Load(store); err != nil || c.View().Footprint != counted {
		t.Fatalf("%d bytes are counted before a restart, and %d after it: %v", counted, c.View().Footprint, err)
	}
	return heap, counted
}

// TestEveryRosterRecordIsCounted stores N and 10 N items of each kind, and compares the growth of the heap with the counted one.
func TestEveryRosterRecordIsCounted(t *testing.T) {
	const n = 300
	stored := map[rune]int{}
	for name, load := range rosterLoads {
		store := statetest.NewMemStore()
		heap, counted := measureRoster(t, statetest.NewMemStore(), load, n)
		heapAfter, countedAfter := measureRoster(t, store, load, 10*n)
		heap, counted = (heapAfter-heap)/(9*n), (countedAfter-counted)/(9*n)
		t.Logf("%s: each takes %d bytes, and counts as %d", name, heap, counted)
		if counted < heap*7/10 || counted > heap*14/10 {
			t.Errorf("%s: each takes %d bytes, but counts as %d", name, heap, counted)
		}
		for _, kind := range roster.Kinds {
			stored[kind] += store.Count(string(kind))
		}
	}
	for kind, records := range stored {
		if records == 0 {
			t.Errorf("no load stores a record of the kind %c: add one, and give the kind a footprint", kind)
		}
	}
}
