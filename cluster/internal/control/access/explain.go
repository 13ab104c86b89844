package access

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// maxCovering is how many rules the explanation of a topic names.
const maxCovering = 20

// maxNotes is how many ignored rules of a login, or other listeners, a verdict names.
const maxNotes = 5

// Judge says whether this node lets a client do something, and what decides.
func (k *Keeper) Judge(ctx context.Context, q view.AccessQuestion, stale bool) (view.AccessVerdict, error) {
	err := router.CheckTopic([]byte(q.Topic), 0, 0)
	if q.Action == view.ActionSubscribe {
		err = router.CheckFilter(q.Topic, 0, 0)
	}
	if err != nil {
		return view.AccessVerdict{}, invalid(err)
	}
	r, err := k.read(ctx, stale)
	if err != nil {
		return view.AccessVerdict{}, err
	}
	if q.ClientID == "" || q.Node == "" && !stale { // explain asks about sessions, whose users have any name
		if err := checkUserName(ctx, &r.roster, q.User); err != nil {
			return view.AccessVerdict{}, err
		}
	}
	id := &session.Identity{Principal: session.Principal{Tenant: view.TenantOf(ctx), Username: q.User}, ClientID: q.ClientID}
	if id.Listener = q.Listener; q.Node == k.node.NodeID {
		id = cmp.Or(k.conns.IdentityOf(command.SessionKey{Tenant: id.Tenant, ClientID: q.ClientID}), id)
	} else if out, ok := k.judgeThere(ctx, q); ok {
		return out, nil
	}
	out := k.judge(ctx, r, id, q)
	if id.Listener == "" {
		out.Reason += k.otherListeners(ctx, r, id, q, out.Allowed)
	} else if missing := k.missingListener(id.Listener); missing != "" && q.Listener != "" {
		out.Reason += "; " + missing
	}
	return out, nil
}

// otherListeners names the listeners on which a rule reverses the verdict for a client without a known listener.
func (k *Keeper) otherListeners(ctx context.Context, r *revision, id *session.Identity, q view.AccessQuestion, allowed bool) string {
	var notes []string
	q.SkipAuthorizer = true
	for _, name := range r.policy.Listeners(id) {
		if v := k.judge(ctx, r, id.On(name), q); v.Rule != nil && v.Allowed != allowed {
			if notes = append(notes, fmt.Sprintf("; on the listener %s, %s", name, v.Reason)); len(notes) == maxNotes {
				break
			}
		}
	}
	return strings.Join(notes, "")
}

// judge answers a valid question about one client.
func (k *Keeper) judge(ctx context.Context, r *revision, id *session.Identity, q view.AccessQuestion) view.AccessVerdict {
	out := k.judgeTopic(ctx, r, id, q)
	if out.Allowed && q.Action == view.ActionReceive {
		out.Reason += k.describeDeadLetter(ctx, r, id, q)
	}
	return out
}

func (k *Keeper) judgeTopic(ctx context.Context, r *revision, id *session.Identity, q view.AccessQuestion) view.AccessVerdict {
	action, subject, shared := acl.Subscribe, q.Topic, false
	switch q.Action {
	case view.ActionPublish:
		target, _ := router.PublishTarget([]byte(q.Topic)) // explain topic reports an unsupported one
		action, subject = acl.Publish, string(target)
	case view.ActionSubscribe:
		subject, shared = router.ACLSubject(router.CanonicalFilter(q.Topic))
	}
	v := r.policy.Judge(id, action, []byte(subject))
	if v.By == acl.ByGrant {
		v.Rule = acl.GrantedRule(id, action, []byte(subject))
	}
	out := k.verdictView(v)
	switch {
	case v.By == acl.ByUser:
		if bar := r.policy.Bar(id); bar != session.BarUser {
			out.Reason = "denied: " + bar.String()
		}
	case action == acl.Publish && session.BrokerTopic([]byte(subject)):
		out = view.AccessVerdict{By: "broker", Reason: "denied: only the broker can publish to $SYS topics"}
	case action == acl.Publish && subject == session.BridgeStates+q.ClientID+"/state":
		out = view.AccessVerdict{Allowed: true, By: "broker", Reason: "allowed: a bridge may publish its own connection state"}
	case q.Action == view.ActionSubscribe && !v.Allowed && !shared && r.policy.AnyFilter(id):
		out = view.AccessVerdict{Allowed: true, By: "filters", Reason: "allowed by acl.filters=any: each delivery is authorized separately"}
	}
	if prefixed, denied := r.policy.JudgePrefixed(id, action, []byte(q.Topic)); denied {
		if out = k.verdictView(prefixed); prefixed.By == acl.ByQueue {
			out.Reason += ", " + router.CanonicalFilter(q.Topic)
		}
	} else if delegated, _ := r.policy.Delegates(id, action == acl.Publish, []byte(subject)); delegated && out.By != "broker" {
		out = k.judgeDelegated(ctx, id, q, subject, out)
	}
	if id.Grant != nil && (v.By == acl.ByDefault || v.By == acl.ByGrant) {
		out.Reason += describeGrant(id.Grant)
	}
	out.Action, out.Topic = q.Action, q.Topic
	return out
}

