package gateway

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// shareRoom bounds how many messages a member of a share holds at a time. Four commits lie between an
// assignment and the share hearing of its acknowledgement. A small bound therefore limits the rate: eight
// members with 128 each reach only 20,000 messages/s.
const shareRoom = 512

// subscribe commits subscriptions and waits for their routes; of a shared one, for that of its home.
func (gw *Gateway) subscribe(ctx context.Context, ref command.SessionRef, subs []command.Subscription) ([]session.Granted, error) {
	if err := gw.AdmitFilters(ctx, ref.Tenant, subs); err != nil {
		return nil, err
	}
	cmd := command.Subscribe{Ref: ref, Subs: subs, Replay: true, ShareRoom: gw.sharers.window(ref)}
	cmd.RefuseNew = gw.limits.RefusesNewSubscriptions()
	l := gw.sessionLane(ref.SessionKey)
	res, index, err := gw.ProposeThrough(ctx, l, func(dst []byte) []byte { return command.AppendSubscribe(dst, &cmd) }, nil)
	if err != nil {
		return nil, err
	}
	if res.Code != command.OK || len(res.Codes) != len(subs) {
		return nil, refusal(res.Code)
	}
	if err := gw.Effective(ctx, l.Answerer(&res).Shard, index, res.Gate); err != nil {
		return nil, err
	}
	gw.sharers.note(ref, subs)
	replays := make(map[string]bool, len(res.Replays))
	for _, p := range res.Replays {
		replays[p.Filter] = true
	}
	granted := make([]session.Granted, len(subs))
	for i := range granted {
		granted[i] = session.Granted{Code: res.Codes[i], Inbox: subs[i].Inbox, Existed: i < len(res.Existed) && res.Existed[i]}
		granted[i].Replay = replays[subs[i].Filter]
		if !mqtt.ReasonCode(res.Codes[i]).Failed() {
			granted[i].Terms = subs[i].Terms
		} else if cmd.RefuseNew && !granted[i].Existed {
			granted[i].Reason = "the cluster has no memory for new subscriptions of persistent sessions"
			gw.limits.CountRefusedSubscription()
		}
	}
	return granted, nil
}

// Unsubscribe implements session.Sessions. Nobody waits for the gateways: the
// shard's log alone decides what is added to the session (I6).
func (gw *Gateway) Unsubscribe(ctx context.Context, ref command.SessionRef, filters []string) ([]byte, error) {
	cmd := command.Unsubscribe{Ref: ref, Filters: filters}
	res, _, err := gw.ProposeThrough(ctx, gw.sessionLane(ref.SessionKey), func(dst []byte) []byte { return command.AppendUnsubscribe(dst, &cmd) }, nil)
	if err != nil {
		return nil, err
	}
	if res.Code != command.OK || len(res.Codes) != len(filters) {
		return nil, refusal(res.Code)
	}
	return res.Codes, nil
}

// ChangeSuspension implements session.Sessions.
func (gw *Gateway) ChangeSuspension(ctx context.Context, ref command.SessionRef, step command.SuspensionStep, filters []string) ([]command.Subscription, error) {
	cmd := command.Unsubscribe{Ref: ref, Filters: filters, Step: step, At: gw.Now(), ShareRoom: gw.sharers.window(ref)}
	res, _, err := gw.ProposeThrough(ctx, gw.sessionLane(ref.SessionKey), func(dst []byte) []byte { return command.AppendUnsubscribe(dst, &cmd) }, nil)
	if err == nil && res.Code != command.OK {
		err = refusal(res.Code)
	}
	return res.Subs, err
}

// Ack implements session.Inbox.
func (gw *Gateway) Ack(ref command.SessionRef, a session.Ack, done func(error)) {
	delay, l := lane.AckDelay, gw.sessionLane(ref.SessionKey)
	window, member := gw.sharers.lastWindow(ref)
	if a.Progress && !member {
		return
	}
	if member && !a.Progress {
		if !window.Spare {
			delay = lane.ShareAckDelay
		}
		gw.resizeMember(l, ref, len(a.Done))
	}
	if len(a.Commands) > 0 { // a backend may be waiting for the receipt
		delay = lane.ShareAckDelay
	}
	if len(a.Denied) > 0 {
		giveBack(l, ref, a.Denied)
		a.Done = slices.DeleteFunc(slices.Clone(a.Done), func(seq uint64) bool { return slices.Contains(a.Denied, seq) })
	}
	if len(a.TooLarge) > 0 {
		cmd := command.GiveBack{Ref: ref, TooLarge: true}
		for _, seq := range a.TooLarge {
			cmd.Seqs = command.AppendSeq(cmd.Seqs, seq)
		}
		l.Push(func(dst []byte) []byte { return command.AppendGiveBack(dst, &cmd) }, nil) // if it fails, the entries stay
	}
	for _, job := range a.Returned {
		ackFailed(l, ref, job.Seq, job.Why)
	}
	if a.Rejected {
		for _, seq := range a.Done {
			ackFailed(l, ref, seq, command.FailedRejected)
		}
		a.Done = nil
	}
	if a.ClaimTo != 0 {
		cmd := command.Ack{Ref: ref, ClaimTo: a.ClaimTo}
		l.Push(func(dst []byte) []byte { return command.AppendAck(dst, &cmd) }, nil) // if it fails, so does the next
	}
	l.AckMember(ref, a, int(window.Size), delay, done)
}

