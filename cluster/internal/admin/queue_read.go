package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/origin"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// A shard returns at most queueReadMessages of about queueReadBytes. A page of the API ends after queuePageBytes.
const queueReadMessages, queueReadBytes, queuePageBytes = 250, 128 << 10, 4 << 20

// queueMessageID is the ID of a message in the API, and the position in a list.
type queueMessageID struct {
	partition  uint16
	inbox, seq uint64
}

func (id queueMessageID) String() string {
	return fmt.Sprintf("%d-%d-%d", id.partition, id.inbox, id.seq)
}

func parseQueueMessageID(text string) (id queueMessageID, _ error) {
	if _, err := fmt.Sscanf(text, "%d-%d-%d", &id.partition, &id.inbox, &id.seq); err != nil || id.seq == 0 || id.String() != text {
		return id, view.Refuse(view.CodeInvalid, "%q is not an ID that flotilla share messages lists", text)
	}
	return id, nil
}

// QueueMessages lists the messages or dead letters of a shared subscription by partition, oldest first.
func (ad *Admin) QueueMessages(ctx context.Context, ref view.QueueRef, q view.Query) (view.Page[view.QueueMessage], error) {
	page := view.Page[view.QueueMessage]{Count: -1}
	var at queueMessageID
	parts, err := ad.queuePartitions(ctx, ref)
	if err == nil && q.After != "" {
		at, err = parseQueueMessageID(q.After)
	}
	if err != nil {
		return page, err
	}
	for bytes, limit := 0, max(1, q.Limit); int(at.partition) < len(parts); {
		part := parts[at.partition]
		a, err := ad.readQueue(ctx, queueQuestion{Ref: part, From: at.seq + 1, Limit: limit - len(page.Items) + 1})
		if err != nil {
			return page, err
		}
		for i := range a.Entries {
			if len(page.Items) == limit || bytes >= queuePageBytes {
				page.Next = page.Items[len(page.Items)-1].ID
				return page, nil
			}
			e := &a.Entries[i]
			at.inbox, at.seq = a.Inbox, e.Seq
			m, err := ad.queueMessage(ctx, part, at, e, a.Now)
			if errors.Is(err, origin.ErrPayloadGone) { // it has left the queue meanwhile
				continue
			}
			if err != nil {
				return page, err
			}
			page.Items, bytes = append(page.Items, m), bytes+len(m.PayloadBase64)+len(m.Topic)+len(e.Msg.Props)
		}
		if !a.More {
			at = queueMessageID{partition: at.partition + 1}
		}
	}
	return page, nil
}

func (ad *Admin) queueMessage(ctx context.Context, part state.QueueRef, id queueMessageID, e *state.QueueEntry, clock int64,
) (m view.QueueMessage, err error) {
	m = view.QueueMessage{
		ID: id.String(), Partition: int(id.partition), State: "queued", Member: e.Member, Failures: e.Failures,
		Reason: e.Reason.String(), ExpiresAt: dateOf(e.ExpiresAt, clock, ad.Now()),
	}
	if part.Dead {
		m.State, m.Worker, m.Detail = "dead", e.Worker, e.Detail
		if e.DeadAt != 0 {
			m.DeadAt = new(time.UnixMilli(e.DeadAt).UTC())
		}
	} else if e.Member != "" {
		m.State = "assigned"
	}
	if e.Msg.Body.Size != 0 {
		e.Msg.Content = ad.payloads.PartitionContent(part.Tenant, part.Key, &e.Msg)
	}
	m.StoredMessage, err = ad.scannedMessage(ctx, &e.Msg)
	return m, err
}

// queueHome checks a reference and describes partition 0.
func (ad *Admin) queueHome(ctx context.Context, ref view.QueueRef) (*state.ShareView, error) {
	if ref.Name == "" || strings.ContainsAny(ref.Name, "/+#") {
		return nil, view.Refuse(view.CodeInvalid, "a share name cannot be empty or contain /, + or #")
	}
	key := router.JoinShare(ref.Name, ref.Filter)
	if err := ad.checkFilter(ref.Filter); err != nil {
		return nil, err
	}
	if err := ad.checkFilter(key); err != nil {
		return nil, err
	}
	a, err := ad.readQueue(ctx, queueQuestion{Ref: state.QueueRef{Tenant: view.TenantOf(ctx), Key: key}})
	switch {
	case err != nil:
		return nil, err
	case a.Inbox == 0:
		return nil, fmt.Errorf("shared subscription %q: %w", key, view.ErrNotFound)
	case ref.Dead && a.Share.Declared == nil:
		return nil, notDeclared(ref.Name)
	}
	return &a.Share, nil
}

func (ad *Admin) queuePartitions(ctx context.Context, ref view.QueueRef) (parts []state.QueueRef, _ error) {
	home, err := ad.queueHome(ctx, ref)
	if err != nil {
		return nil, err
	}
	for p := home.Partition; p.Index < max(1, p.Count); p.Index++ {
		parts = append(parts, state.QueueRef{Tenant: home.Tenant, Key: p.Key(home.Filter), Dead: ref.Dead})
	}
	return parts, nil
}

// queueQuestion is the request of wire.AskQueue.
type queueQuestion struct {
	Shard uint32         `json:"shard"`
	Ref   state.QueueRef `json:"ref"`
	From  uint64         `json:"from"`
	Limit int            `json:"limit"`
}

// queueAnswer has an empty page if the partition does not exist. Now is the group's clock.
type queueAnswer struct {
	state.QueuePage
	Now int64 `json:"now"`
}

// readQueue reads linearizably from the local replica, or else from the leader. It waits through a split.
func (ad *Admin) readQueue(ctx context.Context, q queueQuestion) (a *queueAnswer, err error) {
	err = ad.groups.Read(ctx, func(routing *group.Routing) error {
		q.Shard = routing.SlotShard(router.KeySlot(q.Ref.Tenant, q.Ref.Key))
		here, err := routing.Local(q.Shard, func(r *group.Replica) (err error) {
			a, err = ad.localQueue(ctx, r, &q)
			return err
		})
		if here {
			return err
		}
		raw, err := json.Marshal(q)
		if err != nil {
			return err
		}
		if raw, err = routing.AskLeader(ctx, q.Shard, wire.AskQueue, raw); err != nil {
			return err
		}
		a, err = ask.Decode[queueAnswer](raw)
		return err
	})
	return a, err
}

func (ad *Admin) answerQueue(ctx context.Context, d *wire.Dec) ([]byte, error) {
	var q queueQuestion
	if json.Unmarshal(d.B, &q) != nil {
		return nil, wire.ErrMalformed
	}
	r := ad.groups.ServingReplica(q.Shard)
	if r == nil {
		return nil, local.ErrNoLeader
	}
	a, err := ad.localQueue(ctx, r, &q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

func (ad *Admin) localQueue(ctx context.Context, r *group.Replica, q *queueQuestion) (*queueAnswer, error) {
	if err := ad.awaitRead(ctx, r, false); err != nil {
		return nil, err
	}
	done, err := ad.lists.take(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	page, err := r.State.ReadQueue(q.Ref, q.From, min(q.Limit, queueReadMessages), queueReadBytes)
	if err != nil && !errors.Is(err, state.ErrNoQueue) {
		return nil, err
	}
	page.Share.Members = nil // thousands of them would not fit a frame
	now, _ := r.MessageNow()
	return &queueAnswer{QueuePage: page, Now: now}, nil
}
