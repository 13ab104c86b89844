package terms

import (
	"errors"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// AppendPositioned adds the properties of a message that a consumer group has read from its stream. It is
// AppendStreamed without the broker's ID, which a member requests with Identify.
func AppendPositioned(dst []byte, m *command.Message, partition int, position uint64) []byte {
	dst, id := appendPublished(dst, m.Props, StreamTimestamp, StreamPartition, StreamPosition, StreamGap)
	if id != "" {
		dst = appendUser(dst, ID, id)
	}
	dst = appendNumber(dst, StreamTimestamp, uint64(max(m.PublishedAt, 0))*1000)
	return appendNumber(appendNumber(dst, StreamPartition, uint64(partition)), StreamPosition, position)
}

// CheckSharedOffset returns why the shared subscriptions of a packet are refused if it has a StreamOffset, but no
// filter to which that could apply.
func CheckSharedOffset(props []mqtt.UserProperty, filters []mqtt.SubscribeFilter) error {
	if !slices.ContainsFunc(props, func(p mqtt.UserProperty) bool { return p.Key == StreamOffset }) ||
		slices.ContainsFunc(filters, func(f mqtt.SubscribeFilter) bool { return router.IsStream(f.Filter) }) {
		return nil
	}
	return errors.New("stream-offset does not apply to a shared subscription: use flotilla share create --stream, or flotilla share rewind")
}
