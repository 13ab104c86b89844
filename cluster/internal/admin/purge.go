package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// purgeTime is how long a purge starts new commands. It leaves the last one time to commit before the
	// request times out.
	purgeTime = 5 * time.Second
	// purgeRecords is how many messages of one purge get their own record. More would hide the rest of
	// the client's history.
	purgeRecords = 100
	// recordField is the length to which the journal cuts a topic or a client ID.
	recordField = 1024
)

// purgeQuestion asks a shard for the next part of a purge.
type purgeQuestion struct {
	Shard uint32 `json:"shard"`
	state.PurgeQuery
	// Records is how many of the messages the answer describes.
	Records int `json:"records,omitempty"`
}

// purgeAnswer is the answer to a purgeQuestion.
type purgeAnswer struct {
	state.PurgePlan
	Records []journal.Record `json:"records,omitempty"`
}

// PurgeInbox drops the messages in the queue of a persistent session, and returns after the commit. by names
// the caller in the client's history.
func (ad *Admin) PurgeInbox(ctx context.Context, clientID, by string) (view.Purged, error) {
	res, err := ad.changeSession(ctx, sessionChange{ClientID: clientID, By: by, Purge: purgeTime})
	if err != nil {
		return view.Purged{}, err
	}
	res.Purged.ClientID = clientID
	return res.Purged, nil
}

// PurgeInboxMessage is PurgeInbox for the one message with a sequence number.
func (ad *Admin) PurgeInboxMessage(ctx context.Context, clientID string, seq uint64, by string) (view.Purged, error) {
	if seq == 0 || seq > math.MaxInt64 {
		return view.Purged{}, view.Refuse(view.CodeInvalid, "%d is not a sequence number: see flotilla session inbox", seq)
	}
	res, err := ad.changeSession(ctx, sessionChange{ClientID: clientID, By: by, Purge: purgeTime, Seq: seq})
	if err != nil {
		return view.Purged{}, err
	}
	if res.Purged.Purged == 0 {
		return view.Purged{}, fmt.Errorf("message %d in the queue of session %q: %w", seq, clientID, view.ErrNotFound)
	}
	res.Purged.ClientID = clientID
	return res.Purged, nil
}

// purge acknowledges the entries of an inbox in place of the client, a part with each command. The session has
// no connection, or one that sends nothing after sentTo. The result also counts what was purged before an error.
func (ad *Admin) purge(ctx context.Context, c *sessionChange, sentTo uint64) (out view.Purged, _ error) {
	q := purgeQuestion{PurgeQuery: state.PurgeQuery{Ref: c.ref(), SentTo: sentTo}, Records: purgeRecords}
	if c.Seq != 0 {
		q.From, q.Until, q.SentShared = c.Seq, c.Seq+1, true
	}
	defer func() { ad.recordPurge(c, out.Purged, uint64(purgeRecords-q.Records)) }()
	for began := time.Now(); ; {
		plan, err := ad.planPurge(ctx, &q)
		if err != nil {
			return out, err
		}
		if c.Seq != 0 && plan.Skipped > 0 {
			return out, view.Refuse(view.CodeConflict, "message %d is a large payload in flight, or belongs to a shared "+
				"subscription: stop the client and try again; a shared message returns to its queue after "+
				"share.return_after, where flotilla share remove deletes it", c.Seq)
		}
		if plan.Count > 0 {
			ack := command.Ack{Ref: q.Ref, SentTo: sentTo, Done: plan.Done, Received: plan.Received}
			if err := ad.commitPurge(ctx, &ack); err != nil {
				return out, err
			}
		}
		for i := range plan.Records {
			r := &plan.Records[i]
			r.Detail = c.origin() + r.Detail
			ad.recordPurged(c, r)
		}
		q.From, q.Until, q.Records = plan.Next, plan.Until, q.Records-len(plan.Records)
		out = view.Purged{Purged: out.Purged + plan.Count, Remaining: plan.Remaining, More: plan.Next < plan.Until}
		if !out.More || time.Since(began) >= c.Purge {
			return out, nil
		}
	}
}

