package session

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Devices changes what a session keeps for an MQTT-SN client. Its methods return the same errors as those of
// Sessions.
type Devices interface {
	// RegisterTopic returns once the session has a committed ID for a topic. forgotten are the IDs that were
	// evicted to make room.
	RegisterTopic(ctx context.Context, ref command.SessionRef, req TopicRequest) (id uint16, forgotten []uint16, err error)
	// MarkTopic commits whether the client knows a topic ID.
	MarkTopic(ctx context.Context, ref command.SessionRef, id uint16, known bool) error
	// SetWill commits an encoded message as the session's will. An empty message deletes the will.
	SetWill(ctx context.Context, ref command.SessionRef, message []byte) error
	// Sleep is Disconnect for a client that sleeps for info.SleepS. It does not block. done is called exactly
	// once and must not block. It gets nil if the sleep and all earlier calls of Inbox.Ack are committed.
	Sleep(ref command.SessionRef, info DisconnectInfo, done func(error))
}

// TopicRequest asks for the ID of a topic.
type TopicRequest struct {
	Topic string
	// ByBroker means that the client has not asked for the ID, and does not know it yet.
	ByBroker bool
	// New means that the connection has no ID for the topic.
	New bool
	// FromOne makes the first topic ID of a session 1.
	FromOne bool
}
