package admin

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// importContainers creates the streams and queues of a request. It returns the bytes that the new ones announce.
func (ad *Admin) importContainers(ctx context.Context, in *view.Import, results []view.ImportResult) (announced uint64, err error) {
	for i, item := range in.Entries {
		var bytes uint64
		switch {
		case item.Stream != nil:
			results[i], err = ad.importStream(ctx, in, item.Stream)
			bytes = item.Stream.TotalBytes
		case item.Queue != nil:
			results[i], err = ad.importQueue(ctx, in, item.Queue)
			bytes = item.Queue.TotalBytes
		default:
			continue
		}
		if refusal, ok := errors.AsType[*view.Refusal](err); ok {
			results[i] = view.ImportResult{Outcome: view.ImportRefused, Problems: []string{refusal.Detail}}
		} else if err != nil {
			return 0, importError(err)
		}
		if results[i].Outcome == view.ImportCreated {
			announced += bytes
		}
	}
	return announced, nil
}

func (ad *Admin) importStream(ctx context.Context, in *view.Import, s *view.ImportStream) (res view.ImportResult, _ error) {
	s.Partitions = cmp.Or(s.Partitions, 1)
	if err := ad.checkStream(&s.NewStream); err != nil {
		return res, err
	}
	c := command.Stream{Tenant: view.TenantOf(ctx), Key: router.StreamKey(s.Name), Op: command.StreamCreate}
	home, err := ad.gateway.Streams().Home(ctx, c.Tenant, s.Name)
	switch c.Config = home.Config; {
	case errors.Is(err, state.ErrNoStream) && s.Finish:
		return res, view.Refuse(view.CodeConflict, "stream %q was deleted during its import", s.Name)
	case errors.Is(err, state.ErrNoStream):
		res.Outcome, err = view.ImportCreated, ad.admitStream(ctx, &s.NewStream)
		c.Config = command.StreamConfig{
			ID: command.ImportedStreamID(sourceOf(in), rand.Uint32()), Filter: s.Filter, Partitions: uint16(s.Partitions),
			MaxAgeS: s.MaxAgeS, MaxBytes: s.MaxBytes, DedupS: s.DedupWindowS, CreatedAt: ad.Now(), Restoring: true,
		}
		ad.keepOriginalID(&c, s.Original)
	case c.Config.ImportedFrom(sourceOf(in)):
		// An update also reaches the partitions that an interrupted request has not waited for.
		res.Outcome, c.Op, c.Config.Restoring = view.ImportRepeated, command.StreamUpdate, !s.Finish
		c.Keep.MaxAge, c.Keep.MaxBytes, c.Keep.Dedup = true, true, true
	case c.Config.Restoring:
		return res, unfinishedStream(s.Name)
	default:
		res.Outcome = view.ImportKept
	}
	res.StreamID = strconv.FormatUint(c.Config.ID, 16)
	if err == nil && !in.DryRun && res.Outcome != view.ImportKept {
		home, err = ad.commitImportedStream(ctx, &c, s)
		if err == nil && s.Finish {
			res.Problems, err = ad.reconnectGroups(ctx, s.Name)
		}
	}
	res.Timeline, res.FirstPosition = home.End.Timeline, home.Config.FirstPosition
	return res, err
}

// keepOriginalID gives a stream that c creates the ID of its original, so that the cursors of that one stay valid.
func (ad *Admin) keepOriginalID(c *command.Stream, original *view.OriginalStream) {
	if original == nil || ad.groups.View().FeatureLevel < local.FeatureStreamSuccessors {
		return
	}
	if id, err := strconv.ParseUint(original.ID, 16, 64); err == nil && id != 0 {
		c.Config.ID, c.Config.Import, c.Timeline = id, c.Config.ID, original.Timeline+1
	}
}

