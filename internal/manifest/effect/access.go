package effect

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// fewSessions is the number up to which a request for each session's subscriptions costs less than reading all.
const fewSessions = 16

// regrouping gives a user new groups.
type regrouping struct {
	by     *change
	groups []string
	// creates means that it applies only if the cluster does not store the user yet.
	creates bool
}

func (t *tenant) readRules(ctx context.Context) {
	if t.oldRules == nil {
		old := get[view.RuleList](ctx, t, client.PathRules, nil)
		t.oldRules, t.newRules = &old, &view.RuleList{RuleOptions: old.RuleOptions, Rules: slices.Clone(old.Rules)}
	}
}

// editRules sets the options that a request gives, and returns the list for further edits.
func (c *change) editRules(ctx context.Context, o view.RuleOptions) *view.RuleList {
	c.readRules(ctx)
	l := c.newRules
	if o.Default == "unset" && !c.inDefaultTenant(ctx) {
		o.Default = "deny"
	}
	c.rulesChange, l.Default, l.Filters = c, cmp.Or(o.Default, l.Default), cmp.Or(o.Filters, l.Filters)
	return l
}

func addRule(ctx context.Context, c *change) {
	in := bodyOf[view.NewRule](c)
	l := c.editRules(ctx, in.RuleOptions)
	at := slices.IndexFunc(l.Rules, func(r view.Rule) bool { return in.First || in.Before != 0 && r.ID == in.Before })
	if at < 0 {
		at = len(l.Rules)
	}
	l.Rules = slices.Insert(l.Rules, at, in.Rule)
}

func replaceRules(ctx context.Context, c *change) {
	in := bodyOf[view.RuleList](c)
	c.editRules(ctx, in.RuleOptions).Rules = in.Rules
}

func changeRuleOptions(ctx context.Context, c *change) { c.editRules(ctx, bodyOf[view.RuleOptions](c)) }

func deleteRule(ctx context.Context, c *change) {
	l := c.editRules(ctx, view.RuleOptions{})
	l.Rules = slices.DeleteFunc(l.Rules, func(r view.Rule) bool { return strconv.FormatUint(r.ID, 10) == c.id })
}

// permissions evaluates a list with the present reservations and the given ones.
func (t *tenant) permissions(l *view.RuleList, reserved ...string) *Permissions {
	rules := make([]command.Rule, len(l.Rules))
	for i := range rules {
		var err error
		if rules[i], err = acl.FromView(&l.Rules[i]); err != nil {
			t.fail(invalid("rule %d: %v", i+1, err))
			return NewPermissions(l.RuleOptions, nil)
		}
	}
	return NewPermissions(l.RuleOptions, rules, slices.Concat(t.oldRules.ReservedQueues, reserved)...)
}

// accessChange finds what sessions and users lose or gain when rules or groups change.
type accessChange struct {
	*tenant
	before, after *Permissions
	sessions      map[string]examined // by client ID
	listeners     map[string]string   // of the connected clients, if a rule names one
	found         map[*change]*losses
}

type examined struct {
	*sessionInfo
	comparisons
	losses *losses
}

// losses names subscriptions as "CLIENT: FILTER", clients by their IDs, and users by their names.
type losses struct {
	removed, narrowed, unchecked, elsewhere, publishers, gainers, losingUsers, gainingUsers amount
	// queues has the lengths of the queues that can lose messages, by member. A shared subscription has no client ID.
	queues map[member]uint64
	by     *change
}

