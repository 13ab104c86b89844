package state

import (
	"slices"
	"strconv"
	"testing"
)

func TestRouteIndexGrowsAndShrinks(t *testing.T) {
	x := newRouteIndex()
	routes := make([]*route, 768) // the highest load of a table
	for i := range routes {
		routes[i] = &route{filter: strconv.Itoa(i)}
		x.add(routes[i])
	}
	for i, gone := range routes {
		x.remove(gone)
		x.remove(gone)
		rest := routes[i+1:]
		if x.get(gone.filter) != nil || x.n != len(rest) || len(slices.Collect(x.all)) != x.n {
			t.Fatalf("removing %s leaves %d routes, want the other %d", gone.filter, x.n, len(rest))
		}
		for _, r := range rest {
			if x.get(r.filter) != r || x.ofTopic([]byte(r.filter)) != r {
				t.Fatalf("removing %s hides %s", gone.filter, r.filter)
			}
		}
	}
	if len(x.slots) != minRouteSlots {
		t.Errorf("the empty index has %d slots", len(x.slots))
	}
}
