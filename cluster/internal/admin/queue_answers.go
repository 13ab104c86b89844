package admin

import (
	"cmp"
	"context"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// needNoMembers refuses explicit answers for a shared subscription whose members were not written for them.
func (ad *Admin) needNoMembers(ctx context.Context, ref view.QueueRef) error {
	share, _, err := ad.currentShare(ctx, view.TenantOf(ctx), router.JoinShare(ref.Name, ref.Filter))
	if err == nil && len(share.Members) > 0 {
		return hasMembers(ref.Name)
	}
	return err
}

func hasMembers(name string) error {
	return view.Refuse(view.CodeConflict, "shared subscription %q has members, which would not answer their jobs: "+
		"unsubscribe them, or stop them and remove their sessions with flotilla session rm", name)
}

// checkAckChange refuses a change of ExplicitAck that cannot be made, or that would silently end the order of a strategy.
func (ad *Admin) checkAckChange(ctx context.Context, ref view.QueueRef, home *state.ShareView, c *command.Queue) error {
	switch strategy := cmp.Or(c.Strategy, home.Strategy); {
	case c.Options.ExplicitAck == c.Previous.ExplicitAck:
		return nil
	case c.Previous.ExplicitAck:
		return view.Refuse(view.CodeConflict, "queue %q has explicit answers, which cannot be turned off: use another name", ref.Name)
	case ad.groups.View().FeatureLevel < local.FeatureAckChange:
		return view.Refuse(view.CodeConflict, "a change to explicit answers needs a finalized upgrade: see flotilla cluster finalize")
	case strategy > command.ShareRoundRobin:
		return view.Refuse(view.CodeConflict, "queue %q would lose the order that %s gives it: "+
			"to accept that, also set the strategy round_robin", ref.Name, strategy)
	}
	if err := ad.groups.ConfigureShards(ctx); err != nil { // a partition at an older feature level would restart its jobs
		return err
	}
	return ad.needNoMembers(ctx, ref) // the shard checks again, but only after the change may have reserved the name
}

// keysSpanTopics reports whether the jobs of one key can have different topics, which partitions would separate.
func keysSpanTopics(o command.QueueOptions) bool {
	return o.OrderKey != "" && o.OrderKey != command.OrderByTopic
}

// checkGroupKey refuses a consumer group whose stream does not keep the order of its keys. start may be nil.
func checkGroupKey(o command.QueueOptions, start *command.GroupStart) error {
	if start != nil && len(start.Positions) > 1 && keysSpanTopics(o) {
		return view.Refuse(view.CodeInvalid, "stream %q has several partitions, so it keeps only the order of each topic: use the order key %q",
			start.Stream, command.OrderByTopic)
	}
	return nil
}

func checkAnswerOptions(o command.QueueOptions, partitions uint16) error {
	_, badKey := command.ParseOrderKey(o.OrderKey)
	switch {
	case strings.ContainsAny(o.DeadLetterQueue, "/+#\x00") || !utf8.ValidString(o.DeadLetterQueue):
		return view.Refuse(view.CodeInvalid, "%q is not the name of a queue: a name has no /, + or #", o.DeadLetterQueue)
	case o.OrderKey == "":
	case badKey != nil:
		return view.Refuse(view.CodeInvalid, "order key %q: %v", o.OrderKey, badKey)
	case !o.ExplicitAck:
		return view.Refuse(view.CodeInvalid, "an order key needs explicit answers (--ack explicit)")
	case keysSpanTopics(o) && partitions > 1:
		return view.Refuse(view.CodeInvalid,
			"partitions divide a queue by topic, and would separate the jobs of a key: use one partition, or the order key %q", command.OrderByTopic)
	}
	return nil
}

// PauseQueue stops or restarts the assignment of jobs in each partition of a declared queue. After an error, some
// partitions may have changed, and the call can be repeated.
func (ad *Admin) PauseQueue(ctx context.Context, name, filter string, paused bool) error {
	op := command.QueueResume
	if paused {
		op = command.QueuePause
	}
	_, err := ad.controlQueue(ctx, view.QueueRef{Name: name, Filter: filter}, op)
	return err
}

// RetryNow ends the retry delays of a declared queue.
func (ad *Admin) RetryNow(ctx context.Context, name, filter string) (view.QueueResult, error) {
	return ad.controlQueue(ctx, view.QueueRef{Name: name, Filter: filter}, command.QueueRetryNow)
}

func (ad *Admin) controlQueue(ctx context.Context, ref view.QueueRef, op command.QueueOp) (out view.QueueResult, _ error) {
	parts, err := ad.queuePartitions(ctx, ref)
	if err != nil {
		return out, err
	}
	for _, p := range parts {
		a, err := ad.readQueue(ctx, queueQuestion{Ref: p})
		if err != nil {
			return out, err
		}
		res, err := ad.commitQueue(ctx, &command.Queue{Tenant: p.Tenant, Key: p.Key, Op: op, Inbox: a.Inbox})
		if err != nil {
			return out, err
		}
		if res.Code != command.OK {
			return out, notDeclared(ref.Name)
		}
		out.Messages += res.Dropped
	}
	return out, nil
}