// describeDeadLetter names an earlier topic of a dead letter that keeps a queue from delivering it to the client.
func (k *Keeper) describeDeadLetter(ctx context.Context, r *revision, id *session.Identity, q view.AccessQuestion) string {
	for _, topic, moved := command.CutDeadLetter([]byte(q.Topic)); moved; _, topic, moved = command.CutDeadLetter(topic) {
		q.Topic = string(topic)
		if v := k.judgeTopic(ctx, r, id, q); !v.Allowed {
			return fmt.Sprintf("; but a dead-letter queue withholds it, because %s is %s", topic, v.Reason)
		}
	}
	return ""
}

// describeGrant names the groups of a client's token, and those of its ACL rules that do not apply as written.
func describeGrant(g *session.Grant) (text string) {
	if len(g.Groups) > 0 {
		text = fmt.Sprintf("; its token has the groups %.400s", strings.Join(g.Groups, ", "))
	}
	if notes := acl.GrantedNotes(g.Rules); len(notes) > 0 {
		text += "; in the ACL from its login, " + strings.Join(notes[:min(len(notes), maxNotes)], "; ")
	}
	return text
}

type judgeQuestion struct {
	Tenant string
	view.AccessQuestion
}

// judgeThere asks the node to which the client is connected, and reports whether that has answered.
func (k *Keeper) judgeThere(ctx context.Context, q view.AccessQuestion) (out view.AccessVerdict, ok bool) {
	if q.Node == "" {
		return out, false
	}
	ctx, cancel := context.WithTimeout(ctx, ask.Brief)
	defer cancel()
	raw, _ := json.Marshal(judgeQuestion{view.TenantOf(ctx), q}) // strings can always be encoded
	raw, err := k.host.Ask(ctx, q.Node, wire.AskJudge, raw)
	ok = err == nil && json.Unmarshal(raw, &out) == nil
	return out, ok
}

func (k *Keeper) answerJudge(ctx context.Context, d *wire.Dec) ([]byte, error) {
	var q judgeQuestion
	if json.Unmarshal(d.B, &q) != nil || q.Node != k.node.NodeID {
		return nil, wire.ErrMalformed
	}
	v, err := k.Judge(view.WithTenant(ctx, q.Tenant), q.AccessQuestion, true)
	if err != nil {
		return nil, err
	}
	return json.Marshal(v)
}

// Covering names the first rules that hold a topic for some client, in the order in which they are asked.
func (k *Keeper) Covering(ctx context.Context, topic string) (rules []string) {
	if topic == "" {
		return nil
	}
	for _, v := range k.refresh().policy.Covering(view.TenantOf(ctx), []byte(topic), maxCovering) {
		rules = append(rules, k.ruleName(v))
	}
	return rules
}

// Restricts reports whether the cluster or the node has users, rules or bans that could deny something.
func (k *Keeper) Restricts() bool {
	r := k.Roster()
	for range r.AllBans() {
		return true
	}
	return r.UserCount() > 0 || r.HasTenants() || r.List("").Revision > 0 || k.external || k.current.Load().policy.HasFile()
}

func (k *Keeper) verdictView(v acl.Verdict) view.AccessVerdict {
	out := view.AccessVerdict{Allowed: v.Allowed, Line: v.Line, Reason: "denied"}
	if v.Allowed {
		out.Reason = "allowed"
	}
	switch v.By {
	case acl.ByUser:
		out.By, out.Reason = "user", "denied: the user is disabled, or is being removed"
	case acl.ByError:
		out.By, out.Reason = "error", "denied: this node cannot parse one of the cluster's ACL rules"
	case acl.ByDefault:
		out.By, out.Reason = "default", out.Reason+": no rule matches"
	case acl.ByQueue:
		out.By, out.Reason = "default", "denied: this is a declared queue or that of a connector, and no rule allows its name"
	case acl.ByCluster:
		out.By = "cluster"
	case acl.ByGrant:
		out.By = "login"
		if v.Rule == nil {
			out.Reason += ": no rule from its token or login service matches"
		}
	case acl.ByFile:
		out.By = "file"
	}
	if v.Rule != nil {
		out.Rule, out.Reason = new(acl.View(v.Rule)), out.Reason+" by "+k.ruleName(v)
	}
	return out
}

func (k *Keeper) ruleName(v acl.Verdict) string {
	if v.By == acl.ByGrant {
		return "a rule from its token or login service: " + acl.Format(v.Rule)
	}
	if v.By == acl.ByFile {
		return fmt.Sprintf("line %d of the ACL file on %s: %s", v.Line, k.node.NodeID, acl.Format(v.Rule))
	}
	return fmt.Sprintf("rule %d: %s", v.Rule.ID, acl.Format(v.Rule))
}
