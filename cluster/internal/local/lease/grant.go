package lease

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// Request asks the control leader to register a process or to renew its leases.
type Request struct {
	// Incarnation is 0 for a registration.
	Incarnation uint64
	// Term repeats that of the last Grant, and Seq counts the requests of the process. They tell the leader
	// whether Left and RoutingLeft are current.
	Term, Seq uint64
	// Left and RoutingLeft are what remains of the gateway's two leases.
	Left, RoutingLeft time.Duration
	// Routing asks for a routing lease too.
	Routing bool
}

// Grant is the control leader's answer to a Request. Both lengths count from the sending of the request.
type Grant struct {
	// Incarnation is the node's current one, 0 if the node is down.
	Incarnation uint64
	// Revision is that of the leader's users and ACL.
	Revision uint64
	// Term is the leader's Raft term.
	Term uint64
	// Length is that of the node lease. Routing is that of the routing lease, 0 if none was requested.
	Length, Routing time.Duration
	// Floors has, by shard, the log index that the route table must reach before the routing lease is valid.
	Floors map[uint32]uint64
	// Index is that of the leader's view. It is 0, and not sent, below feature level 26.
	Index uint64
}

// Append appends the encoding of a request to b.
func (r *Request) Append(b []byte) []byte {
	b = wire.Uint(wire.Uint(wire.Uint(b, r.Incarnation), r.Term), r.Seq)
	return wire.Bool(wire.Uint(wire.Uint(b, uint64(r.Left)), uint64(r.RoutingLeft)), r.Routing)
}

// ReadRequest is the inverse of Request.Append.
func ReadRequest(d *wire.Dec) Request {
	return Request{
		Incarnation: d.Uint(), Term: d.Uint(), Seq: d.Uint(),
		Left: time.Duration(d.Uint()), RoutingLeft: time.Duration(d.Uint()), Routing: d.Bool(),
	}
}

// Append appends the encoding of a grant to b.
func (g *Grant) Append(b []byte) []byte {
	b = wire.Uint(wire.Uint(wire.Uint(b, g.Incarnation), g.Revision), g.Term)
	b = wire.Uint(wire.Uint(wire.Uint(b, uint64(g.Length)), uint64(g.Routing)), uint64(len(g.Floors)))
	for shard, index := range g.Floors {
		b = wire.Uint(wire.Uint(b, uint64(shard)), index)
	}
	if g.Index != 0 {
		b = wire.Uint(b, g.Index)
	}
	return b
}

// DecodeGrant is the inverse of Grant.Append.
func DecodeGrant(b []byte) (Grant, error) {
	d := wire.Dec{B: b}
	g := Grant{
		Incarnation: d.Uint(), Revision: d.Uint(), Term: d.Uint(),
		Length: time.Duration(d.Uint()), Routing: time.Duration(d.Uint()),
	}
	for range d.Count() {
		if g.Floors == nil {
			g.Floors = map[uint32]uint64{}
		}
		shard := uint32(d.Uint())
		g.Floors[shard] = d.Uint()
	}
	if len(d.B) > 0 {
		g.Index = d.Uint()
	}
	return g, d.Err()
}

// Fence asks the control leader to keep gateways from routing until they have a shard's routes up to Index.
// The answer is a Fence with the gateways for which that now holds.
type Fence struct {
	Shard uint32
	Index uint64
	// Gateways has the incarnation of each node.
	Gateways map[string]uint64
}

// Append appends the encoding of a fence to b.
func (f *Fence) Append(b []byte) []byte {
	b = wire.Uint(wire.Uint(wire.Uint(b, uint64(f.Shard)), f.Index), uint64(len(f.Gateways)))
	for node, incarnation := range f.Gateways {
		b = wire.Uint(wire.Bytes(b, node), incarnation)
	}
	return b
}

// DecodeFence is the inverse of Fence.Append.
func DecodeFence(b []byte) (Fence, error) {
	d := wire.Dec{B: b}
	f := Fence{Shard: uint32(d.Uint()), Index: d.Uint(), Gateways: map[string]uint64{}}
	for range d.Count() {
		node := d.String()
		f.Gateways[node] = d.Uint()
	}
	return f, d.Err()
}
