package lag

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// groupRequest is the body of wire.AskGroupProgress. The reply is a state.GroupProgress.
type groupRequest struct {
	Shard uint32
	Ref   state.QueueRef
}

// addGroups adds the consumer groups that have their home in a shard. locateGroup finds their positions.
func (rs readers) addGroups(shard *state.Shard) {
	for _, ref := range shard.Feeds() {
		d, ok := shard.FeedDemand(ref)
		if !ok || d.Partition.Index > 0 {
			continue
		}
		name, _, _, _ := router.SplitShare(ref.Key)
		key := streamID{streamName{ref.Tenant, d.Stream}, d.StreamID, len(d.Sources)}
		rs[key] = append(rs[key], &reader{
			StreamReader: view.StreamReader{Kind: view.ReaderGroup, Name: name, Filter: ref.Key},
			topics:       d.Filter, queues: max(d.Partition.Count, 1), places: make([]place, len(d.Sources)),
		})
	}
}

// locateGroup adds up the queues of a group. In each partition of the stream, the one that is furthest behind counts.
func (p *pass) locateGroup(ctx context.Context, id streamID, r *reader) {
	queues, errs := make([]state.GroupProgress, r.queues), make([]error, r.queues)
	concurrently(len(queues), func(i int) {
		ref := state.QueueRef{Tenant: id.Tenant, Key: router.Partition{Index: uint16(i), Count: r.queues}.Key(r.Filter)}
		errs[i] = p.askLeader(ctx, ref.Tenant, ref.Key, wire.AskGroupProgress, &queues[i], func(shard uint32) any {
			return groupRequest{shard, ref}
		})
	})
	for i := range queues {
		q := &queues[i]
		if errs[i] != nil || q.StreamID != id.ID || len(q.Sources) != len(r.places) {
			r.unknown = true
			continue
		}
		r.Connected = r.Connected || q.Workers > 0
		r.add(state.StreamLag{Unread: q.Queued, OldestAt: q.OldestAt})
		for k, source := range q.Sources {
			if q.Reads(k) {
				r.places[k].include(source)
			}
		}
	}
}

func (p *place) include(s state.FeedSource) {
	if !p.known || cmp.Or(cmp.Compare(s.Next.Timeline, p.next.Timeline), cmp.Compare(s.Next.Offset, p.next.Offset)) < 0 {
		p.known, p.next, p.missed = true, s.Next, s.Missed
	}
	p.mostMissed = max(p.mostMissed, s.Missed)
}

func (s *Service) answerGroup(ctx context.Context, d *wire.Dec) ([]byte, error) {
	req, err := ask.Decode[groupRequest](d.B)
	if err != nil {
		return nil, err
	}
	rep, err := s.leading(ctx, req.Shard)
	if err != nil {
		return nil, err
	}
	progress, err := rep.State.GroupProgress(req.Ref)
	if err != nil {
		progress = state.GroupProgress{} // it names no stream, so only this group becomes unknown, not the whole shard
	}
	return json.Marshal(progress)
}
