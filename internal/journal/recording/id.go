package recording

import (
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// hashBits is the number of low bits of an ID that hold the hash. The publish time is above them.
	hashBits = 22
	// sampleBytes is how much of each end of a payload is hashed.
	sampleBytes = 64
	// mixer is an odd constant that spreads the bits of one hash before the next is added.
	mixer = 0x9e3779b97f4a7c15
)

// ID returns the ID of a message in the journal. Nodes of different versions must compute the same value. Two
// messages share an ID if their publisher, topic and payload are equal and they arrived in the same
// millisecond.
func ID(m *command.Message) uint64 {
	size := m.PayloadSize()
	h := (xxhash.Sum64String(m.Publisher)*mixer+xxhash.Sum64(m.Topic))*mixer + uint64(size)
	switch p := m.Payload; {
	case size >= command.LargePayload: // the payload may travel separately
	case len(p) <= 2*sampleBytes:
		h = h*mixer + xxhash.Sum64(p)
	default:
		h = (h*mixer+xxhash.Sum64(p[:sampleBytes]))*mixer + xxhash.Sum64(p[len(p)-sampleBytes:])
	}
	return uint64(m.PublishedAt)<<hashBits | h*mixer>>(64-hashBits)
}

// PublishedAt returns when the message with this ID arrived at its publisher's node.
func PublishedAt(id uint64) time.Time { return time.UnixMilli(int64(id >> hashBits)).UTC() }
