package admin

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/origin"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/stream"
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

// SelectDelayed is DelayedMessages with a selector in place of q.Filter.
func (ad *Admin) SelectDelayed(ctx context.Context, sel view.DelayedSelector, q view.Query) (page view.Page[view.DelayedMessage], _ error) {
	scan, err := ad.scanDelayed(ctx, sel, q.After)
	if err != nil {
		return page, err
	}
	for i := range scan.parts {
		page.Count += int64(scan.parts[i].Messages)
	}
	if sel != (view.DelayedSelector{}) {
		page.Count = -1
	}
	page.Next, err = scan.run(ctx, q.Limit, func(p *scannedPartition, d *state.Delivery) (bool, error) {
		if !selectsDelayed(sel, &d.Msg) {
			return false, nil
		}
		var seconds uint32
		seconds, d.Msg.Topic, _ = router.SplitDelayed(d.Msg.Topic)
		m, err := ad.scannedMessage(ctx, &d.Msg)
		if errors.Is(err, origin.ErrPayloadGone) { // it was published or cancelled meanwhile
			return false, nil
		}
		due := time.UnixMilli(d.Msg.PublishedAt + int64(seconds)*1000).UTC()
		if d.ExpiresAt != 0 {
			due = *dateOf(d.ExpiresAt, p.page.Now, ad.Now())
		}
		page.Items = append(page.Items, view.DelayedMessage{
			ID:    fmt.Sprintf(delayedID, p.Partition.Index, p.next.Timeline, d.Seq, tenantChecksum(ctx)),
			DueAt: due, Held: d.ExpiresAt == 0, Retain: d.Msg.Retain, ClientID: d.Msg.Publisher, Username: d.Msg.Username, StoredMessage: m,
		})
		return true, err
	})
	return page, err
}

// scanDelayed checks a selector, and opens a scan of all delayed messages of the tenant.
func (ad *Admin) scanDelayed(ctx context.Context, sel view.DelayedSelector, after string) (*streamScan, error) {
	if _, err := ad.topicMatcher(sel.Filter); err != nil {
		return nil, err
	}
	parts, err := ad.gateway.Streams().Describe(ctx, view.TenantOf(ctx), router.DelayedStream)
	if errors.Is(err, state.ErrNoStream) {
		return new(streamScan), nil
	} else if err != nil {
		return nil, err
	}
	return ad.openScan(ctx, parts, view.TimeRange{}, after)
}

func selectsDelayed(sel view.DelayedSelector, m *command.Message) bool {
	_, topic, _ := router.SplitDelayed(m.Topic) // the shard has checked it
	return (sel.Filter == "" || router.Matches(sel.Filter, topic)) && (sel.ClientID == "" || sel.ClientID == m.Publisher) &&
		(sel.Username == "" || sel.Username == m.Username) && (sel.MessageID == "" || sel.MessageID == visibleID(m))
}

// cancelStep is how many delayed messages one request cancels. Their commands are in flight together.
const cancelStep = 2000

// CancelSelectedDelayed cancels the next delayed messages that match a selector. With dryRun it only counts them.
func (ad *Admin) CancelSelectedDelayed(ctx context.Context, sel view.DelayedSelector, after string, dryRun bool) (view.CancelledDelayed, error) {
	out := view.CancelledDelayed{DryRun: dryRun}
	switch {
	case sel == view.DelayedSelector{}:
		return out, view.Refuse(view.CodeInvalid, "select the messages with filter, client, user or message_id")
	case router.IsDelayed([]byte(sel.Filter)):
		return out, view.Refuse(view.CodeInvalid, "the filter applies to the real topic: remove $delayed/SECONDS/")
	}
	scan, err := ad.scanDelayed(ctx, sel, after)
	if err != nil {
		return out, err
	}
	var cmds []command.Stream
	out.NextCursor, err = scan.run(ctx, cancelStep, func(p *scannedPartition, d *state.Delivery) (bool, error) {
		if !selectsDelayed(sel, &d.Msg) {
			return false, nil
		}
		d.Msg = command.Message{} // the response has no payloads, so their size must not end the step
		cmds = append(cmds, command.Stream{Tenant: p.Tenant, Key: p.Key, Op: command.StreamCancel, Config: p.Config, Offset: d.Seq})
		return true, nil
	})
	if out.Count = len(cmds); err != nil || dryRun {
		return out, err
	}
	results, err := stream.Gather(len(cmds), func(i int) (bool, error) { return ad.gateway.ChangeStream(ctx, &cmds[i]) })
	for _, cancelled := range results {
		if !cancelled {
			out.Count--
		}
	}
	if out.Count < len(cmds) { // a message that has fallen due may now be held at the end of its partition
		out.NextCursor = scan.position()
	}
	return out, err
}

// prepareDelayed precedes an operator's publish to $delayed/.
func (ad *Admin) prepareDelayed(ctx context.Context, topic []byte) error {
	if err := ad.gateway.CheckDelay(topic); err != nil {
		return view.Refuse(view.CodeInvalid, "%v", err)
	}
	return refuseAs(view.CodeConflict, ad.gateway.PrepareDelayed(ctx, view.TenantOf(ctx)))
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
		return view.Refuse(view.CodeNotFound,
			"there is no delayed message %s: it may have been published or cancelled, or be held under a new ID", id)
	}
	return err
}
