package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// AddSubscription subscribes a client that is connected or has a persistent session. It returns when the
// subscription is in effect on every node. by names the caller in the client's history.
func (ad *Admin) AddSubscription(ctx context.Context, clientID string, sub view.NewSubscription, by string) (view.Subscribed, error) {
	if err := checkFilter(sub.Filter); err != nil {
		return view.Subscribed{}, err
	}
	res, err := ad.changeSession(ctx, sessionChange{ClientID: clientID, By: by, Subscribe: &sub})
	if err != nil {
		return view.Subscribed{}, err
	}
	filter := router.CanonicalFilter(sub.Filter)
	return view.Subscribed{ClientID: clientID, Filter: filter, QoS: res.QoS, Existed: res.Existed, Connected: res.Connected}, nil
}

// RemoveSubscription unsubscribes a client, and returns after the commit. by names the caller in the client's
// history.
func (ad *Admin) RemoveSubscription(ctx context.Context, clientID, filter, by string) (view.Unsubscribed, error) {
	if err := checkFilter(filter); err != nil {
		return view.Unsubscribed{}, err
	}
	c := sessionChange{ClientID: clientID, By: by, Unsubscribe: router.CanonicalFilter(filter)}
	res, err := ad.changeSession(ctx, c)
	if err != nil {
		return view.Unsubscribed{}, err
	}
	if !res.Existed {
		return view.Unsubscribed{}, fmt.Errorf("subscription %q of client %q: %w", filter, clientID, view.ErrNotFound)
	}
	return view.Unsubscribed{ClientID: clientID, Filter: c.Unsubscribe}, nil
}

// checkFilter checks the syntax of a filter. The limits are left to the node that makes the change.
func checkFilter(filter string) error {
	if err := router.CheckFilter(router.CanonicalFilter(filter), 0, 0); err != nil {
		return view.Refuse(view.CodeInvalid, "filter %.200q: %v", filter, err)
	}
	return nil
}

// hasFilter reports whether the only session of a page has a filter.
func (p *sessionPage) hasFilter(filter string) bool {
	return len(p.Subs) > 0 && slices.ContainsFunc(p.Subs[0], func(s view.Subscription) bool { return s.Filter == filter })
}

// subscriptionID returns the identifier of a subscription of the only session of a page, or 0. The page has it
// among the options.
func (p *sessionPage) subscriptionID(filter string) uint32 {
	for _, s := range slices.Concat(p.Subs...) {
		if _, text, ok := strings.Cut(s.Options, "id="); ok && s.Filter == filter {
			id, _ := strconv.ParseUint(text, 10, 32) // it is the last option
			return uint32(id)
		}
	}
	return 0
}

// subscribeOffline subscribes the only session of p, which has no connection. The shard remembers that the
// subscription needs its retained messages, and the next connection sends them.
func (ad *Admin) subscribeOffline(ctx context.Context, c *sessionChange, p *sessionPage) (changeResult, error) {
	sub, err := ad.server.Subscription(subscribeRequest(c.Subscribe))
	if err != nil {
		return changeResult{}, err
	}
	id := &session.Identity{Principal: session.Principal{Tenant: c.Tenant, Username: p.Items[0].Username}, ClientID: c.ClientID}
	if !ad.mayBringPermissions(id) {
		if err := ad.server.Authorize(ctx, id, &sub); err != nil {
			return changeResult{}, err
		}
	}
	stored, err := ad.askExplain(ctx, explainQuery{Shard: ad.groups.SessionShard(c.ref().SessionKey), Client: c.ClientID})
	if err != nil {
		return changeResult{}, err
	}
	if _, _, shared, _ := router.SplitShare(sub.Filter); !shared && p.Items[0].SN != nil {
		sub.Inbox = sub.QoS == 0 // as for the MQTT-SN client's own SUBSCRIBE

		// The stored identifier names the predefined ID that the client knows.
		sub.ID = cmp.Or(sub.ID, p.subscriptionID(sub.Filter))
	}
	if err := session.AdmitReplay(stored.Replays, &sub, p.hasFilter(sub.Filter)); err != nil {
		return changeResult{}, err
	}
	if !p.hasFilter(sub.Filter) && !ad.limits.Quotas.MaySubscribe(ctx, c.Tenant) {
		return changeResult{}, view.Refuse(view.CodeLimitExceeded, "the tenant has reached its limit of subscriptions")
	}
	g, err := ad.gateway.SubscribeOffline(ctx, c.ref(), sub)
	if err != nil {
		return changeResult{}, err
	}
	ad.recordOffline(c, &journal.Record{Kind: journal.Subscribed, Topic: sub.Filter, QoS: g.Code})
	return changeResult{QoS: g.Code, Existed: g.Existed}, nil
}

// mayBringPermissions reports whether a client may get its permissions from a token or a login service. No
// node knows those while the client is offline, so its next CONNECT authorizes the subscription.
func (ad *Admin) mayBringPermissions(id *session.Identity) bool {
	chain, ok := ad.Cfg.Session.Authenticator.(*auth.Chain)
	return ok && len(chain.Externals()) > 0 && ad.groups.View().Roster.User(id.Tenant, id.Username) == nil
}

func (ad *Admin) unsubscribeOffline(ctx context.Context, c *sessionChange) (changeResult, error) {
	codes, err := ad.gateway.Unsubscribe(ctx, c.ref(), []string{c.Unsubscribe})
	if err != nil || mqtt.ReasonCode(codes[0]) != mqtt.Success {
		return changeResult{}, err
	}
	ad.recordOffline(c, &journal.Record{Kind: journal.Unsubscribed, Topic: c.Unsubscribe})
	return changeResult{Existed: true}, nil
}

// recordOffline adds a change to the history of a client that is offline. A connection records its own.
func (ad *Admin) recordOffline(c *sessionChange, r *journal.Record) {
	r.Tenant, r.Client, r.Detail = c.Tenant, c.ClientID, c.origin()
	ad.Journal.Append(r)
}

// subscribeRequest returns the SUBSCRIBE with which the client would make the subscription.
func subscribeRequest(s *view.NewSubscription) *session.SubscribeRequest {
	req := &session.SubscribeRequest{SubscriptionID: s.SubscriptionID, SubscribeFilter: mqtt.SubscribeFilter{
		Filter: s.Filter, QoS: s.QoS, NoLocal: s.NoLocal, RetainAsPublished: s.RetainAsPublished, RetainHandling: s.RetainHandling,
	}}
	o := s.Share
	if o == nil {
		return req
	}
	add := func(key, value string) {
		req.UserProps = append(req.UserProps, mqtt.UserProperty{Key: key, Value: value})
	}
	if o.Strategy != "" {
		add(terms.Strategy, o.Strategy)
	}
	if o.KeepS != nil {
		add(terms.Keep, strconv.FormatUint(uint64(*o.KeepS), 10))
	}
	if o.Partitions != 0 {
		add(terms.Partitions, strconv.Itoa(o.Partitions))
	}
	if o.Identify {
		add(terms.Identify, "true")
	}
	if o.IdentifyUser {
		add(terms.IdentifyUser, "true")
	}
	return req
}
