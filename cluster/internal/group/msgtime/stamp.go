package msgtime

// Stamp is a moment on the monotonic clock of a process, in ms from a random start. 0 is none.
type Stamp uint64

// maxSinceMS tells the stamps of one process from those of another.
const maxSinceMS = 1 << 32

// Stamp returns the present moment of this process.
func (c *Clocks) Stamp() Stamp { return Stamp(c.process + uint64(c.Uptime())) }

// StampOf returns a moment that the process of a node has certainly reached, or 0 without a recent reading.
func (c *Clocks) StampOf(node string) Stamp {
	r, ok := c.latest(node)
	if !ok {
		return 0
	}
	elapsed := c.Uptime() - r.to
	return Stamp(r.process + uint64(r.uptime+elapsed-elapsed/1000-1)) // clocks drift, and a stamp is rounded down
}

// Since returns the ms from an earlier moment to s. It returns 0 if that one is later, or belongs to another process.
func (s Stamp) Since(earlier Stamp) int64 {
	if s-earlier > maxSinceMS {
		return 0
	}
	return int64(s - earlier)
}
