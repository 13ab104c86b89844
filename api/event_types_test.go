package api

import (
	"context"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

type typeRecorder struct {
	fakeHistory
	types chan []string
}

func (r typeRecorder) RecentEvents(_ context.Context, q view.EventQuery, _ string, _ int) (view.RecentEvents, error) {
	r.types <- q.Types
	return view.RecentEvents{}, nil
}

func TestEventTypesMayBeRepeated(t *testing.T) {
	history := typeRecorder{types: make(chan []string, 1)}
	url := serveWith(t, Options{Node: newFake(), NodeID: "n1", History: history})
	for query, want := range map[string][]string{
		"type=":                        nil,
		"type=node,alarm":              {"node", "alarm"},
		"type=node&type=alarm,session": {"node", "alarm", "session"},
	} {
		if _, raw := call(t, "GET", url+base+"/events/recent?"+query, ""); len(history.types) == 0 {
			t.Fatalf("%s: %s", query, raw)
		}
		if got := <-history.types; !slices.Equal(got, want) {
			t.Errorf("%s selects %q, want %q", query, got, want)
		}
	}
}