// ackFailed returns an entry to its declared queue, or finishes it if it has none. If the lane is reset, the entry stays.
func ackFailed(l *lane.Lane, ref command.SessionRef, seq uint64, why command.Failure) {
	cmd := command.Ack{Ref: ref, Done: command.AppendSeq(nil, seq), Failure: why}
	l.Push(func(dst []byte) []byte { return command.AppendAck(dst, &cmd) }, nil)
}

// giveBack returns denied entries to their shares, and finishes the rest of them. Lane.Ack cannot do that:
// its acknowledgements overtake the commands of their batch. If the lane is reset, the entries stay.
func giveBack(l *lane.Lane, ref command.SessionRef, denied []uint64) {
	var seqs []command.Range
	for _, seq := range denied {
		seqs = command.AppendSeq(seqs, seq)
	}
	if l.Push(func(dst []byte) []byte { return command.AppendGiveBack(dst, &command.GiveBack{Ref: ref, Seqs: seqs}) }, nil) {
		l.Push(func(dst []byte) []byte { return command.AppendAck(dst, &command.Ack{Ref: ref, Done: seqs}) }, nil)
	}
}

// sessionLane returns the lane to the shard of a session.
func (gw *Gateway) sessionLane(key command.SessionKey) *lane.Lane {
	return gw.groups.Routing().SessionLane(key)
}

// Propose is ProposeThrough for the current lane of a shard. A command for a key must use LaneOf instead,
// because a split can move the key at any time.
func (gw *Gateway) Propose(ctx context.Context, shard uint32, encode func([]byte) []byte, late func(command.Result)) (command.Result, uint64, error) {
	return gw.ProposeThrough(ctx, gw.groups.Lane(shard), encode, late)
}

// ProposeThrough puts a command into a lane and waits for its outcome. The index refers to the log of the shard
// that Lane.Answerer names. late is called if the outcome arrives after ctx has ended; it may be nil.
func (gw *Gateway) ProposeThrough(ctx context.Context, l *lane.Lane, encode func([]byte) []byte, late func(command.Result)) (command.Result, uint64, error) {
	if !gw.Serves() {
		return command.Result{}, 0, session.ErrUnavailable
	}
	type outcome struct {
		res   command.Result
		index uint64
		err   error
	}
	ch := make(chan outcome, 1)
	var settled atomic.Bool // by the outcome or by the end of ctx, whichever came first
	var undo lane.DoneFn
	if late != nil {
		undo = func(res command.Result, _ uint64, err error) {
			if err == nil {
				late(res)
			}
		}
	}
	err := l.AddLate(ctx, encode, func(res command.Result, index uint64, err error) {
		if settled.CompareAndSwap(false, true) {
			ch <- outcome{res, index, err}
		} else if undo != nil {
			undo(res, index, err)
		}
	}, undo)
	if err != nil {
		return command.Result{}, 0, fmt.Errorf("%w: %w", session.ErrUnavailable, err)
	}
	var o outcome
	select {
	case o = <-ch:
	case <-ctx.Done():
		if settled.CompareAndSwap(false, true) {
			return command.Result{}, 0, fmt.Errorf("%w: %w", session.ErrUnavailable, context.Cause(ctx))
		}
		o = <-ch
	}
	if o.err != nil {
		return o.res, o.index, fmt.Errorf("%w: %w", session.ErrUnavailable, o.err)
	}
	return o.res, o.index, nil
}

// awaitReplica waits until the local replica of a shard, if there is one, has applied index.
func (gw *Gateway) awaitReplica(ctx context.Context, shard uint32, index uint64) error {
	if r := gw.groups.ServingReplica(shard); r != nil {
		if err := r.Group.WaitApplied(ctx, index); err != nil {
			return fmt.Errorf("%w: %w", session.ErrUnavailable, err)
		}
	}
	return nil
}

// refusal turns the code of a failed command into an error of package session.
func refusal(code command.ResultCode) error {
	switch code {
	case command.StaleEpoch, command.UnknownSession:
		return session.ErrStale
	case command.Full:
		return session.ErrRefused(mqtt.QuotaExceeded, "quota exceeded")
	case command.WrongUser:
		// The client reads only the refusal. The rest is for the log.
		return fmt.Errorf("%w: its session belongs to another user; flotilla session show reports that user, and "+
			"flotilla session rm frees the ID", session.ErrRefused(mqtt.ClientIdentifierNotValid, "client ID is not allowed"))
	case command.NotAsleep:
		return session.ErrRefused(mqtt.ImplementationSpecificError, "the client ID has no sleeping session")
	case command.Invalid:
		return session.ErrRefused(mqtt.ImplementationSpecificError, "invalid command")
	default:
		return session.ErrUnavailable
	}
}
