package router

import (
	"bytes"
	"errors"
	"strings"
)

// QueueShare is the name of the shared subscription that a filter "$queue/..." joins, as in EMQX.
const QueueShare = "$queue"

// The prefixes to which EMQX gives a meaning.
const (
	queuePrefix     = QueueShare + "/"
	delayedPrefix   = "$delayed/"
	exclusivePrefix = "$exclusive/"
	brokersPrefix   = "$SYS/brokers/"
)

// These errors tell a client that was written for EMQX why a topic or a filter is refused. Accepting it would
// acknowledge something that never happens.
var (
	// ErrDelayed refuses wills and filters below $delayed/.
	ErrDelayed = errors.New("$delayed/ is only for publishes: subscribe to the real topic, and delay a will with the Will Delay Interval")
	// ErrStreamTopic refuses topics below $stream/, and shared subscriptions to them.
	ErrStreamTopic = errors.New("$stream/ starts a subscription to a stream: it cannot start a topic or be shared (see flotilla share create --stream)")
	// ErrForeignPrefix refuses EMQX's unnamed streams and queues, and the ordered shares of BifroMQ.
	ErrForeignPrefix = errors.New("$s/, $q/ and $oshare/ are not supported: use $stream/NAME or $share/NAME/FILTER")
	// ErrExclusive refuses topics and filters below $exclusive/.
	ErrExclusive = errors.New("exclusive subscriptions ($exclusive/) are not supported")
	// ErrQueueTopic refuses topics below $queue/, and shared subscriptions to them.
	ErrQueueTopic = errors.New("$queue/ starts a shared subscription and cannot start a topic")
	// ErrClientEvents refuses filters below $SYS/brokers/NODE/clients/.
	ErrClientEvents = errors.New("client events are not published below $SYS/brokers/: use $SYS/clients/+ or a webhook")
)

// CanonicalFilter returns a filter as sessions store it: "$queue/T" becomes "$share/$queue/T". The state
// machines do not know the short form, because they must replay old logs in which it was a plain filter.
func CanonicalFilter(filter string) string {
	if strings.HasPrefix(filter, queuePrefix) {
		return sharePrefix + filter
	}
	return filter
}

// PublishTarget returns the topic that the subscribers of a publish see, which is TOPIC for $delayed/SECONDS/TOPIC.
// The error says why nothing may be published there.
func PublishTarget(topic []byte) ([]byte, error) {
	if !IsDelayed(topic) {
		return topic, UnsupportedTopic(topic)
	}
	_, target, err := SplitDelayed(topic)
	if err != nil {
		return topic, err
	}
	return target, UnsupportedTopic(target)
}

// UnsupportedTopic returns why no message can have a valid topic name, or nil. See also PublishTarget.
func UnsupportedTopic(topic []byte) error {
	switch {
	case len(topic) == 0 || topic[0] != '$':
		return nil
	case bytes.HasPrefix(topic, []byte(delayedPrefix)):
		return ErrDelayed
	case bytes.HasPrefix(topic, []byte(exclusivePrefix)):
		return ErrExclusive
	case bytes.HasPrefix(topic, []byte(queuePrefix)):
		return ErrQueueTopic
	case bytes.HasPrefix(topic, []byte(StreamPrefix)):
		return ErrStreamTopic
	case bytes.HasPrefix(topic, []byte("$s/")), bytes.HasPrefix(topic, []byte("$q/")), bytes.HasPrefix(topic, []byte("$oshare/")):
		return ErrForeignPrefix
	}
	return nil
}

// UnsupportedFilter returns why a canonical filter can never match a message, or nil.
func UnsupportedFilter(filter string) error {
	if IsStream(filter) {
		_, err := SplitStream(filter)
		return err
	}
	_, inner, _, _ := SplitShare(filter)
	if rest, ok := strings.CutPrefix(inner, brokersPrefix); ok {
		if _, below, _ := strings.Cut(rest, "/"); strings.HasPrefix(below, "clients/") {
			return ErrClientEvents
		}
	}
	return UnsupportedTopic([]byte(inner))
}
