package effect

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/router"
)

// member is a client in one shared subscription, or with an empty filter in all of them.
type member struct{ clientID, filter string }

func deleteSession(ctx context.Context, c *change) {
	s := []sessionInfo{c.session(ctx, c.id)}
	c.countConnected(s)
	c.endSessions(ctx, s)
}

// endSessions reports the deletion of sessions.
func (c *change) endSessions(ctx context.Context, sessions []sessionInfo) {
	var deleted amount
	subscriptions, messages := exactly(0), exactly(0)
	for i := range sessions {
		s := &sessions[i]
		deleted.include(s.ClientID)
		subscriptions.count += s.Subscriptions
		if messages.count += c.ownMessages(ctx, s); !s.Durable {
			messages.bound = view.BoundAtLeast // the connection has the queue, and does not report its length
		}
		if s.Subscriptions > 0 {
			c.leaving[member{clientID: s.ClientID}] = c
		}
	}
	c.addAny(view.SessionsDeleted, deleted, "sessions deleted: %s")
	c.addAny(view.SubscriptionsEnded, subscriptions, "subscriptions ended: %s")
	c.addAny(view.MessagesDeleted, messages, "queued messages deleted: %s")
}

// ownMessages leaves out the messages of shared subscriptions, which return to their queues.
func (t *tenant) ownMessages(ctx context.Context, s *sessionInfo) uint64 {
	if s.InboxDepth > 0 && t.assigned == nil {
		t.assigned = map[string]uint64{}
		for _, share := range t.allShares(ctx) {
			for _, m := range share.Members {
				t.assigned[m.ClientID] += uint64(m.Assigned)
			}
		}
	}
	return s.InboxDepth - min(s.InboxDepth, t.assigned[s.ClientID])
}

func (c *change) countConnected(sessions []sessionInfo) {
	var connected amount
	for i := range sessions {
		if sessions[i].Connected && sessions[i].KafkaGroup == "" { // a group's session has no connection
			connected.include(sessions[i].ClientID)
		}
	}
	c.addAny(view.ClientsDisconnected, connected, "clients disconnected: %s")
}

// disconnect reports that clients lose their connections, and with them their clean sessions.
func (c *change) disconnect(ctx context.Context, sessions []sessionInfo) {
	c.countConnected(sessions)
	c.endSessions(ctx, slices.DeleteFunc(slices.Clone(sessions), func(s sessionInfo) bool { return !s.Connected || s.ExpiryS != 0 }))
}

// disconnectSome is disconnect for clients that are only counted.
func (c *change) disconnectSome(n amount) {
	c.addAny(view.ClientsDisconnected, n, "clients disconnected: %s; a clean session loses its undelivered messages")
}

func kickClient(ctx context.Context, c *change) {
	c.disconnect(ctx, []sessionInfo{c.session(ctx, c.id)})
}

func kickClients(ctx context.Context, c *change) {
	c.disconnectSome(exactly(c.dryOperation(ctx, client.PathKick)))
}

func rebalanceClients(ctx context.Context, c *change) {
	c.disconnectSome(amount{count: c.dryOperation(ctx, client.PathClients+"/rebalance"), bound: view.BoundAbout})
}

func (c *change) dryOperation(ctx context.Context, path string) (total uint64) {
	op, err := send[view.Operation](ctx, c.tenant, http.MethodPost, path, url.Values{"dry_run": {"true"}}, c.body)
	c.fail(err)
	return uint64(op.Total)
}

func emptyNode(ctx context.Context, c *change) {
	n := get[view.Node](ctx, c.tenant, client.One(client.PathNodes, c.id), nil)
	if n.StartedAt == nil && n.State != "down" { // only a node that responds has a start time
		c.fail(unanswered(c.id))
	}
	c.disconnectSome(exactly(uint64(n.Clients)))
}

func deleteSelectedSessions(ctx context.Context, c *change) {
	offline, err := strconv.ParseUint(cmp.Or(c.query.Get("offline_s"), "0"), 10, 32)
	if err != nil {
		c.fail(invalid("offline_s must be a number of seconds"))
		return
	}
	sel := view.SessionSelector{Client: c.query.Get("client"), User: c.query.Get("user"), OfflineS: uint32(offline)}
	n, err := c.api.RemoveSessions(ctx, sel, true, nil)
	if c.fail(err); n.Count == 0 {
		return
	}
	c.add(view.SessionsDeleted, exactly(n.Count), "sessions deleted: %s")
	c.addAny(view.SubscriptionsEnded, exactly(n.Subscriptions), "subscriptions ended: %s")
	c.addAny(view.MessagesDeleted, upTo(n.Messages), "queued messages deleted: %s")
	var queued uint64
	for _, s := range c.allShares(ctx) {
		if s.Declared == nil && !slices.ContainsFunc(s.Members, func(m view.ShareMember) bool { return m.Online }) {
			queued += s.Queue
		}
	}
	c.addAny(view.MessagesDeleted, upTo(queued), "messages deleted with shared subscriptions that lose their last member: %s")
}