// commitImportedStream chooses the positions for a command, and returns the home after it.
func (ad *Admin) commitImportedStream(ctx context.Context, c *command.Stream, s *view.ImportStream) (home state.StreamView, _ error) {
	unused, reused, err := ad.gateway.Streams().UnusedPosition(ctx, c.Tenant, s.Name)
	switch {
	case err != nil:
		return home, err
	case c.Op == command.StreamUpdate:
		c.Base = unused
	case s.Renamed && reused && ad.groups.View().FeatureLevel >= local.FeatureStreamSuccessors:
		c.Config.FirstPosition = unused
	}
	changed, err := ad.gateway.ChangeStream(ctx, c)
	if err == nil {
		home, err = ad.gateway.Streams().Home(ctx, c.Tenant, s.Name)
	}
	if err == nil && (!changed || !home.Config.Is(&c.Config)) {
		err = errors.New("the stream was created or deleted at the same time")
	}
	return home, err
}

func (ad *Admin) importQueue(ctx context.Context, in *view.Import, q *view.ImportQueue) (res view.ImportResult, _ error) {
	ref := view.QueueRef{Name: q.Name, Filter: q.Filter}
	c := command.Queue{
		Tenant: view.TenantOf(ctx), Key: router.JoinShare(q.Name, q.Filter), Op: command.QueueDeclare, Source: sourceOf(in),
		Options: command.QueueOptions(q.Options(nil)), Strategy: command.ShareStrategyNamed(q.Strategy),
		Partitions: uint16(max(1, q.Partitions)), Plain: q.Undeclared, KeepS: q.KeepS,
	}
	home, err := ad.queueHome(ctx, ref)
	if res.Outcome = view.ImportCreated; err == nil {
		res.Outcome, err = ad.existingQueueOutcome(ctx, &c, home)
	} else if errors.Is(err, view.ErrNotFound) {
		err = ad.admitQueue(ctx, ref, c.Partitions)
	}
	if err == nil && res.Outcome == view.ImportCreated {
		if c.Group, err = ad.importedGroup(ctx, q, in.DryRun); err == nil {
			err = cmp.Or(checkQueueOptions(c.Options, c.Partitions), checkGroupKey(c.Options, c.Group))
		}
	}
	if err != nil || in.DryRun || res.Outcome == view.ImportKept {
		return res, err
	}
	if q.Reserve && !q.Undeclared {
		if err := ad.access.ReserveQueue(ctx, c.Key, true); err != nil {
			return res, err
		}
	}
	committed, err := ad.commitQueue(ctx, &c) // a repeat changes nothing, but waits for the partitions
	if committed.Code != command.OK {
		res.Outcome = view.ImportKept
	}
	return res, err
}

// existingQueueOutcome predicts what the shard makes of an import for a shared subscription that exists.
func (ad *Admin) existingQueueOutcome(ctx context.Context, c *command.Queue, home *state.ShareView) (string, error) {
	check := command.Import{
		Key: command.SessionKey{Tenant: c.Tenant, ClientID: c.Key}, Source: c.Source, Into: command.IntoQueue, Mode: command.ImportDryRun,
	}
	switch res, _, err := ad.gateway.CommitImport(ctx, &check, nil); {
	case err != nil, res.Code == command.OK:
		return view.ImportRepeated, err
	case res.Code != command.Occupied:
		return "", errors.New("the queue was deleted or moved at the same time")
	case c.Plain || home.Declared != nil || max(1, home.Partition.Count) != c.Partitions:
		return view.ImportKept, nil
	}
	return view.ImportCreated, nil
}

