package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

var errQueueFull = view.Refuse(view.CodeConflict, "the queue is full: retry its dead letters when the workers have caught up")

// RemoveQueueMessage deletes a dead letter, or a message that no member has.
func (ad *Admin) RemoveQueueMessage(ctx context.Context, ref view.QueueRef, id string) error {
	return ad.takeQueueMessage(ctx, ref, removalOf(ref), id)
}

// PurgeQueue deletes the dead letters, or the messages that no member has.
func (ad *Admin) PurgeQueue(ctx context.Context, ref view.QueueRef) (view.QueueResult, error) {
	return ad.takeQueueMessages(ctx, ref, removalOf(ref))
}

// RetryDeadLetters moves one dead letter to the end of its queue, or all of them if id is empty.
func (ad *Admin) RetryDeadLetters(ctx context.Context, name, filter, id string) (view.QueueResult, error) {
	ref := view.QueueRef{Name: name, Filter: filter, Dead: true}
	if id == "" {
		return ad.takeQueueMessages(ctx, ref, command.QueueRetry)
	}
	if err := ad.takeQueueMessage(ctx, ref, command.QueueRetry, id); err != nil {
		return view.QueueResult{}, err
	}
	return view.QueueResult{Messages: 1}, nil
}

func removalOf(ref view.QueueRef) command.QueueOp {
	if ref.Dead {
		return command.QueueRemoveDead
	}
	return command.QueueRemove
}

func (ad *Admin) takeQueueMessage(ctx context.Context, ref view.QueueRef, op command.QueueOp, text string) error {
	id, err := parseQueueMessageID(text)
	if err != nil {
		return err
	}
	parts, err := ad.queuePartitions(ctx, ref)
	res := command.Result{Code: command.NoMatch}
	if int(id.partition) < len(parts) {
		p := parts[id.partition]
		res, err = ad.queueStep(ctx, &command.Queue{Tenant: p.Tenant, Key: p.Key, Op: op, Inbox: id.inbox, Seq: id.seq})
	}
	switch {
	case err != nil || res.Dropped == 1:
		return err
	case res.Code == command.NoMatch:
		return fmt.Errorf("message %s of shared subscription %q: %w", text, ref.Name, view.ErrNotFound)
	case op == command.QueueRetry:
		return errQueueFull
	}
	return view.Refuse(view.CodeConflict,
		"message %s is assigned to a member: stop the workers and delete that member's session first (flotilla session rm)", text)
}

// takeQueueMessages handles the messages that each partition has when its turn comes, for about purgeTime.
func (ad *Admin) takeQueueMessages(ctx context.Context, ref view.QueueRef, op command.QueueOp) (out view.QueueResult, _ error) {
	parts, err := ad.queuePartitions(ctx, ref)
	began := time.Now()
	for _, p := range parts {
		a, err := ad.readQueue(ctx, queueQuestion{Ref: p})
		if err != nil {
			return out, err
		}
		refills := a.Share.Feed != nil && !ref.Dead // a second request would drop jobs that a group has read since
		for more := true; more; {
			if !refills && out.Messages > 0 && time.Since(began) >= purgeTime {
				out.More = true
				return out, nil
			}
			res, err := ad.queueStep(ctx, &command.Queue{Tenant: p.Tenant, Key: p.Key, Op: op, Inbox: a.Inbox, Until: a.End})
			if err != nil {
				return out, err
			}
			out.Messages += res.Dropped
			more, out.More = res.Code == command.NotEmpty, out.More || res.Code == command.Occupied
		}
	}
	if out.More && out.Messages == 0 {
		return out, errQueueFull
	}
	return out, err
}

func (ad *Admin) queueStep(ctx context.Context, c *command.Queue) (command.Result, error) {
	res, err := ad.commitQueue(ctx, c)
	if err == nil && c.Op != command.QueueRetry {
		ad.gateway.CountDropped(local.DropPurged, int(res.Dropped))
	}
	return res, err
}