func purgeSession(ctx context.Context, c *change) {
	s := c.session(ctx, c.id)
	if !s.Durable {
		c.add(view.MessagesDeleted, amount{bound: view.BoundAtLeast}, "queued messages deleted: %s, and those that the connection holds")
	}
	c.addAny(view.MessagesDeleted, upTo(c.ownMessages(ctx, &s)), "queued messages deleted: %s")
}

// subscribe reports what a subscription takes from the one that it replaces, or from the queue that it joins.
func subscribe(ctx context.Context, c *change) {
	next := bodyOf[view.SubscriptionRequest](c).Subscription()
	filter := router.CanonicalFilter(next.Filter)
	each(ctx, c.tenant, client.PathSubscriptions, url.Values{"client": {c.id}}, func(s view.Subscription) {
		if router.CanonicalFilter(s.Filter) == filter && next.QoS < s.QoS {
			c.add(view.SubscriptionsNarrowed, exactly(1), "subscriptions with a lower QoS: %s, from %d to %d", s.QoS, next.QoS)
		}
	})
	name, inner, shared, err := router.SplitShare(filter)
	if err != nil || !shared {
		return
	}
	each(ctx, c.tenant, client.PathShares, url.Values{"name": {name}, "filter": {inner}}, func(s view.Share) {
		if next.QoS == 0 {
			c.add(view.MessagesAtRisk, exactly(s.Queue), "queued messages that can be sent with QoS 0, and lost: %s")
		}
		if o := next.Share; s.Declared == nil && o != nil && o.KeepS != nil && *o.KeepS < s.KeepS {
			c.add(view.MessagesAtRisk, exactly(s.Queue), "queued messages that can expire sooner without members: %s")
		}
	})
}

func unsubscribe(ctx context.Context, c *change) {
	filter := router.CanonicalFilter(c.query.Get("filter"))
	var ended amount
	each(ctx, c.tenant, client.PathSubscriptions, url.Values{"client": {c.id}}, func(s view.Subscription) {
		if router.CanonicalFilter(s.Filter) == filter {
			ended.include(c.id + ": " + s.Filter)
			c.leaving[member{c.id, filter}] = c
		}
	})
	c.addAny(view.SubscriptionsEnded, ended, "subscriptions ended: %s")
}

// findDesertedShares reports the shared subscriptions that are deleted because they lose their last member.
func (t *tenant) findDesertedShares(ctx context.Context) {
	if len(t.leaving) == 0 {
		return
	}
	deleted, messages := map[*change]amount{}, map[*change]uint64{}
	for _, s := range t.allShares(ctx) {
		if c := t.lastToLeave(ctx, &s); c != nil && s.KeepS > 0 {
			c.addAny(view.MessagesAtRisk, exactly(s.Queue), "messages deleted unless a member returns: %s, in %s after %d s",
				router.JoinShare(s.Name, s.Filter), s.KeepS)
		} else if c != nil {
			n := deleted[c]
			n.include(router.JoinShare(s.Name, s.Filter))
			deleted[c], messages[c] = n, messages[c]+s.Queue
		}
	}
	for c, n := range deleted {
		c.add(view.SharesDeleted, n, "shared subscriptions deleted with their last member: %s")
		c.addAny(view.MessagesDeleted, upTo(messages[c]), "messages deleted with them: %s")
	}
}

// lastToLeave returns the change that takes the last member of a shared subscription that is not declared, or nil.
func (t *tenant) lastToLeave(ctx context.Context, s *view.Share) (last *change) {
	filter := router.JoinShare(s.Name, s.Filter)
	var others []string
	for _, m := range s.Members {
		switch c := cmp.Or(t.leaving[member{clientID: m.ClientID}], t.leaving[member{m.ClientID, filter}]); {
		case c == nil:
			others = append(others, m.ClientID)
		case last == nil || c.number > last.number:
			last = c
		}
	}
	// A client that has unsubscribed is listed until it has acknowledged its messages, but keeps nothing alive.
	subscribed := func(id string) bool {
		return len(get[view.List[view.Subscription]](ctx, t, client.PathSubscriptions, url.Values{"client": {id}, "filter": {filter}}).Items) > 0
	}
	if last == nil || s.Declared != nil || slices.ContainsFunc(others, subscribed) {
		return nil
	}
	return last
}
