package terms

import (
	"strconv"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// StreamOffset is the user property of a SUBSCRIBE that says where a new reader of a stream starts.
const StreamOffset = "stream-offset"

// The user properties of a PUBLISH from a stream, besides ID.
const (
	StreamTimestamp = "stream-timestamp" // Unix microseconds
	StreamPartition = "stream-partition"
	StreamPosition  = "stream-position"
	StreamGap       = "stream-gap" // absent if it is 0
)

// AppendStreamed adds the properties of a message from a stream. It drops the publisher's properties with the same
// names, except that the publisher's ID takes the place of the broker's, as in Identified.
func AppendStreamed(dst []byte, m *command.Message, partition int, position, gap uint64) []byte {
	dst, id := appendPublished(dst, m.Props, StreamTimestamp, StreamPartition, StreamPosition, StreamGap)
	switch {
	case id != "":
	case m.ID.IsZero(): // all readers must see the same one
		id = m.DeriveID(m.PublishedAt, uint64(partition), position).String()
	default:
		id = m.ID.String()
	}
	dst = appendNumber(appendUser(dst, ID, id), StreamTimestamp, uint64(max(m.PublishedAt, 0))*1000)
	dst = appendNumber(appendNumber(dst, StreamPartition, uint64(partition)), StreamPosition, position)
	if gap > 0 {
		dst = appendNumber(dst, StreamGap, gap)
	}
	return dst
}

// AppendGap adds the properties of the notice of a gap. position is the last one that the reader has passed.
func AppendGap(dst []byte, partition int, position, gap uint64) []byte {
	dst = appendNumber(appendNumber(dst, StreamPartition, uint64(partition)), StreamPosition, position)
	return appendNumber(dst, StreamGap, gap)
}

func appendNumber(dst []byte, key string, n uint64) []byte {
	var digits [20]byte
	return appendSized(appendSized(append(dst, byte(mqtt.PropUser)), key), strconv.AppendUint(digits[:0], n, 10))
}
