package msgtime

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// minStepMS is the least change of a wall clock that counts as a step.
const minStepMS = 1000

// Record relates the clocks of a shard's nodes to its message time.
type Record []Anchor

// Anchor is a sample of one node's clocks.
type Anchor struct {
	Node string
	sample
	at int64 // the message time was at least this when the sample was taken
}

// Encode returns the value for command.Header.NodeClocks: a count, and for each anchor the node, its process, uptime
// and wall clock, and the message time.
func (rec Record) Encode() string {
	b := wire.Uint(nil, uint64(len(rec)))
	for _, a := range rec {
		b = wire.Uint(a.append(wire.Bytes(b, a.Node)), uint64(a.at))
	}
	return string(b)
}

// Decode reverses Encode, and ignores any bytes that follow. It returns nil for an empty or malformed value.
func Decode(s string) Record {
	d := wire.Dec{B: []byte(s)}
	rec := make(Record, d.Count())
	for i := range rec {
		rec[i] = Anchor{Node: d.String(), sample: decodeSample(&d), at: int64(d.Uint())}
	}
	if d.Bad {
		return nil
	}
	return rec
}

// Covers reports whether newer has no other process than rec, and no wall clock that was stepped since.
func (rec Record) Covers(newer Record) bool {
	for _, n := range newer {
		a, ok := rec.find(n.Node)
		if step := n.wall - a.wall - (n.uptime - a.uptime); !ok || a.process != n.process || max(step, -step) >= minStepMS {
			return false
		}
	}
	return true
}

func (rec Record) find(node string) (Anchor, bool) {
	if i := slices.IndexFunc(rec, func(a Anchor) bool { return a.Node == node }); i >= 0 {
		return rec[i], true
	}
	return Anchor{}, false
}

// Record returns the latest readings of nodes, for a shard whose message time is Uptime plus offset.
func (c *Clocks) Record(nodes []string, offset int64) Record {
	var rec Record
	for _, node := range nodes {
		if r, ok := c.latest(node); ok {
			rec = append(rec, Anchor{Node: node, sample: r.sample, at: r.from + offset})
		}
	}
	return rec
}

// ByUptime returns the offset from Uptime to the message time, according to the monotonic clock of a process that
// has run since the record. It reports false if it knows none.
func (c *Clocks) ByUptime(rec Record) (offset int64, ok bool) {
	if a, found := rec.find(c.node); found && a.process == c.process {
		return a.at - a.uptime, true
	}
	for _, a := range rec {
		if r, found := c.latest(a.Node); found && r.process == a.process {
			return a.at + r.uptime - a.uptime - r.to, true
		}
	}
	return 0, false
}

// ByWallClocks returns the highest offset from Uptime to the message time that the wall clocks of a quorum confirm.
// It reports false until it has read that many of the voters. rec must not be empty.
//
// Each clock is compared with its own anchor, so a constant error has no effect. A node without an anchor is compared
// with the clock that was furthest ahead.
func (c *Clocks) ByWallClocks(rec Record, voters []string, quorum int) (offset int64, ok bool) {
	ahead := rec[0]
	for _, a := range rec {
		if a.wall-a.at > ahead.wall-ahead.at {
			ahead = a
		}
	}
	var offsets []int64
	for _, node := range voters {
		r, read := c.latest(node)
		if !read {
			continue
		}
		a, found := rec.find(node)
		if !found && len(rec) < quorum { // one wrong anchor would decide, so this node confirms no time at all
			offsets = append(offsets, ahead.at-c.Uptime())
			continue
		} else if !found {
			a = ahead
		}
		offsets = append(offsets, a.at+r.wall-a.wall-r.to-1) // wall clock and uptime are rounded separately
	}
	if len(offsets) < quorum {
		return 0, false
	}
	slices.Sort(offsets)
	return offsets[len(offsets)-quorum], true
}
