package stats

import (
	"math"
	"time"
)

// Window is the length of the intervals in which traffic is counted. A rate covers the current interval and the
// one before it, so it is an average over one to two Windows.
const Window = 5 * time.Second

// Meter counts the traffic of one connection in one direction. The zero value is ready. Every connection has
// two, so the fields are small: the counts of an interval saturate at 32 bits.
type Meter struct {
	messages, bytes   uint64
	current, previous counts
	interval          uint32 // the number of the current interval
	// Pending counts the messages since the last call of Add, so that a message costs one increment. Only Add
	// reads it.
	Pending uint32
}

type counts struct{ messages, bytes uint32 }

// Reading is the state of a Meter. The rates are per second.
type Reading struct {
	Messages, Bytes       uint64
	MessageRate, ByteRate float64
}

// Add counts the pending messages and a number of bytes.
func (m *Meter) Add(now int64, bytes int) {
	m.advance(now)
	m.messages += uint64(m.Pending)
	m.bytes += uint64(bytes)
	m.current.messages = uint32(min(uint64(m.current.messages)+uint64(m.Pending), math.MaxUint32))
	m.current.bytes = uint32(min(uint64(m.current.bytes)+uint64(bytes), math.MaxUint32))
	m.Pending = 0
}

func (m *Meter) advance(now int64) {
	switch interval := uint32(now / int64(Window)); {
	case interval == m.interval+1:
		m.previous, m.current, m.interval = m.current, counts{}, interval
	case interval > m.interval:
		m.previous, m.current, m.interval = counts{}, counts{}, interval
	}
}

// Read returns the totals and rates of a connection of the given age.
func (m *Meter) Read(now int64, age time.Duration) Reading {
	m.advance(now)
	seconds := span(now, age)
	return Reading{
		Messages: m.messages, Bytes: m.bytes,
		MessageRate: (float64(m.previous.messages) + float64(m.current.messages)) / seconds,
		ByteRate:    (float64(m.previous.bytes) + float64(m.current.bytes)) / seconds,
	}
}

// span returns the seconds that the current and the previous interval cover. It is at least 1, so that the
// first packet of a connection does not look like a flood.
func span(now int64, age time.Duration) float64 {
	return max(min(Window+time.Duration(now)%Window, age), time.Second).Seconds()
}
