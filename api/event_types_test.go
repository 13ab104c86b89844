package api

import (
	"context"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

type typeRecorder struct {
	*apitest.Node
	types chan []string
}

func (r typeRecorder) PastEvents(_ context.Context, q view.HistoryFilter) (view.RecentEvents, error) {
	r.types <- q.Types
	return view.RecentEvents{}, nil
}

func TestEventTypesMayBeRepeated(t *testing.T) {
	n := typeRecorder{apitest.New(), make(chan []string, 1)}
	url := serveWith(t, Options{Node: n, NodeID: "n1"})
	for query, want := range map[string][]string{
		"type=":                        nil,
		"type=node,alarm":              {"node", "alarm"},
		"type=node&type=alarm,session": {"node", "alarm", "session"},
	} {
		if _, raw := call(t, "GET", url+base+"/events/recent?"+query, ""); len(n.types) == 0 {
			t.Fatalf("%s: %s", query, raw)
		}
		if got := <-n.types; !slices.Equal(got, want) {
			t.Errorf("%s selects %q, want %q", query, got, want)
		}
	}
}
