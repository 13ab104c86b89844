package partial

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// liveStream is the stream that has a saved stream's name in the cluster.
type liveStream struct {
	// outcome is empty if the part lacks the stream, and the cluster too.
	outcome Outcome
	id      uint64
	// timeline is always 0 if the node is older than cluster.FeatureStreamSuccessors.
	timeline uint32
	// firstPosition is 0 unless the stream is a copy whose messages have new positions.
	firstPosition uint64
}

func (r *run) streamEntry(name string, finish bool) view.ImportEntry {
	saved := r.streams[name]
	c := saved.parts[0].Config
	e := &view.ImportStream{Finish: finish, NewStream: view.NewStream{
		Name: name, Filter: c.Filter, Partitions: int(c.Partitions), MaxAgeS: c.MaxAgeS, MaxBytes: c.MaxBytes, DedupWindowS: c.DedupS,
	}}
	if r.selectsStream(name) {
		e.Name = r.renamed(name)
	}
	if r.FeatureLevel >= cluster.FeatureStreamSuccessors {
		e.Renamed = e.Name != name || r.Target() != r.Part.Tenant
		if e.Name == name {
			e.Original = &view.OriginalStream{ID: strconv.FormatUint(c.ID, 16), Timeline: saved.timeline()}
		}
	}
	for i := range saved.parts {
		if part := saved.part(i); part != nil {
			e.TotalBytes += part.Bytes
		}
	}
	return view.ImportEntry{Stream: e}
}

func liveStreamOf(res *view.ImportResult) liveStream {
	id, _ := strconv.ParseUint(res.StreamID, 16, 64) // a refused stream has none
	return liveStream{outcomeOf(res), id, res.Timeline, res.FirstPosition}
}

func (r *run) createStreams(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(r.streams)) {
		switch home := r.streams[name].parts[0]; {
		case !r.selectsStream(name):
		case home == nil:
			r.leave(Streams, Skipped, 1, "stream %s was being deleted during the backup", name)
		case home.Config.Restoring:
			r.leave(Streams, Skipped, 1, "stream %s was itself being restored during the backup", name)
		default:
			results, err := r.send(ctx, r.source("stream", name), r.streamEntry(name, false))
			if err != nil {
				return fmt.Errorf("stream %s: %w", name, err)
			}
			r.liveStreams[name] = liveStreamOf(&results[0])
			if r.settle(Streams, &results[0], "stream %s", r.renamed(name)) == Restored && home.Config.DedupS != 0 {
				r.warn(dedupWarning)
			}
		}
	}
	return nil
}

const dedupWarning = "deduplication does not remember the IDs of restored messages"

// findStream looks for a stream that is not in the part, and changes nothing.
func (r *run) findStream(ctx context.Context, name string) error {
	if saved := r.streams[name]; saved == nil || saved.parts[0] == nil || r.selectsStream(name) {
		return nil
	}
	out, err := r.ask(ctx, r.source("stream", name), true, r.streamEntry(name, false))
	if err == nil && outcomeOf(&out.Results[0]) != Restored {
		r.liveStreams[name] = liveStreamOf(&out.Results[0])
	}
	return err
}

func (r *run) finishStreams(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(r.liveStreams)) {
		if r.DryRun || !r.selectsStream(name) || !r.liveStreams[name].outcome.exists() {
			continue
		}
		results, err := r.send(ctx, r.source("stream", name), r.streamEntry(name, true))
		if err != nil {
			return fmt.Errorf("stream %s: %w", name, err)
		}
		if liveStreamOf(&results[0]).id != r.liveStreams[name].id {
			return fmt.Errorf("stream %s was deleted during the restore", r.renamed(name))
		}
		r.Stranded = append(r.Stranded, results[0].Problems...)
	}
	return nil
}

func (r *run) fillStreams(ctx context.Context, s *shard) error {
	for _, v := range r.streamsIn(s) {
		if v.Name == router.DelayedStream {
			continue
		}
		switch part, live := r.streams[v.Name].part(int(v.Partition.Index)), r.liveStreams[v.Name]; {
		case !r.selectsStream(v.Name):
			if r.DryRun && live.outcome.exists() && part != nil && part.Key == v.Key {
				if err := s.findTooLarge(part); err != nil {
					return err
				}
			}
		case part == nil || part.Key != v.Key || live.outcome == "":
			r.leave(StreamMessages, Skipped, int(v.Messages), "%d messages of a stream %s that was incomplete in the backup", v.Messages, v.Name)
		case !live.outcome.exists():
			r.count(StreamMessages, live.outcome, int(v.Messages))
		default:
			if err := r.fillStream(ctx, s, part, live.outcome); err != nil {
				return err
			}
		}
	}
	return nil
}

// findTooLarge finds the messages that an earlier restore of a stream has left out, because a group's offset depends on them.
func (s *shard) findTooLarge(v *savedPartition) error {
	v.tooLarge = nil
	return s.eachInStream(&v.StreamView, func(d *state.Delivery) error {
		if tooLarge(&d.Msg) {
			v.tooLarge = append(v.tooLarge, d.Seq)
		}
		return nil
	})
}

