package router

import (
	"bytes"
	"errors"
	"strconv"
	"strings"
)

const (
	// StreamPrefix starts the key of a stream, the name of its routes, and the filter of a reader.
	StreamPrefix = "$stream/"
	// MaxStreamName is the maximum length of a stream's name.
	MaxStreamName = 128

	// DelayedStream is the name of the stream that stores a tenant's delayed messages. It is not a valid name for
	// operators or clients.
	DelayedStream = "$delayed"
	// DelayedFilter is the filter of DelayedStream.
	DelayedFilter = delayedPrefix + "#"
	// DelayedPartitions is the number of partitions of DelayedStream.
	DelayedPartitions = 8
	// MaxDelayS is the longest delay in seconds, about 497 days.
	MaxDelayS = 42949669
)

var (
	// ErrStreamName refuses the name of a stream.
	ErrStreamName = errors.New("a stream name has 1 to 128 letters, digits, dots, hyphens or underscores, and not only dots")
	// ErrDelay refuses a malformed topic below $delayed/.
	ErrDelay = errors.New("a delayed publish needs the topic $delayed/SECONDS/TOPIC, with 0 to 42949669 seconds")
)

// CheckStreamName returns ErrStreamName unless operators and clients may use the name.
func CheckStreamName(name string) error {
	invalid := func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("._-", r)
	}
	if strings.Trim(name, ".") == "" || len(name) > MaxStreamName || strings.ContainsFunc(name, invalid) {
		return ErrStreamName
	}
	return nil
}

// StreamKey returns the key of a stream's home. Partition.Key derives the keys of the other partitions from it.
func StreamKey(name string) string { return StreamPrefix + name }

// IsStream reports whether a key, the name of a route's group, or a filter belongs to a stream.
func IsStream(s string) bool { return strings.HasPrefix(s, StreamPrefix) }

// IsDelayed reports whether a topic starts with $delayed/.
func IsDelayed(topic []byte) bool { return bytes.HasPrefix(topic, []byte(delayedPrefix)) }

// SplitDelayed returns the parts of $delayed/SECONDS/TOPIC, or ErrDelay. Shards call it, so its rules are frozen.
func SplitDelayed(topic []byte) (seconds uint32, target []byte, err error) {
	rest, ok := bytes.CutPrefix(topic, []byte(delayedPrefix))
	digits, target, _ := bytes.Cut(rest, []byte{'/'})
	n, err := strconv.ParseUint(string(digits), 10, 32)
	if !ok || err != nil || n > MaxDelayS || len(target) == 0 || IsDelayed(target) {
		return 0, nil, ErrDelay
	}
	return uint32(n), target, nil
}

// TakesFor is Takes for a partition whose route has the given name or key. Delayed messages are divided by their real
// topics, so that a shard that is late cannot reorder those of one topic.
func (p Partition) TakesFor(name string, topic []byte) bool {
	if strings.HasPrefix(name, StreamPrefix+DelayedStream) {
		_, topic, _ = SplitDelayed(topic)
	}
	return p.Takes(topic)
}
