package effect

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// maxDepth bounds the work for rules with absurdly long topics.
const maxDepth = 32

const sharePrefix = "$share/"

// Permissions evaluates an ACL with the broker's own code.
type Permissions struct {
	policy *acl.Policy
	// roots are filters that together match every topic that a rule can match. No wildcard matches a leading $.
	roots []string
	// byListener means that a rule names a listener.
	byListener bool
	// named and grouped index the rules. named["*"] has those that can apply to any user.
	named, grouped map[string][]*command.Rule
	depth          int // the most levels in a topic of a rule, up to maxDepth
}

// NewPermissions returns the permissions under an ACL. reserved has the whole filters of the reserved queues.
func NewPermissions(o view.RuleOptions, rules []command.Rule, reserved ...string) *Permissions {
	edit := command.EditRules{Force: true, Rules: slices.Clone(rules), AnyFilter: o.Filters == "any"}
	edit.Default = map[string]command.Fallback{"deny": command.FallbackDeny, "allow": command.FallbackAllow}[o.Default]
	ignore := func(string, []byte, []byte) {}
	r, _ := roster.Roster{}.EditRules(&edit, ignore) // a forced edit always succeeds
	for _, filter := range reserved {
		r, _ = r.Reserve(&command.Reserve{Put: []command.Reservation{{Filter: filter}}}, ignore)
	}
	p := &Permissions{
		policy: acl.NewPolicy(nil).With(r), roots: []string{"#"}, named: map[string][]*command.Rule{}, grouped: map[string][]*command.Rule{},
	}
	for _, rule := range r.List("").Rules {
		for _, topic := range rule.Topics {
			p.depth = max(p.depth, min(strings.Count(topic, "/")+1, maxDepth))
			if first, _, _ := strings.Cut(topic, "/"); strings.HasPrefix(first, "$") && !strings.HasPrefix(first, "${") &&
				!slices.Contains(p.roots, first+"/#") {
				p.roots = append(p.roots, first+"/#")
			}
		}
		p.byListener = p.byListener || len(rule.Listeners) > 0
		names := rule.Users
		if len(names)+len(rule.Groups) == 0 || strings.Contains(strings.Join(names, ""), "*") {
			names = []string{"*"}
		}
		for _, name := range names {
			p.named[name] = append(p.named[name], rule)
		}
		for _, g := range rule.Groups {
			p.grouped[g] = append(p.grouped[g], rule)
		}
	}
	return p
}

// clientPermissions are the permissions of one session.
type clientPermissions struct {
	*Permissions
	id *session.Identity
}

func (p *Permissions) of(s *sessionInfo, groups []string) clientPermissions {
	id := &session.Identity{ClientID: s.ClientID}
	id.Username, id.Grant = s.Username, &session.Grant{Groups: groups}
	return clientPermissions{p, id}
}

// grants decides whether the session keeps a subscription.
func (c clientPermissions) grants(filter string) acl.Verdict {
	subject, needsRule := router.ACLSubject(filter)
	if strings.HasPrefix(filter, sharePrefix) && c.policy.DeniesShare(c.id, filter) {
		return acl.Verdict{By: acl.ByCluster}
	}
	if subject == "" || !needsRule && c.policy.AnyFilter(c.id) {
		return acl.Verdict{Allowed: true}
	}
	return c.policy.Judge(c.id, acl.Subscribe, []byte(subject))
}

// parts returns a filter, and its intersections with the topics of the session's allow rules or deny rules.
func (c clientPermissions) parts(filter string, allow bool) []string {
	rules := slices.Concat(c.named["*"], c.named[c.id.Username])
	for _, g := range c.id.Grant.Groups {
		rules = append(rules, c.grouped[g]...)
	}
	parts := []string{filter}
	for _, rule := range slices.DeleteFunc(rules, func(r *command.Rule) bool { return r.Allow != allow }) {
		for _, topic := range rule.Topics {
			topic = strings.ReplaceAll(strings.ReplaceAll(topic, "${clientid}", c.id.ClientID), "${username}", c.id.Username)
			if both := intersect(filter, topic); both != "" {
				parts = append(parts, both)
			}
		}
	}
	slices.Sort(parts)
	return slices.Compact(parts)
}

// loses reports whether a filter matches a topic that is allowed before and denied after. An old rule or the default
// allows such a topic, and a new rule or the default denies it, so it is enough to test their intersections.
func loses(ctx context.Context, before, after clientPermissions, action acl.Action, filter string) bool {
	denied := after.parts(filter, false)
	for _, allowed := range before.parts(filter, true) {
		for i := 0; i < len(denied) && ctx.Err() == nil; i++ {
			for topic := range samples(intersect(allowed, denied[i]), max(before.depth, after.depth)) {
				if before.allows(action, topic) && !after.allows(action, topic) {
					return true
				}
			}
		}
	}
	return false
}

