package admin

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/rank"
)

// A client sends 100 messages per second, and has moved to n2 for the last quarter of the window.
func TestReconnectingDoesNotInflateARate(t *testing.T) {
	part := func(node, state string, rate float64, coverage map[string]float64) *topPart {
		c := view.ClientInfo{ClientID: "c", Node: node, State: state, MessagesInRate: rate, BytesInRate: 10 * rate}
		return &topPart{Noisy: &rank.Part[view.ClientInfo]{Items: []view.ClientInfo{c}}, Coverage: coverage}
	}
	closed := part("n1", view.ClientDisconnected, 75, nil)
	open := part("n2", view.ClientOK, 100, map[string]float64{"c": 0.25})
	for _, parts := range [][]*topPart{{closed, open}, {open, closed}, {open}} {
		clients := noisyClients{}
		for _, p := range parts {
			clients.addPart(p)
		}
		if c := clients["c"]; c.MessagesInRate != 100 || c.BytesInRate != 1000 || c.Node != "n2" {
			t.Errorf("%+v", c)
		}
	}
}
