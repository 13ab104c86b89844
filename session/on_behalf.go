package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// An operator can change the session of a client. If the client is connected, the change goes through its
// connection, because the connection holds the local filters and knows what it has sent. These methods return
// ErrStale if this node does not have that connection, or if it closes. The caller then looks the session up again.

// SubscribeRequest is a SUBSCRIBE with one filter that an operator makes on behalf of a client.
type SubscribeRequest struct {
	mqtt.SubscribeFilter
	SubscriptionID uint32
	// UserProps are the options of a shared subscription; see package terms.
	UserProps []mqtt.UserProperty
}

// SubscribeClient subscribes a connected client as its own SUBSCRIBE would, with the same ACL and limits. It
// returns when the subscription is in effect on every node. origin tells the client's history who made the
// request. Errors: *RefusedError, ErrStale, or that of ctx.
func (s *Server) SubscribeClient(ctx context.Context, ref command.SessionRef, req *SubscribeRequest, origin string) (Granted, error) {
	c, err := s.borrow(ctx, ref)
	if err != nil {
		return Granted{}, err
	}
	defer c.releaseFilters()
	defer c.actFor(origin)()
	sub, err := s.subscription(c.params.lim, req)
	if err != nil {
		return Granted{}, err
	}
	if d := c.params.meta.device; d != nil && sub.ID == 0 { // the stored one names the predefined ID that it knows
		sub.ID, _ = d.SubscriptionID(sub.Filter)
	}
	if c.params.bridge {
		sub.NoLocal, sub.RetainAsPublished = !isShare(sub.Filter), true
	}
	if err := s.Authorize(ctx, &c.params.ident, &sub); err != nil {
		return Granted{}, err
	}
	if router.IsStream(sub.Filter) {
		sub.Filter = c.scheduler.readerFilter(sub.Filter, nil)
		if refused := c.openStream(&sub, req.Filter, nil, new([]string)); c.life.isClosing() {
			return Granted{}, ErrStale
		} else if refused != nil {
			return Granted{}, refused
		}
	}
	packets := []*mqtt.Subscribe{{Filters: []mqtt.SubscribeFilter{req.SubscribeFilter}}}
	if !c.reserveReplay(c.scheduler.replayBudget(packets), &sub) {
		return Granted{}, ErrRefused(mqtt.QuotaExceeded, tooManyReplays)
	}
	if c.subscriptionRoom(packets) <= 0 && !c.filters.Has(sub.Filter) {
		return Granted{}, ErrRefused(mqtt.QuotaExceeded, "the session or its tenant has reached its limit of subscriptions")
	}
	subs := []command.Subscription{sub}
	granted := c.subscribe(subs)
	if granted == nil {
		return Granted{}, ErrStale
	}
	replays := c.scheduler.subscribed(subs, granted)
	if !c.scheduler.beginReplays(replays) {
		return Granted{}, ErrStale
	}
	c.scheduler.releaseReplays(replays)
	return granted[0], granted[0].Err()
}

// Err returns the *RefusedError of a subscription that was not granted, or nil.
func (g Granted) Err() error {
	if g.Code <= 2 {
		return nil
	}
	return ErrRefused(mqtt.ReasonCode(g.Code), cmp.Or(g.Reason, "the session has reached its limit of subscriptions"))
}

// UnsubscribeClient removes a filter, in its canonical form, from the session of a connected client. It
// reports whether the session had the filter. Errors: ErrStale, or that of ctx.
func (s *Server) UnsubscribeClient(ctx context.Context, ref command.SessionRef, filter, origin string) (bool, error) {
	c, err := s.borrow(ctx, ref)
	if err != nil {
		return false, err
	}
	defer c.releaseFilters()
	defer c.actFor(origin)()
	codes := make([]mqtt.ReasonCode, 1)
	if !c.unsubscribe([]string{c.scheduler.readerFilter(filter, nil)}, []int{0}, codes) {
		return false, ErrStale
	}
	return codes[0] == mqtt.Success, nil
}

// actFor attributes the changes of filters to origin until end is called. The caller has taken the filters.
func (c *Conn) actFor(origin string) (end func()) {
	c.srv.origins.Store(c, origin)
	return func() { c.srv.origins.Delete(c) }
}

// origin says who has requested the current change of filters. It is empty for the client's own requests.
func (c *Conn) origin() string {
	v, _ := c.srv.origins.Load(c)
	origin, _ := v.(string)
	return origin
}

// SuspendDelivery calls change while the connection of a client sends nothing from its inbox. sentTo is the
// highest sequence that it has sent. The context of change ends when the connection closes.
//
// If change returns ErrUnavailable, its command may still be applied, and must not find the connection further
// ahead. SuspendDelivery then closes the connection.
func (s *Server) SuspendDelivery(ctx context.Context, ref command.SessionRef, change func(ctx context.Context, sentTo uint64) error) error {
	c, err := s.borrow(ctx, ref)
	if err != nil {
		return err
	}
	defer c.releaseFilters()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.life.ctx, cancel)()
	c.scheduler.suspend(true)
	defer c.scheduler.suspend(false)
	var sentTo uint64
	err = insist(ctx, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if sentTo = c.sender.win.SentTo(); c.scheduler.pumping {
			return context.DeadlineExceeded
		}
		return nil
	})
	if err == nil {
		err = change(ctx, sentTo)
	}
	switch {
	case err != nil && c.life.isClosing():
		return ErrStale
	case errors.Is(err, ErrUnavailable):
		c.life.close(causeOfError(err, "a change to the session queue could not be committed"))
	}
	return err
}