// comparison has a client's permissions before and after a change, on one listener.
type comparison struct{ before, after clientPermissions }

// comparisons has one for each listener that a client may use, as far as the rules tell them apart.
type comparisons []comparison

// compare takes the listener of a connected client, or "".
func compare(before, after clientPermissions, listener string) comparisons {
	names := []string{listener}
	if listener == "" {
		names = slices.Concat(names, before.policy.Listeners(before.id), after.policy.Listeners(after.id))
		slices.Sort(names)
	}
	var all comparisons
	for _, name := range slices.Compact(names) {
		all = append(all, comparison{clientPermissions{before.Permissions, before.id.On(name)}, clientPermissions{after.Permissions, after.id.On(name)}})
	}
	return all
}

// lose reports whether any topic is allowed before and denied after.
func (all comparisons) lose(ctx context.Context, actions ...acl.Action) bool {
	return slices.ContainsFunc(all, func(c comparison) bool { return losesAny(ctx, c.before, c.after, actions...) })
}

func (all comparisons) gain(ctx context.Context) bool {
	return slices.ContainsFunc(all, func(c comparison) bool { return losesAny(ctx, c.after, c.before, acl.Publish, acl.Subscribe) })
}

func losesAny(ctx context.Context, before, after clientPermissions, actions ...acl.Action) bool {
	roots := slices.Concat(before.roots, after.roots)
	slices.Sort(roots)
	for _, root := range slices.Compact(roots) {
		if slices.ContainsFunc(actions, func(a acl.Action) bool { return loses(ctx, before, after, a, root) }) {
			return true
		}
	}
	return false
}

// Gains reports whether a user without groups may use a topic under the rules after, which it was denied with the
// given groups under the rules before.
func Gains(ctx context.Context, before, after *Permissions, user string, groups []string) bool {
	s := &sessionInfo{ClientID: user, Username: user}
	return compare(before.of(s, groups), after.of(s, nil), "").gain(ctx)
}

func (c clientPermissions) allows(action acl.Action, topic string) bool {
	if strings.HasPrefix(topic+"/", sharePrefix) { // a name needs no permission, but can be denied
		return action == acl.Publish || strings.Count(topic, "/") < 2 || !c.policy.DeniesShare(c.id, topic)
	}
	if strings.Count(topic, "/") > 1 && (router.IsStream(topic) || router.IsDelayed([]byte(topic))) {
		// $stream/NAME/TOPIC and $delayed/SECONDS/TOPIC need no permission of their own, but can be denied.
		if rest, ok := strings.CutPrefix(topic, router.DelayedStream+"/+/"); ok {
			topic = router.DelayedStream + "/86399/" + rest // a delay is a number, and rules hardly name this one
		}
		_, denied := c.policy.JudgePrefixed(c.id, action, []byte(topic))
		return !denied
	}
	return c.policy.Judge(c.id, action, []byte(topic)).Allowed
}

// samples yields a topic of each length that a filter matches, up to one level beyond depth. In these topics,
// + represents a level that no rule names.
func samples(filter string, depth int) iter.Seq[string] {
	return func(yield func(string) bool) {
		if filter == "#" {
			filter = "+/#"
		}
		topic, open := strings.CutSuffix(filter, "/#")
		for (topic == "" || yield(topic)) && open && strings.Count(topic, "/") < depth {
			topic += "/+"
		}
	}
}

// intersect returns the filter of the topics that two filters both match, or "" if there are none.
func intersect(a, b string) string {
	if strings.HasPrefix(a, "$") != strings.HasPrefix(b, "$") {
		return ""
	}
	var out []string
	for x, y := strings.Split(a, "/"), strings.Split(b, "/"); len(x)+len(y) > 0; x, y = x[1:], y[1:] {
		switch {
		case len(x) > 0 && x[0] == "#":
			return strings.Join(append(out, y...), "/")
		case len(y) > 0 && y[0] == "#":
			return strings.Join(append(out, x...), "/")
		case len(x) == 0 || len(y) == 0 || x[0] != y[0] && x[0] != "+" && y[0] != "+":
			return ""
		case x[0] == "+":
			out = append(out, y[0])
		default:
			out = append(out, x[0])
		}
	}
	return strings.Join(out, "/")
}