// importedGroup returns the start of a consumer group, or nil for another queue. The positions may be beyond the end of a
// stream that is being restored. In a dry run, that stream does not exist yet.
func (ad *Admin) importedGroup(ctx context.Context, q *view.ImportQueue, dryRun bool) (start *command.GroupStart, _ error) {
	switch {
	case q.From != "", q.Stream == "" && len(q.Positions) > 0, q.Stream != "" && q.Undeclared:
		return nil, view.Refuse(view.CodeInvalid, "an imported consumer group is declared, and has positions instead of from")
	case q.Stream == "":
		return start, nil
	case q.DeadLetterOverflow:
		return nil, groupNeverOverflows()
	}
	home, err := ad.gateway.Streams().Home(ctx, view.TenantOf(ctx), q.Stream)
	switch {
	case errors.Is(err, state.ErrNoStream) && dryRun:
		return start, nil
	case errors.Is(err, state.ErrNoStream):
		return nil, view.Refuse(view.CodeConflict, "its stream %q does not exist", q.Stream)
	case err != nil:
		return nil, err
	case len(q.Positions) != int(home.Config.Partitions) || !router.Covers(home.Config.Filter, q.Filter):
		return nil, view.Refuse(view.CodeConflict, "its positions or its filter do not fit stream %q", q.Stream)
	}
	start = &command.GroupStart{Stream: home.Name, StreamID: home.ID, Epoch: uint64(ad.Now())}
	for _, at := range q.Positions {
		start.Positions = append(start.Positions, command.FeedPosition(at))
	}
	return start, nil
}

// convertPartition fills an entry. One bad message fails the request, because a stream cannot leave out a position.
func (ad *Admin) convertPartition(ctx context.Context, r *importRules, e *importEntry, p *view.ImportPartition, dryRun bool) error {
	c, part := &e.cmd, router.Partition{Index: p.Partition, Count: p.Partitions}
	home := router.JoinShare(p.Name, p.Filter)
	switch c.Into = command.IntoQueue; p.Kind {
	case view.ImportIntoStream:
		c.Into, c.Base, c.Now, home = command.IntoStream, p.Base, ad.Now(), router.StreamKey(p.Name)
		c.Numbering = p.Numbering
		for _, end := range p.Forks { // only a stream that has kept its ID uses them
			c.Forks = append(c.Forks, command.FeedPosition(end))
		}
	case view.ImportIntoDelayed:
		c.Into, home = command.IntoDelayed, router.StreamKey(router.DelayedStream)
	case view.ImportIntoDeadLetters:
		c.Into = command.IntoDeadLetters
	}
	if c.Key.ClientID = part.Key(home); part.Index >= part.Count {
		return view.Refuse(view.CodeInvalid, "%.200q has no partition %d", home, part.Index)
	}
	last := uint32(0)
	for i := range p.Messages {
		m := &p.Messages[i]
		if m.Number <= last || m.State != "" {
			return view.Refuse(view.CodeInvalid, "the messages of %.200q need numbers that grow from 1, and no state", home)
		}
		err := r.wellFormed(m)
		if c.Into == command.IntoDelayed {
			err = cmp.Or(err, checkDelayedTarget(m.Topic))
		}
		if err != nil {
			return view.Refuse(view.CodeConflict, "message %d of %.200q: %v", m.Number, home, err)
		}
		r.add(e, m)
		last, c.Messages[i].DueMS, c.Messages[i].Failures = m.Number, m.DueMS, m.Failures
		c.Messages[i].DeadAt, c.Messages[i].Worker, c.Messages[i].Detail = m.DeadAtMS, m.Worker, m.Detail
		for why := state.DeadReason(1); why.String() != "" && m.Reason != ""; why++ {
			if why.String() == m.Reason {
				c.Messages[i].Reason = uint32(why)
			}
		}
	}
	if c.Into == command.IntoDelayed && !dryRun {
		return importError(ad.gateway.PrepareDelayed(ctx, c.Key.Tenant))
	}
	return nil
}

// checkDelayedTarget keeps an import from publishing under the broker's topics. The shard refuses a malformed delay.
func checkDelayedTarget(topic string) error {
	if _, target, _ := router.SplitDelayed([]byte(topic)); session.BrokerTopic(target) {
		return errBrokerTopic
	}
	return nil
}
