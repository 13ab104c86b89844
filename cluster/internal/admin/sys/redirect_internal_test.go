package sys

import (
	"maps"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestRefuges: a client is sent to a port like its own, of a node that is up and ready, and not all to one.
func TestRefuges(t *testing.T) {
	v := &state.ControlView{Nodes: map[string]*state.NodeInfo{
		"n1": {Up: true, State: command.NodeDraining}, "n2": {Up: true, State: command.NodeReady}, "n3": {Up: true, State: command.NodeReady},
		"n4": {State: command.NodeReady}, "n5": {Up: true, State: command.NodeDrained},
	}}
	samples := map[string]*sample{"n9": {Advertised: []view.Listener{{Node: "n9", Name: "lan", Advertise: "removed:1"}}}}
	for id := range v.Nodes {
		samples[id] = &sample{Advertised: []view.Listener{
			{Node: id, Name: "lan", Advertise: id + ":1"},
			{Node: id, Name: "safe", TLS: true, WebSocket: "/mqtt", Advertise: id + ":2"},
		}}
	}
	samples["n3"].Advertised = append(samples["n3"].Advertised, view.Listener{Node: "n3", Name: "wan", WebSocket: "/mqtt", Advertise: "n3:3"})
	samples["n2"].AdvertisedQUIC = []view.Listener{{Node: "n2", Name: "q", Protocol: "quic", TLS: true, Advertise: "n2:4"}}
	var r redirects
	if got := r.pick(v, "lan", "tcp"); got != "" {
		t.Errorf("nobody has said anything, and clients are sent to %q", got)
	}
	r.learn("n1", samples)
	for _, c := range []struct {
		listener, transport string
		want                []string
	}{
		{"lan", "tcp", []string{"n2:1", "n3:1"}},
		{"mqtt", "tcp", []string{"n2:1", "n3:1", "n3:3"}},
		{"wan", "tcp", []string{"n3:3"}},
		{"mqtt", "ws", []string{"n3:3"}},
		{"mqtts", "tls", []string{"n2:2", "n3:2"}},
		{"safe", "quic", []string{"n2:4"}},
		{"lan", "sn", []string{""}},
		{"safe", "dtls", []string{""}},
		{"lan", "kafka", []string{""}},
		{"safe", "kafka-tls", []string{""}},
		{"safe", "wss", []string{"n2:2", "n3:2"}},
	} {
		seen := map[string]bool{}
		for range 1000 {
			seen[r.pick(v, c.listener, c.transport)] = true
		}
		if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, c.want) {
			t.Errorf("%s by %s: %v, want %v", c.transport, c.listener, got, c.want)
		}
	}
	v.Nodes["n2"].Up, v.Nodes["n3"].Up = false, false
	if got := r.pick(v, "lan", "tcp"); got != "" {
		t.Errorf("no node is up, and clients are sent to %q", got)
	}
}
