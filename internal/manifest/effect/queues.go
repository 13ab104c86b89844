package effect

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// levelReservations is the feature level from which a declaration reserves the name of its queue.
const levelReservations = 26

// reservation is a shared subscription whose members need a rule for its name after a change.
type reservation struct {
	by    *change
	share view.Share
}

// declareQueue finds the shared subscription that becomes a queue. A repeated declaration reserves nothing.
func declareQueue(ctx context.Context, c *change) {
	in := bodyOf[view.NewQueue](c)
	if in.Filter == "" && in.Stream != "" {
		in.Filter = find[view.Stream](ctx, c.tenant, client.One(client.PathStreams, in.Stream), nil).Filter
	}
	if in.Name == "" || in.Filter == "" {
		return
	}
	if s := find[view.Share](ctx, c.tenant, client.One(client.PathShares, in.Name), url.Values{"filter": {in.Filter}}); s.Declared == nil {
		c.reserve(s)
	}
}

// find is get for an object that need not exist, and then has its zero value.
func find[T any](ctx context.Context, t *tenant, path string, q url.Values) T {
	out, err := send[T](ctx, t, http.MethodGet, path, q, nil)
	if !hasCode(err, view.CodeNotFound) && !hasCode(err, view.CodeInvalid) {
		t.fail(err)
	}
	return out
}

func (c *change) reserve(s view.Share) {
	if len(s.Members) > 0 {
		c.reserving = append(c.reserving, reservation{c, s})
	}
}

// findExcludedMembers reports the members that only a reservation keeps out, under the new rules and groups.
func (t *tenant) findExcludedMembers(ctx context.Context) {
	if len(t.reserving) == 0 || !t.storesReservations(ctx) {
		return
	}
	t.readRules(ctx)
	before := t.permissions(t.newRules)
	for _, r := range t.reserving {
		filter := router.JoinShare(r.share.Name, r.share.Filter)
		after := t.permissions(t.newRules, filter)
		var excluded amount
		for _, m := range r.share.Members {
			s := find[sessionInfo](ctx, t, client.One(client.PathSessions, m.ClientID), nil)
			if s.ClientID == "" {
				continue
			}
			groups := t.newGroups(ctx, s.Username)
			if slices.ContainsFunc(compare(before.of(&s, groups), after.of(&s, groups), ""), func(c comparison) bool {
				return c.before.allows(acl.Subscribe, filter) && !c.after.allows(acl.Subscribe, filter)
			}) {
				excluded.include(m.ClientID)
			}
		}
		if after.byListener || len(after.grouped) > 0 { // a member's listener or token can still admit it
			excluded.bound = view.BoundAtMost
		}
		r.by.addAny(view.SubscriptionsEnded, excluded, "members that get no more messages: %s, because no ACL rule allows them %s; "+
			"to keep them, name their users with --workers", filter)
	}
}

// storesReservations assumes the present feature level for a caller that may not read the status.
func (t *tenant) storesReservations(ctx context.Context) bool {
	status, err := send[view.Status](ctx, t.tenant(""), http.MethodGet, client.PathStatus, nil, nil)
	return err != nil || status.FeatureLevel >= levelReservations
}

// newGroups returns the groups that a user has after the changes.
func (t *tenant) newGroups(ctx context.Context, name string) []string {
	if name == "" {
		return nil
	}
	u := t.user(ctx, name)
	if r := t.regrouped[name]; r.by != nil && (!r.creates || u.Name == "") {
		return r.groups
	}
	return u.Groups
}

// DeniedWorker describes the first user or group of an allow rule that an earlier rule would keep from the shared
// subscription with a whole filter. It returns "" if the rule, at the end of the list, admits them all.
func DeniedWorker(ctx context.Context, api *client.Client, list view.RuleList, rule view.Rule, filter string) (string, error) {
	t := &tenant{prediction: &prediction{}, api: api, oldRules: &list}
	p := t.permissions(&view.RuleList{RuleOptions: list.RuleOptions, Rules: append(slices.Clip(list.Rules), rule)})
	subject, _ := router.ACLSubject(filter)
	denial := func(name string, groups []string) string {
		id := p.of(&sessionInfo{ClientID: name, Username: name}, groups).id
		v, denied := p.policy.JudgePrefixed(id, acl.Subscribe, []byte(filter))
		if !denied {
			v = p.policy.Judge(id, acl.Subscribe, []byte(subject))
		}
		if v.Allowed || v.Rule == nil {
			return ""
		}
		return fmt.Sprintf("%s is denied by the earlier rule %s", name, acl.Format(v.Rule))
	}
	var first string
	for _, name := range rule.Users {
		first = cmp.Or(first, denial(name, t.newGroups(ctx, name)))
	}
	for _, group := range rule.Groups {
		first = cmp.Or(first, denial("group:"+group, []string{group}))
	}
	return first, t.err
}
