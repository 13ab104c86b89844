package router

import (
	"errors"
	"strconv"
	"strings"
)

// The offsets that are not times.
const (
	OffsetEarliest = "earliest"
	OffsetLatest   = "latest"
)

// ErrStreamOffset refuses a malformed offset.
var ErrStreamOffset = errors.New("a stream offset is earliest, latest, a time in Unix microseconds, or PARTITION:POSITION")

// StreamFilter has the parts of $stream/NAME[@OFFSET][/FILTER]. Those that are left out are empty.
type StreamFilter struct{ Name, Offset, Filter string }

// SplitStream parses a filter for which IsStream is true. CheckFilter checks its wildcards.
func SplitStream(filter string) (StreamFilter, error) {
	head, inner, filtered := strings.Cut(strings.TrimPrefix(filter, StreamPrefix), "/")
	name, offset, hasOffset := strings.Cut(head, "@")
	err := CheckStreamName(name)
	if err == nil && hasOffset {
		err = CheckStreamOffset(offset)
	}
	switch {
	case err != nil:
	case filtered && inner == "":
		err = ErrFilterEmpty
	case strings.HasPrefix(inner, sharePrefix):
		err = ErrStreamTopic
	default:
		err = UnsupportedTopic([]byte(inner))
	}
	return StreamFilter{Name: name, Offset: offset, Filter: inner}, err
}

// CheckStreamOffset returns ErrStreamOffset or ErrStreamPosition unless a reader may start at the offset.
func CheckStreamOffset(offset string) error {
	if positions, err := ParseStreamPositions(offset); positions != nil || err != nil {
		return err
	}
	if _, err := strconv.ParseUint(offset, 10, 63); err != nil && offset != OffsetEarliest && offset != OffsetLatest {
		return ErrStreamOffset
	}
	return nil
}

// ACLSubject returns what the ACL must allow for a canonical filter: $stream/NAME for a stream, and the inner
// filter for a shared subscription. Both need a rule even if the ACL grants any filter.
func ACLSubject(filter string) (subject string, needsRule bool) {
	if IsStream(filter) {
		f, _ := SplitStream(filter)
		return StreamKey(f.Name), true
	}
	_, inner, shared, _ := SplitShare(filter)
	return inner, shared
}
