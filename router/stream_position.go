package router

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// ErrStreamPosition refuses an exact position that is malformed, or that the stream does not have.
var ErrStreamPosition = errors.New("invalid stream position")

// StreamPositions is an exact offset. It maps partitions to the position of the first message to deliver.
type StreamPositions map[int]uint64

// ParseStreamPositions parses PARTITION:POSITION[,PARTITION:POSITION...]. It returns nil and no error for an offset
// that does not begin with a number and a colon, such as "earliest" or a date. Errors wrap ErrStreamPosition.
func ParseStreamPositions(offset string) (StreamPositions, error) {
	var positions StreamPositions
	if !strings.HasPrefix(strings.TrimLeft(offset, "0123456789"), ":") {
		return positions, nil
	}
	positions = StreamPositions{}
	for pair := range strings.SplitSeq(offset, ",") {
		left, right, _ := strings.Cut(pair, ":")
		partition, badPartition := strconv.ParseUint(left, 10, 31)
		position, badPosition := strconv.ParseUint(right, 10, 63)
		switch {
		case badPartition != nil || badPosition != nil:
			return nil, fmt.Errorf("%w: use PARTITION:POSITION, with commas between partitions", ErrStreamPosition)
		case partition >= MaxPartitions:
			return nil, fmt.Errorf("%w: there is no partition %d", ErrStreamPosition, partition)
		case position == 0:
			return nil, fmt.Errorf("%w: positions count from 1", ErrStreamPosition)
		case positions[int(partition)] != 0:
			return nil, fmt.Errorf("%w: partition %d is named twice", ErrStreamPosition, partition)
		}
		positions[int(partition)] = position
	}
	return positions, nil
}

// Resolve is ResolveNumbered for a stream whose positions have never jumped.
func (p StreamPositions) Resolve(ends []uint64) ([]uint64, error) {
	return p.ResolveNumbered(ends, nil)
}

// ResolveNumbered returns the offset at which to start in each partition of a stream. ends has the offset that the next
// message of each partition will get, and numberings may be nil. Nothing is skipped without notice: a partition that is not
// named starts at position 1, and a position beyond the end is an error, which wraps ErrStreamPosition.
func (p StreamPositions) ResolveNumbered(ends []uint64, numberings []StreamNumbering) ([]uint64, error) {
	for i := len(ends); i < MaxPartitions; i++ {
		if p[i] != 0 {
			return nil, fmt.Errorf("%w: there is no partition %d, the last one is %d", ErrStreamPosition, i, len(ends)-1)
		}
	}
	starts := make([]uint64, len(ends))
	for i, end := range ends {
		var n StreamNumbering
		if numberings != nil {
			n = numberings[i]
		}
		if starts[i] = n.Offset(max(p[i], 1)); starts[i] > end {
			return nil, fmt.Errorf("%w: %d:%d is beyond the end, the next message will be %d:%d", ErrStreamPosition, i, p[i], i, n.Position(end))
		}
	}
	return starts, nil
}
