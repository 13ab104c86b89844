package terms

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// placeBytes is room for the properties that withPlace adds.
const placeBytes = 96

// OfJob returns the properties of a job with its place in the stream and its attempt, as far as it has them.
func OfJob(m command.Message) []byte {
	if m.Attempt != 0 {
		m.Props = WithAttempt(m.Props, m.Attempt)
	}
	if m.Place != 0 {
		m.Props = withPlace(&m)
	}
	if m.Identify { // the publisher's names must come last
		return Identified(&m)
	}
	return m.Props
}

// withPlace is AppendStreamed without the broker's ID, which a member requests with Identify.
func withPlace(m *command.Message) []byte {
	dst, id := appendPublished(make([]byte, 0, len(m.Props)+placeBytes), m.Props, StreamTimestamp, StreamPartition, StreamPosition, StreamGap)
	if id != "" {
		dst = appendUser(dst, ID, id)
	}
	partition, position := m.Place.Split()
	dst = appendNumber(dst, StreamTimestamp, uint64(max(m.PublishedAt, 0))*1000)
	return appendNumber(appendNumber(dst, StreamPartition, uint64(partition)), StreamPosition, position)
}

// IgnoredOffset returns the reason string for a SUBSCRIBE that has a StreamOffset but no filter to which that could
// apply, or "".
func IgnoredOffset(props []mqtt.UserProperty, filters []mqtt.SubscribeFilter) string {
	if !slices.ContainsFunc(props, func(p mqtt.UserProperty) bool { return p.Key == StreamOffset }) ||
		slices.ContainsFunc(filters, func(f mqtt.SubscribeFilter) bool { return router.IsStream(f.Filter) }) {
		return ""
	}
	return "stream-offset applies only to $stream/: for a shared subscription, use flotilla share create --stream or flotilla share rewind"
}
