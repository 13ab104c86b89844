package acl

import (
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Policy decides by one revision of the cluster's users and rules and by what the
// node is configured with. All methods are safe for concurrent use.
type Policy struct {
	roster roster.Roster
	lists  map[string]*compiled // by tenant
	empty  *compiled            // of a tenant without a list
	bans   *bans
	node   session.Authorizer
	file   *File // node, if that is a file
	// delegated reports whether an authorizer decides for a tenant where no rule matches. It may be nil.
	delegated func(tenant string) bool
	// oldAccess reports whether the queues of connectors need no permission. It may be nil.
	oldAccess func() bool
}

var (
	_ session.Rights             = (*Policy)(nil)
	_ session.ListenerAuthorizer = (*Policy)(nil)
	_ session.ListenerAuthorizer = (*File)(nil)
)

// NewPolicy returns the policy of a cluster without users and rules. node is what the node is configured
// with, or nil.
func NewPolicy(node session.Authorizer) *Policy {
	if node == nil {
		node = session.AllowAll{}
	}
	file, _ := node.(*File)
	return &Policy{empty: &compiled{List: &roster.List{}, rules: newRules(0)}, node: node, file: file}
}

// Delegating returns the policy of a node whose authorizer serves some tenants. Their default denies unless it is
// set to allow.
func (p *Policy) Delegating(serves func(tenant string) bool) *Policy {
	next := *p
	next.delegated = serves
	return &next
}

// KeepingOldAccess returns a policy that lets every reader join the queue of a connector, whenever kept returns true.
func (p *Policy) KeepingOldAccess(kept func() bool) *Policy {
	next := *p
	next.oldAccess = kept
	return &next
}

// Delegates reports whether the authorizer decides a publish, or else a filter or a delivery. If it does not,
// allowed is the verdict of Judge.
func (p *Policy) Delegates(id *session.Identity, publish bool, subject []byte) (delegated, allowed bool) {
	s, action := p.standing(id), Subscribe
	if s.delegatesAll {
		return true, false
	}
	if publish {
		action = Publish
	}
	v := p.Judge(id, action, subject)
	delegated = s.delegates && v.By == ByDefault
	return delegated, v.Allowed && !delegated
}

// With returns the policy for another revision. It compiles only the rules that are new.
func (p *Policy) With(r roster.Roster) *Policy {
	next := *p
	next.roster, next.lists = r, make(map[string]*compiled, len(p.lists))
	for tenant, l := range r.Lists() {
		next.lists[tenant] = p.listOf(tenant).with(l)
	}
	if !r.SameBans(&p.roster) {
		next.bans = indexBans(&r)
	}
	return &next
}

// compiled is the list of one tenant, ready to be asked.
type compiled struct {
	*roster.List
	rules *rules
	// broken says that a rule of the list cannot be read. That rule may deny, so nothing behind it allows.
	broken error
}

func (p *Policy) listOf(tenant string) *compiled {
	if c := p.lists[tenant]; c != nil {
		return c
	}
	return p.empty
}

func (c *compiled) with(l *roster.List) *compiled {
	if l == c.List {
		return c
	}
	old, next := c.rules.all, &compiled{List: l, rules: newRules(len(l.Rules))}
	for i, src := range l.Rules {
		// An edit keeps the rules in front of it, and shifts those behind it.
		switch shifted := i + len(old) - len(l.Rules); {
		case i < len(old) && old[i].src == src:
			next.rules.add(old[i])
		case shifted >= 0 && old[shifted].src == src:
			next.rules.add(old[shifted])
		default:
			r, err := compile(src)
			if err != nil {
				next.broken = fmt.Errorf("rule %d: %w", src.ID, err)
				return next
			}
			next.rules.add(r)
		}
	}
	return next
}

// Err names a rule that this program cannot read. The policy denies what the rules in front of it leave open.
func (p *Policy) Err() error {
	for tenant, l := range p.lists {
		if l.broken != nil {
			return fmt.Errorf("tenant %s: %w", command.TenantName(tenant), l.broken)
		}
	}
	return nil
}

// HasFile reports whether the node has a rules file.
func (p *Policy) HasFile() bool { return p.file != nil }

// standing is what concerns one client under one policy and one reading of the file.
type standing struct {
	policy        *Policy
	reading       *rules
	list          *compiled
	bar           session.Bar
	cluster, file runs
	// delegates means that an authorizer serves the client, and delegatesAll that nothing can precede it.
	delegates, delegatesAll bool
}

func (p *Policy) standing(id *session.Identity) *standing {
	var reading *rules
	if p.file != nil && id.Tenant == "" {
		reading = p.file.rules.Load()
	}
	if s, ok := id.Memo.Load().(*standing); ok && s.policy == p && s.reading == reading {
		return s
	}
	// The cluster's record counts for its name, whichever backend has let the client in.
	u := p.roster.User(id.Tenant, id.Username)
	s := &standing{policy: p, reading: reading, list: p.listOf(id.Tenant), bar: p.bar(id, u)}
	var groups []string
	if u != nil {
		groups = u.Groups
	}
	if id.Grant != nil {
		groups = slices.Concat(groups, id.Grant.Groups)
	}
	s.cluster = s.list.rules.concerning(id.Username, groups)
	if reading != nil {
		s.file = reading.concerning(id.Username, groups)
	}
	s.delegates = p.delegated != nil && p.delegated(id.Tenant)
	s.delegatesAll = s.delegates && s.bar == session.NoBar && s.list.broken == nil && len(s.cluster)+len(s.file) == 0 &&
		(id.Grant == nil || id.Grant.Rules == nil)
	id.Memo.Store(s)
	return s
}

// Ground says what has decided.
type Ground byte

// The grounds of a Verdict.
const (
	ByUser    Ground = iota + 1 // see Policy.Bar
	ByCluster                   // a rule of the cluster
	ByFile                      // a rule of the node's file
	ByDefault                   // no rule fits
	ByError                     // see Policy.Err
	ByGrant                     // a rule of the client's token or login service
	ByQueue                     // no rule names the reserved queue, or that of a connector
)

// Verdict is a decision with its ground.
type Verdict struct {
	Allowed bool
	By      Ground
	Rule    *command.Rule // of ByCluster and ByFile
	Line    int           // of ByFile
}

func (r *rule) verdict(by Ground) Verdict {
	return Verdict{Allowed: r.src.Allow, By: by, Rule: r.src, Line: r.line}
}

// Judge decides whether a client may do something with a topic, or with a filter. subject must not be empty.
func (p *Policy) Judge(id *session.Identity, a Action, subject []byte) Verdict {
	s := p.standing(id)
	if s.bar != session.NoBar {
		return Verdict{By: ByUser}
	}
	if r := s.cluster.first(id, a, subject); r != nil {
		return r.verdict(ByCluster)
	}
	if s.list.broken != nil {
		return Verdict{By: ByError}
	}
	if r := s.file.first(id, a, subject); r != nil {
		return r.verdict(ByFile)
	}
	brought := id.Grant != nil && id.Grant.Rules != nil
	if brought {
		if word := id.Grant.Rules.Decide(id, a == Publish, subject); word != command.FallbackUnset {
			return Verdict{Allowed: word == command.FallbackAllow, By: ByGrant}
		}
	}
	ordinary, system := p.byDefault(id.Tenant, s.list, brought || s.delegates)
	return Verdict{By: ByDefault, Allowed: system || ordinary && subject[0] != '$'}
}

// byDefault reports whether a client may use the ordinary topics, and the topics that begin with $, that no rule matches.
// external means that it has rules of its own, or an authorizer.
func (p *Policy) byDefault(tenant string, l *compiled, external bool) (ordinary, system bool) {
	switch {
	case l.Default != command.FallbackUnset:
		return l.Default == command.FallbackAllow, false
	case tenant != "": // the node's configuration speaks for the default tenant alone
		return false, false
	case p.file != nil:
		return p.file.allow, false
	}
	return !external, !external // a list of permissions would mean nothing where everything is allowed
}

// AllowsByDefault reports whether a tenant's clients may use the topics that no rule matches, unless they bring rules.
func (p *Policy) AllowsByDefault(tenant string) bool {
	ordinary, _ := p.byDefault(tenant, p.listOf(tenant), p.delegated != nil && p.delegated(tenant))
	return ordinary
}

// settled reports whether a permission needs no consent of an Authorizer that is not a file.
func (p *Policy) settled(v Verdict) bool { return v.By != ByDefault || p.file != nil }

// MayPublish implements session.Authorizer.
func (p *Policy) MayPublish(id *session.Identity, topic []byte, qos byte, retain bool) bool {
	v := p.Judge(id, Publish, topic)
	return v.Allowed && (p.settled(v) || p.node.MayPublish(id, topic, qos, retain))
}

// MaySubscribe implements session.Authorizer.
func (p *Policy) MaySubscribe(id *session.Identity, filter string, qos byte) bool {
	v := p.Judge(id, Subscribe, []byte(filter))
	return v.Allowed && (p.settled(v) || p.node.MaySubscribe(id, filter, qos))
}

// MayReceive implements session.Authorizer.
func (p *Policy) MayReceive(id *session.Identity, topic []byte) bool {
	v := p.Judge(id, Subscribe, topic)
	return v.Allowed && (p.settled(v) || p.node.MayReceive(id, topic))
}

// Bar implements session.Rights.
func (p *Policy) Bar(id *session.Identity) session.Bar { return p.standing(id).bar }

// AnyFilter implements session.Rights.
func (p *Policy) AnyFilter(id *session.Identity) bool {
	s := p.standing(id)
	return s.list.AnyFilter && s.bar == session.NoBar
}

// Covering returns up to limit rules that hold a topic for some client, in the order in which they are asked.
func (p *Policy) Covering(tenant string, topic []byte, limit int) (found []Verdict) {
	search := func(rs *rules, by Ground) {
		for _, r := range rs.all {
			if len(found) < limit && r.holds(topic, nil) {
				found = append(found, r.verdict(by))
			}
		}
	}
	search(p.listOf(tenant).rules, ByCluster)
	if p.file != nil && tenant == "" {
		search(p.file.rules.Load(), ByFile)
	}
	return found
}

// Listeners implements session.ListenerAuthorizer. The names are sorted.
func (p *Policy) Listeners(id *session.Identity) []string {
	s, names := p.standing(id), map[string]bool{}
	for _, run := range slices.Concat(s.cluster, s.file) {
		for i := range run {
			for _, name := range run[i].src.Listeners {
				names[name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}