// compareAccess reports the effects of all changes of rules and groups in a tenant.
func (t *tenant) compareAccess(ctx context.Context) {
	if t.rulesChange == nil && len(t.regrouped)+len(t.deletedUsers) == 0 {
		return
	}
	t.readRules(ctx)
	a := accessChange{
		tenant: t, before: t.permissions(t.oldRules), after: t.permissions(t.newRules),
		sessions: map[string]examined{}, found: map[*change]*losses{}, listeners: map[string]string{},
	}
	if (a.before.byListener || a.after.byListener) && (t.rulesChange != nil || len(t.regrouped) > 0) {
		each(ctx, t, client.PathClients, nil, func(c view.ClientInfo) { a.listeners[c.ClientID] = c.Listener })
	}
	for _, name := range a.affectedUsers(ctx) {
		a.examineUser(ctx, name)
	}
	a.examineSubscriptions(ctx)
	for _, l := range a.found {
		l.report()
	}
	for _, c := range t.deletedUsers {
		if u := t.user(ctx, c.id); u.State == view.UserDisabled || Gains(ctx, a.before, a.after, u.Name, u.Groups) {
			c.access(view.AccessGained, "if it has a certificate or a token, it can still log in and gains access: "+
				"to prevent that, keep it with disabled: true")
		}
	}
}

func (a *accessChange) affectedUsers(ctx context.Context) []string {
	if a.rulesChange != nil {
		return slices.Compact(slices.Sorted(slices.Values(
			slices.AppendSeq(slices.Collect(maps.Keys(a.allUsers(ctx))), maps.Keys(a.allSessions(ctx))))))
	}
	if len(a.before.grouped) == 0 {
		return nil
	}
	a.batch = a.batch || len(a.regrouped) > 1
	return slices.Collect(maps.Keys(a.regrouped))
}

func (a *accessChange) examineUser(ctx context.Context, name string) {
	sessions, r := a.sessionsOf(ctx, name), a.regrouped[name]
	if len(sessions) == 0 && r.creates && a.rulesChange == nil || ctx.Err() != nil {
		return
	}
	u := a.user(ctx, name)
	groups, c := u.Groups, cmp.Or(a.rulesChange, r.by)
	if r.by != nil && (!r.creates || u.Name == "") {
		groups = r.groups
	}
	l := cmp.Or(a.found[c], &losses{queues: map[member]uint64{}, by: c})
	a.found[c] = l
	for i := range sessions {
		s := &sessions[i]
		e := examined{s, compare(a.before.of(s, u.Groups), a.after.of(s, groups), a.listeners[s.ClientID]), l}
		if a.sessions[s.ClientID] = e; e.lose(ctx, acl.Publish) && !router.IsKafkaGroup(s.ClientID) {
			l.publishers.include(s.ClientID)
		}
		if e.gain(ctx) {
			l.gainers.include(s.ClientID)
		}
	}
	if len(sessions) > 0 || u.State != view.UserActive || a.disabledUsers[name] {
		return
	}
	// A device that connects only to publish has no session most of the time.
	s := &sessionInfo{ClientID: name, Username: name}
	user := compare(a.before.of(s, u.Groups), a.after.of(s, groups), "")
	if user.lose(ctx, acl.Publish, acl.Subscribe) {
		l.losingUsers.include(name)
	}
	if user.gain(ctx) {
		l.gainingUsers.include(name)
	}
}

func (a *accessChange) examineSubscriptions(ctx context.Context) {
	examine := func(s view.Subscription) {
		if e, ok := a.sessions[s.ClientID]; ok {
			a.examineSubscription(ctx, e, s.Filter)
		}
	}
	if len(a.sessions) > fewSessions {
		each(ctx, a.tenant, client.PathSubscriptions, nil, examine)
		return
	}
	for id := range a.sessions {
		each(ctx, a.tenant, client.PathSubscriptions, url.Values{"client": {id}}, examine)
	}
}

// loss returns the amount that counts a subscription on one listener, or nil if nothing happens to it.
func (e examined) loss(ctx context.Context, c comparison, filter string) *amount {
	was, is := c.before.grants(filter), c.after.grants(filter)
	// If no rule explains a subscription, a token, an ACL file or an authorizer has allowed it.
	external := !was.Allowed && was.By == acl.ByDefault
	switch {
	case !is.Allowed && (was.Allowed || external && is.By == acl.ByCluster):
		return &e.losses.removed
	case receivesLess(ctx, c.before, c.after, filter):
		return &e.losses.narrowed
	case external && !is.Allowed && c.someGroupLoses(filter):
		return &e.losses.unchecked
	}
	return nil
}

