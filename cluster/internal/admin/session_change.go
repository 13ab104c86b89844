package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// An operator changes a session with the commands that a connection uses, under the session's current epoch. If
// the client is connected, its node makes the change. Otherwise the node that received the request does. A
// CONNECT raises the epoch, so a command that loses the race with it has no effect, and the request starts over.

// changeTimeout bounds a change whose context has no deadline.
const changeTimeout = 10 * time.Second

// sessionChange is a change to the session of one epoch. Exactly one of Subscribe, Unsubscribe and Purge is set.
type sessionChange struct {
	Tenant   string `json:"tenant,omitempty"`
	ClientID string `json:"client_id"`
	Epoch    uint64 `json:"epoch"`
	// By names the caller.
	By string `json:"by,omitempty"`

	Subscribe   *view.NewSubscription `json:"subscribe,omitempty"`
	Unsubscribe string                `json:"unsubscribe,omitempty"`
	// Purge is how long the purge may go on to start new commands.
	Purge time.Duration `json:"purge,omitempty"`
	// Seq limits the purge to one entry.
	Seq uint64 `json:"seq,omitempty"`
}

// question returns the request that carries the change. The purge of one entry has its own.
func (c *sessionChange) question() byte {
	if c.Seq != 0 {
		return wire.AskPurgeMessage
	}
	return wire.AskChangeSession
}

func (c *sessionChange) ref() command.SessionRef {
	return command.SessionRef{SessionKey: sessionKey(c.Tenant, c.ClientID), Epoch: c.Epoch}
}

// origin describes a change in the client's history.
func (c *sessionChange) origin() string { return "requested by " + c.By + " through the admin API" }

// changeResult is the outcome of one attempt.
type changeResult struct {
	// Refusal says why the change was not made.
	Refusal *view.Refusal `json:"refusal,omitempty"`
	// Retry says why the outcome is unknown, or that the session has another epoch by now.
	Retry string `json:"retry,omitempty"`

	Connected bool `json:"connected,omitempty"`
	QoS       byte `json:"qos,omitempty"`
	// Existed tells whether the session had the filter.
	Existed bool        `json:"existed,omitempty"`
	Purged  view.Purged `json:"purged,omitzero"`
}

// changeSession makes a change, and repeats it until it has an outcome or ctx ends. All three changes are safe
// to repeat.
func (ad *Admin) changeSession(ctx context.Context, c sessionChange) (changeResult, error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	c.Tenant = view.TenantOf(ctx)
	began, budget := time.Now(), c.Purge
	purged, hadFilter := uint64(0), false
	for {
		res := changeResult{}
		switch p, err := ad.sessionsOf(ctx, sessionQuery{ID: c.ClientID, Subs: budget == 0}); {
		case err != nil && !ad.lease.Held():
			return res, err
		case err != nil:
			res.Retry = err.Error() // the shard elects a leader
		case len(p.Items) == 0:
			return res, fmt.Errorf("session %q: %w", c.ClientID, view.ErrNotFound)
		default:
			c.Epoch = p.Items[0].Epoch
			hadFilter = hadFilter || p.hasFilter(c.Unsubscribe) // an attempt without an outcome may remove it
			res = ad.attemptChange(ctx, &c, p)
		}
		purged += res.Purged.Purged
		switch {
		case res.Refusal != nil:
			return res, res.Refusal
		case res.Retry == "":
			res.Purged.Purged, res.Existed = purged, res.Existed || hadFilter
			return res, nil
		case local.Sleep(ctx, lane.Retry) != nil || ad.Ctx.Err() != nil:
			return res, fmt.Errorf("%w: the change may have been made, and it is safe to repeat: %s", local.ErrNoLeader, res.Retry)
		case budget > 0:
			c.Purge = max(1, budget-time.Since(began))
		}
	}
}

// attemptChange makes a change on the node that is responsible for the only session in p.
func (ad *Admin) attemptChange(ctx context.Context, c *sessionChange, p *sessionPage) (res changeResult) {
	s := &p.Items[0]
	err := checkKafkaGroupChange(c, s)
	switch {
	case err != nil:
	case c.Purge > 0 && !s.Durable:
		err = view.Refuse(view.CodeConflict, "client %q has a clean session, which has no session queue: disconnect "+
			"the client to drop the messages that wait in its connection", c.ClientID)
	case s.Owner == nil && c.Subscribe != nil:
		res, err = ad.subscribeOffline(ctx, c, p)
	case s.Owner == nil && c.Purge > 0:
		res.Purged, err = ad.purge(ctx, c, 0)
	case s.Owner == nil:
		res, err = ad.unsubscribeOffline(ctx, c)
	case *s.Owner == ad.NodeID:
		return ad.changeConnected(ctx, c)
	default:
		var remote *changeResult
		if remote, err = ask.JSON[changeResult](ctx, ad.peers, *s.Owner, c.question(), c, local.ErrUnreachable); err == nil {
			return *remote
		}
	}
	return res.with(err)
}

// changeConnected makes a change through a connection of this node.
func (ad *Admin) changeConnected(ctx context.Context, c *sessionChange) changeResult {
	res := changeResult{Connected: true}
	err := ad.checkNotKafka(c)
	switch {
	case err != nil:
	case c.Subscribe != nil:
		var g session.Granted
		g, err = ad.server.SubscribeClient(ctx, c.ref(), subscribeRequest(c.Subscribe), c.origin())
		res.QoS, res.Existed = g.Code, g.Existed
	case c.Purge > 0:
		err = ad.server.SuspendDelivery(ctx, c.ref(), func(ctx context.Context, sentTo uint64) (err error) {
			res.Purged, err = ad.purge(ctx, c, sentTo)
			return err
		})
	default:
		res.Existed, err = ad.server.UnsubscribeClient(ctx, c.ref(), c.Unsubscribe, c.origin())
	}
	return res.with(err)
}

func (ad *Admin) answerChangeSession(ctx context.Context, d *wire.Dec) ([]byte, error) {
	var c sessionChange
	if json.Unmarshal(d.B, &c) != nil {
		return nil, wire.ErrMalformed
	}
	return json.Marshal(ad.changeConnected(ctx, &c))
}

// with adds the error of an attempt, which may be nil, to its result.
func (r changeResult) with(err error) changeResult {
	refused, ok := errors.AsType[*session.RefusedError](err)
	switch {
	case err == nil, errors.As(err, &r.Refusal):
	case !ok:
		r.Retry = err.Error()
	case refused.Code == mqtt.NotAuthorized:
		r.Refusal = &view.Refusal{Code: view.CodeForbidden, Detail: refused.Msg}
	case refused.Code == mqtt.QuotaExceeded:
		r.Refusal = &view.Refusal{Code: view.CodeLimitExceeded, Detail: refused.Msg}
	default:
		r.Refusal = &view.Refusal{Code: view.CodeInvalid, Detail: refused.Msg}
	}
	return r
}
