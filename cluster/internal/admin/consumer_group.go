package admin

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/stream"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// leastStartMicros is in 1973. A smaller number other than 0 is a position, or a time in another unit.
	leastStartMicros = 1e14
	// startAhead allows for the caller's clock.
	startAhead = time.Minute
)

// planGroup returns where a new queue starts in its stream, or nil if it has none. It fills in an omitted filter.
func (ad *Admin) planGroup(ctx context.Context, in *view.NewQueue) (start *command.GroupStart, _ error) {
	switch {
	case in.Stream == "" && in.From != "":
		return nil, view.Refuse(view.CodeInvalid, "from applies only to a consumer group: name its stream")
	case in.Stream == "" && in.Filter == "":
		return nil, view.Refuse(view.CodeInvalid, "a queue needs a filter or a stream")
	case in.Stream == "":
		return start, nil
	case in.DeadLetterOverflow:
		return nil, groupNeverOverflows()
	}
	parts, err := ad.streamPartitions(ctx, in.Stream)
	if err != nil {
		return nil, err
	}
	in.Filter = cmp.Or(in.Filter, parts[0].Config.Filter)
	if err := ad.checkFilter(in.Filter); err != nil {
		return nil, err
	}
	return ad.groupStart(ctx, parts, in.Filter, cmp.Or(in.From, router.OffsetLatest))
}

func groupNeverOverflows() error {
	return view.Refuse(view.CodeInvalid, "dead_letter_overflow does not apply to a consumer group: its messages wait in the stream")
}

// checkSameSource refuses to declare an existing queue again with another source of messages. start may be nil.
func checkSameSource(name string, home *state.ShareView, start *command.GroupStart) error {
	switch f := home.Feed; {
	case home.Declared == nil, f == nil && start == nil:
	case f == nil:
		return view.Refuse(view.CodeConflict, "queue %q already exists without a stream: delete it, or use another name", name)
	case start == nil || start.Stream != f.Stream:
		return view.Refuse(view.CodeConflict, "queue %q already exists as a consumer group of stream %q", name, f.Stream)
	case start.StreamID != f.StreamID:
		return view.Refuse(view.CodeConflict, "consumer group %q already exists, but %s", name, streamReplaced)
	}
	return nil
}

// RewindGroup moves a consumer group to another place in the stream that now has its stream's name, and drops the
// messages that wait in its queue. It returns when all partitions have moved.
func (ad *Admin) RewindGroup(ctx context.Context, name, filter, to string) (view.Share, error) {
	ref := view.QueueRef{Name: name, Filter: filter}
	home, err := ad.queueHome(ctx, ref)
	if err != nil {
		return view.Share{}, err
	}
	if home.Feed == nil {
		return view.Share{}, view.Refuse(view.CodeConflict, "shared subscription %q is not a consumer group: see flotilla stream backfill", name)
	}
	parts, err := ad.streamPartitions(ctx, home.Feed.Stream)
	if err != nil {
		return view.Share{}, err
	}
	start, err := ad.groupStart(ctx, parts, filter, to)
	if err = cmp.Or(err, checkGroupKey(home.Declared.Options, start)); err != nil {
		return view.Share{}, err
	}
	return ad.configureQueue(ctx, ref, &command.Queue{Op: command.QueueRewind, Group: start})
}

// groupStart turns an offset into a position in each partition of a stream.
func (ad *Admin) groupStart(ctx context.Context, parts []state.StreamView, filter, offset string) (*command.GroupStart, error) {
	home := &parts[0]
	if home.Config.Restoring {
		return nil, unfinishedStream(home.Name)
	}
	if !router.Covers(home.Config.Filter, filter) {
		return nil, view.Refuse(view.CodeInvalid, "the filter %q matches topics that stream %q does not store: use %q or a narrower filter",
			filter, home.Name, home.Config.Filter)
	}
	offsets, since, err := ad.startOffsets(ctx, parts, offset)
	if err != nil {
		return nil, err
	}
	start := &command.GroupStart{Stream: home.Name, StreamID: home.ID, Epoch: uint64(ad.Now())}
	for i, at := range offsets {
		start.Positions = append(start.Positions, command.FeedPosition{Timeline: parts[i].End.Timeline, Offset: at})
		if !since.IsZero() && at > 1 && !start.Truncated {
			now, err := ad.gateway.Streams().Partition(ctx, parts[i].StreamRef) // retention may have moved on
			if err != nil {
				return nil, err
			}
			start.Truncated = now.Truncated(since.UnixMilli(), state.StreamPosition{Offset: at}, ad.Now())
		}
	}
	return start, nil
}

// startOffsets also returns the time that the offset names, which is zero for other offsets.
func (ad *Admin) startOffsets(ctx context.Context, parts []state.StreamView, offset string) (_ []uint64, since time.Time, _ error) {
	firsts, ends := make([]uint64, len(parts)), make([]uint64, len(parts))
	numberings := make([]router.StreamNumbering, len(parts))
	for i := range parts {
		firsts[i], ends[i], numberings[i] = parts[i].First.Offset, parts[i].End.Offset, parts[i].Numbering
	}
	switch exact, err := router.ParseStreamPositions(offset); {
	case err != nil:
		return nil, since, view.Refuse(view.CodeInvalid, "%v", err)
	case exact != nil:
		if firsts, err = exact.ResolveNumbered(ends, numberings); err != nil {
			return nil, since, view.Refuse(view.CodeInvalid, "%v", err)
		}
		return firsts, since, nil
	case offset == router.OffsetEarliest:
		return firsts, since, nil
	case offset == router.OffsetLatest:
		return ends, since, nil
	}
	at, err := startTime(offset, time.UnixMilli(ad.Now()))
	if err != nil {
		return nil, since, err
	}
	offsets, err := stream.Gather(len(parts), func(i int) (uint64, error) {
		p, err := ad.gateway.Streams().Seek(ctx, parts[i].StreamRef, at.UnixMilli())
		return p.Offset, err
	})
	return offsets, at, err
}

func startTime(text string, now time.Time) (time.Time, error) {
	at, err := time.Parse(time.RFC3339, text)
	if micros, bad := strconv.ParseInt(text, 10, 64); bad == nil && (micros == 0 || micros >= leastStartMicros) {
		at, err = time.UnixMicro(micros), nil
	}
	switch {
	case err != nil:
		return at, view.Refuse(view.CodeInvalid,
			"%.64q is no place in a stream: use earliest, latest, PARTITION:POSITION, or a time in RFC 3339 or in Unix microseconds", text)
	case at.After(now.Add(startAhead)):
		return at, view.Refuse(view.CodeInvalid, "the time %q is in the future", text)
	}
	return at, nil
}
