package admin

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/stream"
	"github.com/flotilla-mqtt/flotilla/cluster/origin"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// delayedID has the partition, the timeline, the offset and a checksum of the tenant. An ID from before a restore, or
// from another tenant, therefore cancels no other message.
const delayedID = "%d-%d-%d-%08x"

func tenantChecksum(ctx context.Context) uint32 {
	return crc32.ChecksumIEEE([]byte(view.TenantOf(ctx)))
}

// DelayedMessages lists the delayed messages whose real topics match q.Filter, in the order of their arrival.
func (ad *Admin) DelayedMessages(ctx context.Context, q view.Query) (page view.Page[view.DelayedMessage], _ error) {
	matches, err := ad.topicMatcher(q.Filter)
	if err != nil {
		return page, err
	}
	parts, err := ad.gateway.Streams().Describe(ctx, view.TenantOf(ctx), router.DelayedStream)
	if errors.Is(err, state.ErrNoStream) {
		return page, nil
	} else if err != nil {
		return page, err
	}
	for i := range parts {
		page.Count += int64(parts[i].Messages)
	}
	if q.Filter != "" {
		page.Count = -1
	}
	scan, err := ad.openScan(ctx, parts, view.TimeRange{}, q.After)
	if err != nil {
		return page, err
	}
	page.Next, err = scan.run(ctx, q.Limit, func(p *scannedPartition, d *state.Delivery) (bool, error) {
		if _, d.Msg.Topic, _ = router.SplitDelayed(d.Msg.Topic); !matches(d.Msg.Topic) { // the shard has checked it
			return false, nil
		}
		m, err := scannedMessage(&d.Msg)
		if errors.Is(err, origin.ErrPayloadGone) { // it was published or cancelled meanwhile
			return false, nil
		}
		page.Items = append(page.Items, view.DelayedMessage{
			ID:    fmt.Sprintf(delayedID, p.Partition.Index, p.next.Timeline, d.Seq, tenantChecksum(ctx)),
			DueAt: *dateOf(max(1, d.ExpiresAt), p.page.Now, ad.Now()), Retain: d.Msg.Retain, StoredMessage: m,
		})
		return true, err
	})
	return page, err
}

// CancelDelayed removes a delayed message. It succeeds only if the message will never be published.
func (ad *Admin) CancelDelayed(ctx context.Context, id string) error {
	var partition uint16
	var tenant uint32
	var at state.StreamPosition
	_, err := fmt.Sscanf(id, delayedID, &partition, &at.Timeline, &at.Offset, &tenant)
	if err != nil || id != fmt.Sprintf(delayedID, partition, at.Timeline, at.Offset, tenant) || partition >= router.DelayedPartitions {
		return view.Refuse(view.CodeInvalid, "%q is not the ID of a delayed message: flotilla delayed ls shows the IDs", id)
	}
	ref := stream.Ref(view.TenantOf(ctx), router.DelayedStream, &command.StreamConfig{Partitions: router.DelayedPartitions}, int(partition))
	p, err := ad.gateway.Streams().Partition(ctx, ref)
	cancelled := false
	if err == nil && tenant == tenantChecksum(ctx) && at.Timeline == p.End.Timeline && at.Offset > 0 && at.Offset < p.End.Offset {
		cancelled, err = ad.gateway.ChangeStream(ctx, &command.Stream{
			Tenant: p.Tenant, Key: p.Key, Op: command.StreamCancel, Config: p.Config, Offset: at.Offset,
		})
	}
	if err == nil && !cancelled || errors.Is(err, state.ErrNoStream) {
		return view.Refuse(view.CodeNotFound, "there is no delayed message %s: it may have been published or cancelled", id)
	}
	return err
}
