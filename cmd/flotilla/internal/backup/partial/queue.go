package partial

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

func (r *run) createQueues(ctx context.Context) error {
	for _, key := range slices.Sorted(maps.Keys(r.queues)) {
		q := r.queues[key]
		if !r.selectsQueue(q) {
			continue
		}
		o, err := r.createQueue(ctx, key, q)
		if err != nil {
			return fmt.Errorf("%s: %w", r.queueLabel(q), err)
		}
		r.liveQueues[key] = o
	}
	return nil
}

func (r *run) queueLabel(q *savedQueue) string {
	return fmt.Sprintf("queue %.200q", r.renamed(q.name)+"/"+q.filter)
}

func (r *run) createQueue(ctx context.Context, key string, q *savedQueue) (Outcome, error) {
	home := q.parts[0]
	if home == nil || home.KeepS == 0 && len(r.members[key]) == 0 {
		r.leave(Queues, Skipped, 1, "%s exists only while it has members", r.queueLabel(q))
		return Skipped, nil
	}
	e := &view.ImportQueue{Undeclared: home.Declared == nil, KeepS: home.KeepS, NewQueue: view.NewQueue{
		Name: r.renamed(q.name), Filter: q.filter, Partitions: int(max(1, home.Partition.Count)), Strategy: home.Strategy.String(),
	}}
	if home.Declared != nil {
		e.SetOptions(view.QueueOptions(home.Declared.Options))
		e.Reserve = r.archive.roster.Reservation(r.tenant.ID, key) != nil ||
			e.Name != q.name && r.FeatureLevel >= cluster.FeatureReservedQueues
	}
	for i := range q.parts {
		if part := q.part(i); part != nil {
			e.TotalBytes += part.QueueBytes + cmp.Or(part.Declared, new(state.DeclaredView)).DeadLetterBytes
		}
	}
	if home.Feed != nil {
		if err := r.findStream(ctx, home.Feed.Stream); err != nil {
			return "", err
		}
		if err := r.placeGroup(q, e); err != nil {
			return r.refuseQueue(ctx, key, q, e, err)
		}
	}
	awaits, err := r.awaitsMembers(ctx, key, e)
	switch {
	case err != nil:
		return "", err
	case awaits:
		e.KeepS = command.NeverExpires // until the members bring the real one
	case e.KeepS == 0 && e.TotalBytes == 0:
		r.leave(Queues, Skipped, 1, "%s has no messages, and gets none of its members", r.queueLabel(q))
		return Skipped, nil
	case e.KeepS == 0:
		return r.refuseQueue(ctx, key, q, e, r.membersStayAway(key))
	}
	results, err := r.send(ctx, r.source("queue", key), view.ImportEntry{Queue: e})
	if err != nil {
		return "", err
	}
	o := r.settle(Queues, &results[0], "%s", r.queueLabel(q))
	if awaits && o.exists() {
		r.joined[key] = false
	} else if o == Restored && e.Undeclared && e.KeepS != command.NeverExpires {
		r.warn("a shared subscription that is not declared loses its messages unless a member joins within its keep time")
	}
	if o == Restored && e.DedupWindowS != 0 {
		r.warn(dedupWarning)
	}
	if o == Restored && !r.Whole() {
		r.warn("workers must subscribe to a restored queue again")
	}
	return o, nil
}

// refuseQueue counts a queue that lacks its stream or its members. That matters only if the queue is missing too.
func (r *run) refuseQueue(ctx context.Context, key string, q *savedQueue, e *view.ImportQueue, why error) (Outcome, error) {
	out, err := r.ask(ctx, r.source("queue", key), true, view.ImportEntry{Queue: e})
	if err != nil {
		return "", err
	}
	if outcomeOf(&out.Results[0]) == Restored {
		out.Results[0] = view.ImportResult{Outcome: view.ImportRefused, Problems: []string{why.Error()}}
	}
	return r.settle(Queues, &out.Results[0], "%s", r.queueLabel(q)), nil
}

