package session

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Devices is a Sessions that can keep the sessions of MQTT-SN clients. Its methods return the same errors as
// those of Sessions.
type Devices interface {
	// DevicesAvailable returns nil, or why the cluster cannot keep such sessions yet. It does not block.
	DevicesAvailable() error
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

// QoS0Replayer is an Inbox that can queue retained messages with QoS 0, so that a sleep does not lose them.
type QoS0Replayer interface {
	// ReplaysQoS0 reports whether ReplayPage.QoS0 may be set. It does not block.
	ReplaysQoS0() bool
}

// Pacer is a Quotas that also limits publishes that come from no connection.
type Pacer interface {
	// Allow reports whether the tenant's rates allow a publish now, and counts it if they do. It does not wait.
	Allow(tenant string, bytes int) bool
	// TenantLimits returns the current limits of a tenant.
	TenantLimits(tenant string) *[command.LimitCount]uint64
}