// borrow finds the connection of an epoch and takes its filters. The caller must release them. Unlike
// takeFilters, it gives up when the connection closes, because the teardown keeps the filters.
func (s *Server) borrow(ctx context.Context, ref command.SessionRef) (*Conn, error) {
	c := s.reg.find(ref.SessionKey)
	if c == nil || c.params.ref.Epoch != ref.Epoch {
		return nil, ErrStale
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	defer context.AfterFunc(ctx, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.life.broadcastLocked()
	})()
	c.life.waitLocked(func() bool { return c.filtersTaken && !c.life.isClosing() && ctx.Err() == nil })
	switch {
	case c.life.isClosing():
		return nil, ErrStale
	case ctx.Err() != nil:
		return nil, ctx.Err()
	}
	c.filtersTaken = true
	return c, nil
}

// Subscription checks a request against the current limits, for a client that is offline. It returns the
// subscription to store, or a *RefusedError.
func (s *Server) Subscription(req *SubscribeRequest) (command.Subscription, error) {
	if router.IsStream(req.Filter) {
		return command.Subscription{}, ErrRefused(mqtt.ImplementationSpecificError, "only a connected client can be subscribed to a stream")
	}
	return s.subscription(s.limits.Load(), req)
}

func (s *Server) subscription(lim *Limits, req *SubscribeRequest) (command.Subscription, error) {
	filter := router.CanonicalFilter(req.Filter)
	maxBytes := lim.MaxTopicBytes + len(filter) - len(req.Filter)
	if err := cmp.Or(router.CheckFilter(filter, maxBytes, lim.MaxTopicLevels), router.UnsupportedFilter(filter)); err != nil {
		return command.Subscription{}, ErrRefused(mqtt.TopicFilterInvalid, err.Error())
	}
	sub := command.Subscription{
		Filter: filter, QoS: min(req.QoS, lim.MaxQoS), NoLocal: req.NoLocal, RetainAsPublished: req.RetainAsPublished,
		RetainHandling: req.RetainHandling, ID: req.SubscriptionID,
	}
	var err error
	sub.Terms, err = terms.Parse(req.UserProps, lim.MaxSessionExpiry)
	shared, why := isShare(filter), ""
	switch {
	case err != nil:
		why = err.Error()
	case req.QoS > 2 || req.RetainHandling > 2 || req.SubscriptionID > mqtt.MaxRemaining:
		why = "the QoS, the Retain Handling option or the subscription identifier is out of range"
	case shared && !s.cfg.SharedAvailable:
		why = "shared subscriptions are not available"
	case shared && req.NoLocal: // v5:MQTT-3.8.3-4
		why = "a shared subscription cannot have the No Local option"
	case !shared && len(req.UserProps) > 0:
		why = "share options need a filter that begins with $share/"
	case !s.cfg.WildcardAvailable && router.HasWildcard(innerFilter(filter)):
		why = "wildcard subscriptions are not available"
	case !s.cfg.SubscriptionIDsAvailable && req.SubscriptionID != 0:
		why = "subscription identifiers are not available"
	}
	if why != "" {
		return command.Subscription{}, ErrRefused(mqtt.ImplementationSpecificError, why)
	}
	if shared || !lim.RetainAvailable {
		sub.RetainHandling = 2
	}
	return sub, nil
}

// Authorize returns a *RefusedError if the ACL denies a client a subscription. Before it does, it makes sure
// that this node has the latest rules, because the operator may just have changed them through another node.
// For a client whose listener is unknown, the permission on any listener is enough.
func (s *Server) Authorize(ctx context.Context, id *Identity, sub *command.Subscription) error {
	id = s.withPermits(id)
	authorize := func() (bool, error) {
		for _, on := range s.rights.Load().anywhere(id) {
			if allowed, err := s.authorizeFilter(ctx, on, sub.Filter, sub.QoS); allowed || err != nil {
				return allowed, err
			}
		}
		return false, nil
	}
	allowed, err := authorize()
	if source := s.cfg.RightsSource; source != nil && !allowed {
		if err := source.CatchUp(ctx); err != nil {
			return fmt.Errorf("read the latest ACL rules: %w", err)
		}
		allowed, err = authorize()
	}
	if err != nil || allowed {
		return err
	}
	if bar := s.rights.Load().Bar(id); bar != NoBar {
		return ErrRefused(mqtt.NotAuthorized, bar.String())
	}
	return ErrRefused(mqtt.NotAuthorized, "the ACL does not allow the client to subscribe to this filter: see flotilla acl test")
}
