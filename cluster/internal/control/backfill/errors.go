package backfill

import "errors"

// failure is an error that ends a backfill. After any other error it waits and tries again.
type failure string

func (f failure) Error() string { return string(f) }

const (
	errStreamGone  failure = "the stream was deleted"
	errQueueGone   failure = "the shared subscription was deleted"
	errGroup       failure = "the shared subscription has become a consumer group"
	errOvertaken   failure = "the stream's retention removed messages before they were queued: extend it, or start at a later time"
	errPayloadGone failure = "a message was removed from the stream before its payload was copied"
	errRecovered   failure = "the stream was recovered, and may have lost messages of the range"
)

var (
	errQuarterFull = errors.New("the queue is a quarter full")
	errBacklog     = errors.New("the workers have yet to take the queued messages")
	errHeadroom    = errors.New("the rest of the quota or of the disk space is left to publishers until the queue shrinks")
	errQuota       = errors.New("the tenant has reached quota.inbox_bytes")
	errDisk        = errors.New("disk space is low")
	errMemory      = errors.New("memory is low")
	errNoAnswer    = errors.New("a shard of the queue does not answer")
	errLagging     = errors.New("a replica of the stream is catching up")
)