// fillStream gives the messages their old positions. Offsets have no holes, so a message that is left out becomes a jump.
func (r *run) fillStream(ctx context.Context, s *shard, v *savedPartition, of Outcome) error {
	f := filler{run: r, kind: StreamMessages, label: "stream " + r.renamed(v.Name), from: r.source("stream", v.Name)}
	numbering := v.Numbering
	for _, offset := range slices.Backward(v.tooLarge) {
		numbering = numbering.Without(offset)
	}
	f.next = view.ImportPartition{
		Kind: view.ImportIntoStream, Name: r.renamed(v.Name), Partition: v.Partition.Index, Partitions: v.Config.Partitions,
		Base: v.First.Offset - 1, Numbering: numbering.Append(nil),
	}
	if r.liveStreams[v.Name].id == v.ID {
		f.next.Forks = v.ends()
	}
	if err := f.begin(ctx, of); err != nil {
		return err
	}
	number, aged := uint32(0), 0
	var leftOut []uint64
	err := s.eachInStream(&v.StreamView, func(d *state.Delivery) error {
		if tooLarge(&d.Msg) {
			r.refuseTooLarge(StreamMessages, f.label, &d.Msg)
			leftOut = append(leftOut, d.Seq)
			return nil
		}
		m, err := s.convert(&d.Msg)
		if err != nil {
			return err
		}
		number++
		m.Number = number
		if keep := time.Duration(v.Config.MaxAgeS) * time.Second; keep != 0 && number > f.last && r.opt.Now().Sub(m.PublishedAt) > keep {
			aged++
			return f.put(ctx, m, Expired) // it still takes its position, until retention removes it
		}
		return f.put(ctx, m, Restored)
	})
	if err != nil {
		return err
	}
	if v.tooLarge = leftOut; aged > 0 {
		r.opt.Note(Expired, fmt.Sprintf("%d messages of %s are older than its maximum age", aged, f.label))
	}
	return f.flush(ctx)
}

// mover returns how a position in the backup's stream becomes one in the cluster, and the ID of the stream there. It
// returns an error unless that stream is the saved one, or was restored from it.
func (r *run) mover(name string, id uint64) (move func(int, state.StreamPosition) state.StreamPosition, liveID uint64, _ error) {
	switch saved, live := r.streams[name], r.liveStreams[name]; {
	case saved == nil || saved.parts[0] == nil || saved.parts[0].ID != id:
		return nil, 0, fmt.Errorf("its stream %s was deleted before the backup", name)
	case live.outcome.exists():
		if live.id != id {
			live.timeline = 0 // in which the saved messages were imported
		}
		return func(i int, at state.StreamPosition) state.StreamPosition {
			return state.StreamPosition{Timeline: live.timeline, Offset: saved.offsetOf(i, at)}
		}, live.id, nil
	case live.id == id:
		return func(_ int, at state.StreamPosition) state.StreamPosition {
			// The backup comes from a restore or a recovery that the cluster's stream has not had, so the offsets can differ.
			if r.FeatureLevel >= cluster.FeatureStreamSuccessors && max(at.Timeline, saved.timeline()) > live.timeline {
				return state.StreamPosition{Timeline: live.timeline, Offset: 1}
			}
			return at
		}, id, nil
	case live.outcome == Kept:
		return nil, 0, fmt.Errorf("its position means nothing in the stream that now has the name %s", name)
	}
	return nil, 0, fmt.Errorf("the cluster lacks its stream %s: restore that first", name)
}

// moveCursor returns the cursor that a reader needs in the cluster. A reader whose stream is missing or was replaced keeps
// its cursor, because its connection then finds the stream by its name.
func (r *run) moveCursor(filter, cursor string) string {
	f, _ := router.SplitStream(filter) // a malformed one names no stream
	id, _, _ := session.ParseCursor(cursor)
	move, liveID, err := r.mover(f.Name, id)
	if err != nil {
		return cursor
	}
	return session.MoveCursor(cursor, liveID, func(i int, at session.StreamPosition) session.StreamPosition {
		if at.Timeline != state.AnyTimeline {
			return session.StreamPosition(move(i, state.StreamPosition(at)))
		}
		// A Kafka group stores positions instead of offsets, and 0 for a partition without one.
		if live := r.liveStreams[f.Name]; live.outcome.exists() && live.firstPosition != 0 && at.Offset != 0 {
			at.Offset = r.streams[f.Name].renumbered(i, at.Offset, live.firstPosition)
		}
		return at
	})
}

// renumbered returns what a position of partition i becomes in a copy whose messages start at first.
func (s *savedStream) renumbered(i int, position, first uint64) uint64 {
	part := s.part(min(i, router.MaxPartitions-1))
	if part == nil {
		return 1
	}
	offset := s.offsetOf(i, state.StreamPosition{Timeline: part.End.Timeline, Offset: part.Numbering.Offset(position)})
	return router.StreamNumbering{}.Jump(part.First.Offset, first).Position(offset)
}
