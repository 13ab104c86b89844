package admin

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// lagTimeout keeps a stream that is unavailable from holding up a list of shared subscriptions.
	lagTimeout = 3 * time.Second

	streamDeleted  = "its stream was deleted"
	streamReplaced = "its stream was deleted and created again: use flotilla share rewind to read the new one"
)

// measureGroups completes the consumer groups among some shared subscriptions. It describes each stream once.
func (ad *Admin) measureGroups(ctx context.Context, shares ...view.Share) {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	byStream := map[string][]*view.Share{}
	for i := range shares {
		if g := shares[i].Group; g != nil {
			byStream[g.Stream] = append(byStream[g.Stream], &shares[i])
		}
	}
	var wg sync.WaitGroup
	for name, groups := range byStream {
		wg.Go(func() {
			// This precedes the positions, so that a message which was read never counts as missed.
			parts, streamErr := ad.gateway.Streams().Describe(ctx, view.TenantOf(ctx), name)
			for _, share := range groups {
				wg.Go(func() {
					err := streamErr
					if err == nil || errors.Is(err, state.ErrNoStream) {
						err = ad.measureGroup(ctx, share, parts)
					}
					if g := share.Group; err != nil {
						g.Lag, g.Waiting = share.Queue, "its stream or its queue is unavailable, so the lag is unknown: "+err.Error()
					}
				})
			}
		})
	}
	wg.Wait()
}

// measureGroup takes, for each partition of the stream, the figures of the group's partition that is furthest behind.
// parts is empty if the stream does not exist.
func (ad *Admin) measureGroup(ctx context.Context, share *view.Share, parts []state.StreamView) error {
	feeds, queued, err := ad.groupFeeds(ctx, share)
	if err != nil {
		return err
	}
	g := share.Group
	g.Lag, g.Missed, g.Waiting = queued, 0, ad.whyUnfed(ctx, share, feeds, parts)
	exists := len(parts) > 0 && parts[0].ID == feeds[0].StreamID
	positions := []uint64{} // only the stream can turn offsets into positions
	for i := range feeds[0].Sources {
		var next, missed uint64
		for _, f := range feeds {
			if !f.Reads(i) {
				continue
			}
			at := f.Sources[i]
			if exists {
				if at, err = ad.nextStored(ctx, &parts[i], at); err != nil {
					return err
				}
			}
			next, missed = min(cmp.Or(next, at.Next.Offset), at.Next.Offset), max(missed, at.Missed)
		}
		if g.Missed += missed; exists {
			g.Lag += parts[i].End.Offset - min(parts[i].End.Offset, next)
			positions = append(positions, parts[i].Numbering.Position(next))
		}
	}
	g.Positions = positions
	return nil
}

// groupFeeds reads all partitions of a consumer group, and sums up their queues.
func (ad *Admin) groupFeeds(ctx context.Context, share *view.Share) (feeds []*state.FeedView, queued uint64, _ error) {
	for i := range max(share.Partitions, 1) {
		key := router.Partition{Index: uint16(i), Count: uint16(share.Partitions)}.Key(router.JoinShare(share.Name, share.Filter))
		a, err := ad.readQueue(ctx, queueQuestion{Ref: state.QueueRef{Tenant: view.TenantOf(ctx), Key: key}})
		if err != nil {
			return nil, 0, err
		}
		if f := a.Share.Feed; f == nil || i > 0 && f.StreamID != feeds[0].StreamID {
			return nil, 0, errors.New("a partition is being changed")
		}
		feeds, queued = append(feeds, a.Share.Feed), queued+a.Share.Queue
	}
	return feeds, queued, nil
}

// nextStored returns where a group's next read will start, after retention and restores.
func (ad *Admin) nextStored(ctx context.Context, p *state.StreamView, at state.FeedSource) (state.FeedSource, error) {
	if at.Next.Timeline > p.End.Timeline {
		return at, errors.New("the stream has lost the group's position in a recovery: use flotilla share rewind")
	}
	if at.Next.Timeline < p.End.Timeline {
		page, err := ad.gateway.Streams().ReadLeader(ctx, p.StreamRef, at.Next, 1, 1)
		if err != nil {
			return at, err
		}
		at.Next.Offset = page.Next.Offset - page.Gap - uint64(len(page.Messages))
	}
	gap := p.First.Offset - min(p.First.Offset, at.Next.Offset)
	at.Next.Offset, at.Missed = at.Next.Offset+gap, at.Missed+gap
	return at, nil
}

// whyUnfed returns view.ConsumerGroup.Waiting.
func (ad *Admin) whyUnfed(ctx context.Context, share *view.Share, feeds []*state.FeedView, parts []state.StreamView) string {
	for _, f := range feeds {
		switch {
		case len(parts) == 0:
			return streamDeleted
		case parts[0].ID != f.StreamID:
			if why := whyUnreadable(&parts[0].Config, share.Filter, command.QueueOptions(share.Declared.QueueOptions)); why != "" {
				return "its stream was deleted and created again, but " + why
			}
			return streamReplaced
		case f.DeadFull:
			return "its dead letters are at their limit: retry or purge them"
		case f.Full:
			return "its unfinished jobs have reached share.max_messages or share.max_bytes"
		}
		if err := ad.backfills.Shortage(view.TenantOf(ctx), f); err != nil {
			return err.Error()
		}
	}
	return ""
}
