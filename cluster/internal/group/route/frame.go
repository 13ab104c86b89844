package route

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	flagReset = 1 << iota
	flagLast
	flagGeneration // the generation follows the flags
)

// flagScope means that the frame ends with a Scope.
const flagScope = 1 << 7

// seqShift places Frame.Seq above the flags.
const seqShift = 8

const (
	changeDurable = 1 << iota
	changeGroups
	nodeAny
	nodeTransient
	changeKeys // each group ends with its order key
)

// fanOutShift places RouteChange.FanOut above the flags of a change.
const fanOutShift = 8

// recordOverhead covers the lengths and flags of a record, which recordSize leaves out.
const recordOverhead = 8

// AppendFrame appends the encoding of a frame to b.
func AppendFrame(b []byte, f *Frame) []byte {
	size := 0
	for i := range f.Changes {
		size += recordSize(&f.Changes[i]) + recordOverhead
	}
	b = slices.Grow(b, size)
	flags := f.Seq << seqShift
	if f.Reset {
		flags |= flagReset
	}
	if f.Last {
		flags |= flagLast
	}
	if f.Generation != 0 {
		flags |= flagGeneration
	}
	if f.Scope != nil {
		flags |= flagScope
	}
	b = wire.Uint(b, uint64(f.Shard))
	b = wire.Uint(b, f.Term)
	b = wire.Uint(b, f.Incarnation)
	b = wire.Uint(b, f.Index)
	b = wire.Uint(b, flags)
	if f.Generation != 0 {
		b = wire.Uint(b, uint64(f.Generation))
	}
	b = wire.Uint(b, uint64(len(f.Changes)))
	for i := range f.Changes {
		b = appendChange(b, &f.Changes[i])
	}
	if f.Scope != nil {
		b = appendScope(b, f.Scope)
	}
	return b
}

func appendChange(b []byte, c *router.RouteChange) []byte {
	flags := uint64(c.FanOut) << fanOutShift
	if c.Durable {
		flags |= changeDurable
	}
	if len(c.Groups) > 0 {
		flags |= changeGroups
	}
	keys := slices.ContainsFunc(c.Groups, func(g router.ShareGroup) bool { return g.Keyed })
	if keys {
		flags |= changeKeys
	}
	b = wire.Bytes(b, c.Tenant)
	b = wire.Bytes(b, c.Filter)
	b = wire.Uint(b, flags)
	b = wire.Uint(b, uint64(len(c.Nodes)))
	for _, n := range c.Nodes {
		flags = 0
		if n.Any {
			flags |= nodeAny
		}
		if n.Transient {
			flags |= nodeTransient
		}
		b = wire.Bytes(b, n.Node)
		b = wire.Uint(b, n.Incarnation)
		b = wire.Uint(b, flags)
	}
	if len(c.Groups) > 0 {
		b = wire.Uint(b, uint64(len(c.Groups)))
	}
	for _, g := range c.Groups {
		b = wire.Bytes(b, g.Name)
		b = wire.Uint(b, uint64(len(g.Nodes)))
		for _, n := range g.Nodes {
			b = wire.Bytes(b, n.Node)
			b = wire.Uint(b, n.Incarnation)
			b = wire.Uint(b, uint64(n.Members))
		}
		if keys {
			b = wire.Uint(wire.Bool(b, g.Keyed), g.KeyLevels)
		}
	}
	return b
}

// DecodeFrame is the inverse of AppendFrame.
func DecodeFrame(b []byte) (Frame, error) {
	d := wire.Dec{B: b}
	f := Frame{Shard: uint32(d.Uint()), Term: d.Uint(), Incarnation: d.Uint(), Index: d.Uint()}
	flags := d.Uint()
	f.Reset, f.Last, f.Seq = flags&flagReset != 0, flags&flagLast != 0, flags>>seqShift
	if flags&flagGeneration != 0 {
		f.Generation = uint32(d.Uint())
	}
	n := d.Count()
	f.Changes = make([]router.RouteChange, 0, min(n, partRecords))
	for range n {
		c := decodeChange(&d)
		if d.Bad {
			break
		}
		f.Changes = append(f.Changes, c)
	}
	if flags&flagScope != 0 {
		f.Scope = decodeScope(&d)
	}
	return f, d.Err()
}

func decodeChange(d *wire.Dec) router.RouteChange {
	c := router.RouteChange{Tenant: d.String(), Filter: d.String()}
	flags := d.Uint()
	c.Durable, c.FanOut = flags&changeDurable != 0, uint32(flags>>fanOutShift)
	for range d.Count() {
		r := router.NodeRoute{Node: d.String(), Incarnation: d.Uint()}
		flags := d.Uint()
		r.Any, r.Transient = flags&nodeAny != 0, flags&nodeTransient != 0
		c.Nodes = append(c.Nodes, r)
	}
	if flags&changeGroups == 0 {
		return c
	}
	for range d.Count() {
		g := router.ShareGroup{Name: d.String()}
		for range d.Count() {
			g.Nodes = append(g.Nodes, router.ShareNode{Node: d.String(), Incarnation: d.Uint(), Members: uint32(d.Uint())})
		}
		if flags&changeKeys != 0 {
			g.Keyed, g.KeyLevels = d.Bool(), d.Uint()
		}
		c.Groups = append(c.Groups, g)
	}
	return c
}