// commitPurge waits for the outcome even if the client disconnects, which cancels ctx. The command would still be
// applied, and its messages would be neither counted nor reported.
func (ad *Admin) commitPurge(ctx context.Context, ack *command.Ack) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(changeTimeout)
	}
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	defer cancel()
	return ad.gateway.CommitAck(ctx, ack)
}

// recordPurge counts the messages of a purge, and summarizes in the history those that have no record yet.
func (ad *Admin) recordPurge(c *sessionChange, purged, recorded uint64) {
	if purged == 0 {
		return
	}
	ad.gateway.CountDropped(local.DropPurged, int(purged))
	ad.Log.Info("purged a session queue", zap.String("tenant", command.TenantName(c.Tenant)), zap.String("client", c.ClientID),
		zap.Uint64("messages", purged), zap.String("actor", c.By))
	if rest := purged - recorded; rest > 0 {
		ad.recordPurged(c, &journal.Record{Flags: journal.Summary, Count: uint32(min(rest, math.MaxUint32)), Detail: c.origin()})
	}
}

func (ad *Admin) recordPurged(c *sessionChange, r *journal.Record) {
	r.Kind, r.Reason, r.Tenant, r.Client = journal.Dropped, local.DropPurged, c.Tenant, c.ClientID
	r.Flags |= journal.Tallied
	if ad.Journal.Messages() && !slices.Contains(setting.JournalExcludes(ad.groups.View()), command.TenantName(c.Tenant)) {
		ad.Journal.Append(r)
	}
}

// planPurge asks the local replica of the session's shard, or else its leader. It waits through a split.
func (ad *Admin) planPurge(ctx context.Context, q *purgeQuestion) (a *purgeAnswer, err error) {
	err = ad.groups.Read(ctx, func(routing *group.Routing) error {
		q.Shard = routing.SessionShard(q.Ref.SessionKey)
		here, err := routing.Local(q.Shard, func(r *group.Replica) (err error) {
			a, err = ad.localPurgePlan(ctx, r, q)
			return err
		})
		if here {
			return err
		}
		raw, err := json.Marshal(q)
		if err != nil {
			return err
		}
		if raw, err = routing.AskLeader(ctx, q.Shard, wire.AskPlanPurge, raw); err != nil {
			return err
		}
		a, err = ask.Decode[purgeAnswer](raw)
		return err
	})
	return a, err
}

func (ad *Admin) answerPlanPurge(ctx context.Context, d *wire.Dec) ([]byte, error) {
	var q purgeQuestion
	if json.Unmarshal(d.B, &q) != nil {
		return nil, wire.ErrMalformed
	}
	r := ad.groups.ServingReplica(q.Shard)
	if r == nil {
		return nil, local.ErrNoLeader
	}
	a, err := ad.localPurgePlan(ctx, r, &q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

// localPurgePlan reads linearizably. A replica that lags would miss acknowledged messages, and would not know
// how far the last connection has sent.
func (ad *Admin) localPurgePlan(ctx context.Context, r *group.Replica, q *purgeQuestion) (*purgeAnswer, error) {
	index, err := ad.readIndex(ctx, r.ID)
	if err == nil {
		err = r.Group.WaitApplied(ctx, index)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: shard %d: %w", local.ErrNoLeader, r.ID, err)
	}
	a := new(purgeAnswer)
	a.PurgePlan, err = r.State.PlanPurge(q.PurgeQuery, func(d *state.Delivery, sent bool) {
		if len(a.Records) < min(q.Records, purgeRecords) {
			a.Records = append(a.Records, purgedRecord(r.ID, d, sent))
		}
	})
	return a, err
}

// purgedRecord describes a purged message for the history.
func purgedRecord(shard uint32, d *state.Delivery, sent bool) journal.Record {
	m := &d.Msg
	r := journal.Record{
		ID: recording.ID(m), Shard: shard, Sequence: d.Seq, QoS: d.QoS, Size: uint32(m.PayloadSize()),
		Topic: string(m.Topic[:min(len(m.Topic), recordField)]), Publisher: m.Publisher[:min(len(m.Publisher), recordField)],
	}
	if sent {
		r.Detail = "; the message was in flight, so the client may have received it"
	}
	return r
}
