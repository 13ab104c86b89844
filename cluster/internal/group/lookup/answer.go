package lookup

import (
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Result is a holder's match of one topic. It leaves out shared subscriptions, which every node knows.
type Result struct {
	// Map is the version of the slot map to which the shard numbers refer.
	Map     uint32
	Durable []uint32
	Nodes   []router.NodeRoute
}

// With returns the complete match, given the asking node's own match. It returns nil if that has another slot map.
func (r *Result) With(own *router.Match, slotMap uint32) *router.Match {
	if slotMap != r.Map {
		return nil
	}
	m := *own
	m.Durable, m.Nodes = r.Durable, r.Nodes
	return &m
}

// MatchFn matches a topic against the local route table. It also returns the version of the slot map, and
// whether the table has all routes of the topic.
type MatchFn func(tenant string, topic []byte) (m *router.Match, version uint32, complete bool)

// A request is a sequence of tenants and topics. The response has one entry for each: the version of the slot
// map, the shards and the nodes, or a single 0 if the holder does not cover the topic.

const (
	nodeAny = 1 << iota
	nodeTransient
)

func appendTopic(b []byte, tenant, topic string) []byte {
	return wire.Bytes(wire.Bytes(b, tenant), topic)
}

// Answer returns the response to a request. The caller must have checked its routing lease after it received
// the request (I5).
func Answer(d *wire.Dec, match MatchFn, m *Metrics) ([]byte, error) {
	var resp []byte
	var tenant string
	served, refused := 0, 0
	for len(d.B) > 0 {
		if name := d.Bytes(); string(name) != tenant {
			tenant = string(name)
		}
		topic := d.Bytes()
		if d.Bad {
			break
		}
		found, version, complete := match(tenant, topic)
		if !complete && !local.Planted("holder-answers-uncovered") {
			resp = wire.Uint(resp, 0)
			refused++
			continue
		}
		resp = appendResult(resp, version, found)
		served++
	}
	m.served.Add(float64(served))
	m.refused.Add(float64(refused))
	return resp, d.Err()
}

func appendResult(b []byte, version uint32, m *router.Match) []byte {
	b = wire.Uint(wire.Uint(b, uint64(version)), uint64(len(m.Durable)))
	for _, shard := range m.Durable {
		b = wire.Uint(b, uint64(shard))
	}
	b = wire.Uint(b, uint64(len(m.Nodes)))
	for _, n := range m.Nodes {
		flags := uint64(0)
		if n.Any {
			flags |= nodeAny
		}
		if n.Transient {
			flags |= nodeTransient
		}
		b = wire.Uint(wire.Uint(wire.Bytes(b, n.Node), n.Incarnation), flags)
	}
	return b
}

// decodeResults reads the response to a request for n topics. Map is 0 in a result that the holder refused.
func decodeResults(resp []byte, n int) ([]Result, error) {
	d := wire.Dec{B: resp}
	results := make([]Result, n)
	var name string // consecutive routes often lead to the same node
	for i := range results {
		r := &results[i]
		if r.Map = uint32(d.Uint()); r.Map == 0 {
			continue
		}
		for range d.Count() {
			r.Durable = append(r.Durable, uint32(d.Uint()))
		}
		for range d.Count() {
			if b := d.Bytes(); string(b) != name {
				name = string(b)
			}
			incarnation, flags := d.Uint(), d.Uint()
			r.Nodes = append(r.Nodes, router.NodeRoute{
				Node: name, Incarnation: incarnation, Any: flags&nodeAny != 0, Transient: flags&nodeTransient != 0,
			})
		}
	}
	return results, d.Err()
}