func (a *accessChange) examineSubscription(ctx context.Context, e examined, written string) {
	filter, l := router.CanonicalFilter(written), e.losses
	// An offline client has subscribed on a listener that allowed it, and may return on any of those.
	possible := slices.DeleteFunc(slices.Clone(e.comparisons), func(c comparison) bool { return !c.before.grants(filter).Allowed })
	if len(possible) == 0 {
		possible = e.comparisons
	}
	loss := e.loss(ctx, possible[0], filter)
	if slices.ContainsFunc(possible[1:], func(c comparison) bool { return e.loss(ctx, c, filter) != loss }) {
		loss = &l.elsewhere
	}
	if loss == nil {
		return
	}
	if router.IsKafkaGroup(e.ClientID) { // its members are refused, but its offsets stay
		loss = &l.narrowed
	}
	if loss.include(e.ClientID + ": " + written); loss == &l.removed && strings.HasPrefix(filter, sharePrefix) {
		a.leaving[member{e.ClientID, filter}] = l.by
	}
	if l.queues[member{clientID: e.ClientID}] = e.InboxDepth; strings.HasPrefix(filter, sharePrefix) {
		for _, s := range a.allShares(ctx) {
			if router.JoinShare(s.Name, s.Filter) == filter {
				l.queues[member{filter: filter}] = s.Queue
			}
		}
	}
}

func receivesLess(ctx context.Context, before, after clientPermissions, filter string) bool {
	subject, shared := router.ACLSubject(filter)
	if !router.IsStream(filter) {
		_, original, dead := command.CutDeadLetter([]byte(subject))
		return loses(ctx, before, after, acl.Subscribe, subject) || shared && dead && loses(ctx, before, after, acl.Subscribe, string(original))
	}
	f, _ := router.SplitStream(filter)
	topics := cmp.Or(f.Filter, "#")
	return loses(ctx, before, after, acl.Subscribe, topics) || loses(ctx, before, after, acl.Subscribe, subject+"/"+topics)
}

// someGroupLoses tries each group of the old rules, because the API does not show the groups in a client's token.
func (c comparison) someGroupLoses(filter string) bool {
	in := func(p clientPermissions, group string) bool {
		p.id = p.id.On(p.id.Listener)
		p.id.Grant = &session.Grant{Groups: slices.Concat(p.id.Grant.Groups, []string{group})}
		return p.grants(filter).Allowed
	}
	for g := range c.before.grouped {
		if in(c.before, g) && !in(c.after, g) {
			return true
		}
	}
	return false
}

func (l *losses) report() {
	c := l.by
	var queued uint64
	for _, n := range l.queues {
		queued += n
	}
	l.unchecked.bound, l.elsewhere.bound = view.BoundAtMost, view.BoundAtMost
	c.addAny(view.SubscriptionsEnded, l.removed, "subscriptions removed: %s; they are first suspended for a day")
	c.addAny(view.SubscriptionsNarrowed, l.narrowed, "subscriptions that receive fewer topics: %s")
	c.addAny(view.SubscriptionsEnded, l.unchecked, "subscriptions that are lost if they rely on a group from a token: %s")
	c.addAny(view.SubscriptionsEnded, l.elsewhere, "subscriptions that are lost or restricted on some listeners: %s")
	c.addAny(view.MessagesDeleted, upTo(queued), "queued messages dropped: %s")
	c.addAny(view.AccessLost, l.publishers, "clients that may publish to fewer topics: %s")
	c.addAny(view.AccessGained, l.gainers, "clients that may use more topics: %s")
	c.addAny(view.AccessLost, l.losingUsers, "users without a session that may use fewer topics: %s")
	c.addAny(view.AccessGained, l.gainingUsers, "users without a session that may use more topics: %s")
}
