package sys

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// A node that sends clients away names another node's address, if one is advertised. The addresses travel
// with the samples for $SYS, so a drain does not have to ask for them.

// redirects are the client ports of other nodes that advertise an address, as these nodes said last.
type redirects struct {
	ports atomic.Pointer[[]view.Listener]
}

// learn takes the samples of a round.
func (r *redirects) learn(self string, samples map[string]*sample) {
	var ports []view.Listener
	for _, id := range slices.Sorted(maps.Keys(samples)) {
		if id != self {
			ports = slices.Concat(ports, samples[id].Advertised, samples[id].AdvertisedQUIC)
		}
	}
	r.ports.Store(&ports)
}

// Redirect implements session.Config.Redirect.
func (s *Topics) Redirect(m session.Meta) string {
	return s.redirects.pick(s.groups.View(), m.Listener, m.Transport)
}

// pick returns the address of a port of the kind by which a client came, or "". It prefers ports of the same
// name, because others may be for another network. The choice is random. With round robin, clients that retry
// here at once would take every second turn, and all other clients would go to one node.
func (r *redirects) pick(v *state.ControlView, listener, transport string) string {
	ports := r.ports.Load()
	if ports == nil || transport == "sn" || transport == "dtls" || strings.HasPrefix(transport, session.TransportKafka) {
		return "" // MQTT-SN and Kafka have no redirect
	}
	quic := transport == "quic"
	secure, web := quic || transport == "tls" || transport == "wss", transport == "ws" || transport == "wss"
	var same, alike []string
	for i := range *ports {
		p := &(*ports)[i]
		rec := v.Nodes[p.Node]
		if rec == nil || !rec.Up || rec.State != command.NodeReady || p.TLS != secure || web && p.WebSocket == "" {
			continue
		}
		if quic != (p.Protocol == "quic") {
			continue
		}
		alike = append(alike, p.Advertise)
		if p.Name == listener {
			same = append(same, p.Advertise)
		}
	}
	if len(same) > 0 {
		alike = same
	}
	if len(alike) == 0 {
		return ""
	}
	return alike[rand.IntN(len(alike))]
}
