package gateway

import (
	"context"
	"encoding/binary"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Once is the idempotency key of one publish. The caller may read FirstAt and Conflict after a successful outcome.
type Once struct {
	Key command.PublishKey
	// FirstAt is the Message.PublishedAt of the earlier publish that this one has repeated, or 0.
	FirstAt int64
	// Conflict means that the key is in use for another message. Nothing was published.
	Conflict bool
}

// MessageID returns an ID that a repeat can compute again from FirstAt.
func (o *Once) MessageID(publishedAt int64) command.MessageID {
	return command.NewMessageID(publishedAt, binary.BigEndian.Uint64(o.Key.Hash[:]), binary.BigEndian.Uint64(o.Key.Hash[8:]))
}

// note takes the result from the shard of the topic, and returns the code with which the publish continues.
func (o *Once) note(res *command.Result) command.ResultCode {
	if res.Receipt != nil {
		o.FirstAt = res.Receipt.CreatedAt
	}
	if o.Conflict = res.Code == command.Occupied; o.Conflict {
		return command.Duplicate
	}
	return res.Code
}

// WithKey returns a publisher for one message, which goes through the shard of its topic together with its key.
func (gw *Gateway) WithKey(once *Once) session.Publisher { return keyedPublisher{gw, once} }

type keyedPublisher struct {
	*Gateway
	once *Once
}

// Publish implements session.Publisher.
func (p keyedPublisher) Publish(ctx context.Context, tenant string, m *command.Message, done func(session.Outcome)) {
	p.publishOnce(ctx, p.once, tenant, m, done)
}