// placeGroup starts a consumer group, in each partition of its stream, at the lowest position of its own partitions.
func (r *run) placeGroup(q *savedQueue, e *view.ImportQueue) error {
	home := q.parts[0].Feed
	move, _, err := r.mover(home.Stream, home.StreamID)
	if err != nil {
		return err
	}
	e.Stream = home.Stream
	for source := range home.Sources {
		var all []state.StreamPosition
		for i := range q.parts {
			if part := q.part(i); part != nil && part.Feed != nil && part.Feed.StreamID == home.StreamID && part.Feed.Reads(source) {
				all = append(all, move(source, part.Feed.Sources[source].Next))
			}
		}
		if len(all) == 0 { // the backup has caught the group while it was being created
			all = append(all, move(source, home.Sources[source].Next))
		}
		lowest := slices.MinFunc(all, func(a, b state.StreamPosition) int {
			return cmp.Or(cmp.Compare(a.Timeline, b.Timeline), cmp.Compare(a.Offset, b.Offset))
		})
		if slices.ContainsFunc(all, func(at state.StreamPosition) bool { return at != lowest }) {
			r.warn("a consumer group whose partitions had different positions gets some messages twice")
		}
		e.Positions = append(e.Positions, view.ImportPosition(lowest))
	}
	return nil
}

func (r *run) fillQueues(ctx context.Context, s *shard) error {
	for _, v := range r.queuesIn(s) {
		key, _ := router.CutPartition(v.Filter)
		q, o := r.queues[key], r.liveQueues[key]
		if !r.selectsQueue(q) {
			continue
		}
		if part := q.part(int(v.Partition.Index)); part == nil || part.Filter != v.Filter {
			o = Skipped // it is the remainder of a deleted queue
		}
		dead := cmp.Or(v.Declared, new(state.DeclaredView)).DeadLetters
		if !o.exists() {
			r.count(QueueMessages, o, int(v.Queue))
			r.count(DeadLetters, o, int(dead))
			continue
		}
		err := r.fillQueue(ctx, s, &v, QueueMessages)
		if err == nil && dead > 0 {
			err = r.fillQueue(ctx, s, &v, DeadLetters)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fillQueue restores the messages or the dead letters of a partition. Messages that a worker had are waiting again.
func (r *run) fillQueue(ctx context.Context, s *shard, v *state.ShareView, kind Kind) error {
	key, _ := router.CutPartition(v.Filter)
	q, ref := r.queues[key], state.QueueRef{Tenant: v.Tenant, Key: v.Filter, Dead: kind == DeadLetters}
	f := filler{run: r, kind: kind, label: r.queueLabel(q), from: r.source("queue", key)}
	f.next = view.ImportPartition{
		Kind: view.ImportIntoQueue, Name: r.renamed(q.name), Filter: q.filter, Partition: v.Partition.Index, Partitions: max(1, v.Partition.Count),
	}
	if ref.Dead {
		f.next.Kind = view.ImportIntoDeadLetters
	}
	if err := f.begin(ctx, r.liveQueues[key]); err != nil {
		return err
	}
	keepsExpired := v.Declared != nil && v.Declared.Options.DeadLetterExpired
	for from, number, more := uint64(0), uint32(0), true; more; {
		page, err := s.ReadQueue(ref, from, pageMessages, pageBytes)
		for i := 0; i < len(page.Entries) && err == nil; i++ {
			from, number = page.Entries[i].Seq+1, number+1
			err = f.putJob(ctx, s, &page.Entries[i], number, keepsExpired)
		}
		if err != nil {
			return err
		}
		more = page.More && len(page.Entries) > 0
	}
	return f.flush(ctx)
}

func (f *filler) putJob(ctx context.Context, s *shard, e *state.QueueEntry, number uint32, keepsExpired bool) error {
	if tooLarge(&e.Msg) {
		f.refuseTooLarge(f.kind, f.label, &e.Msg)
		return nil
	}
	m, err := s.convert(&e.Msg)
	switch {
	case err != nil:
		return err
	case f.kind == DeadLetters:
		m.Reason, m.Failures = e.Reason.String(), e.Failures
		m.DeadAtMS, m.Worker, m.Detail = e.DeadAt, e.Worker, e.Detail
	case f.age(s, m, e.ExpiresAt) && !keepsExpired && number > f.last:
		f.leave(f.kind, Expired, 1, "%s: the message to %.200q", f.label, m.Topic)
		return nil
	case e.Failures > 0:
		f.warn("the attempts of queued messages count from zero again")
	}
	m.Number = number
	return f.put(ctx, m, Restored)
}
