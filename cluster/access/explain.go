package access

import (
	"context"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// maxCovering is how many rules the explanation of a topic names.
const maxCovering = 20

// Judge says whether this node lets a client do something, and what decides.
func (k *Keeper) Judge(ctx context.Context, q view.AccessQuestion, stale bool) (view.AccessVerdict, error) {
	action, subject, shared, err := acl.Subscribe, q.Topic, false, router.CheckTopic([]byte(q.Topic), 0, 0)
	switch q.Action {
	case view.ActionPublish:
		action = acl.Publish
	case view.ActionSubscribe:
		err = router.CheckFilter(q.Topic, 0, 0)
		_, subject, shared, _ = router.SplitShare(q.Topic)
	}
	if err != nil {
		return view.AccessVerdict{}, invalid(err)
	}
	r, err := k.read(ctx, stale)
	if err != nil {
		return view.AccessVerdict{}, err
	}
	id := &session.Identity{Principal: session.Principal{Tenant: tenant, Username: q.User}, ClientID: q.ClientID}
	v := r.policy.Judge(id, action, []byte(subject))
	out := k.verdictView(v)
	switch {
	case v.By == acl.ByUser:
	case action == acl.Publish && session.BrokerTopic([]byte(subject)):
		out = view.AccessVerdict{By: "broker", Reason: "denied: only the broker publishes below $SYS"}
	case action == acl.Publish && subject == session.BridgeStates+q.ClientID+"/state":
		out = view.AccessVerdict{Allowed: true, By: "broker", Reason: "allowed: a bridge may tell its own state"}
	case q.Action == view.ActionSubscribe && !v.Allowed && !shared && r.policy.AnyFilter(id):
		out = view.AccessVerdict{Allowed: true, By: "filters", Reason: "allowed by acl.filters=any: each delivery needs a rule"}
	}
	out.Action, out.Topic = q.Action, q.Topic
	return out, nil
}

// Covering names the first rules that hold a topic for some client, in the order in which they are asked.
func (k *Keeper) Covering(topic string) (rules []string) {
	if topic == "" {
		return nil
	}
	for _, v := range k.refresh().policy.Covering([]byte(topic), maxCovering) {
		rules = append(rules, k.ruleName(v))
	}
	return rules
}

// Restricts reports whether the cluster or the node has ever had users or rules that could deny something.
func (k *Keeper) Restricts() bool { return k.Revision() > 0 || k.current.Load().policy.HasFile() }

func (k *Keeper) verdictView(v acl.Verdict) view.AccessVerdict {
	out := view.AccessVerdict{Allowed: v.Allowed, Line: v.Line, Reason: "denied"}
	if v.Allowed {
		out.Reason = "allowed"
	}
	switch v.By {
	case acl.ByUser:
		out.By, out.Reason = "user", "denied: the user is disabled, or is being removed"
	case acl.ByError:
		out.By, out.Reason = "error", "denied: this node cannot read a rule of the cluster"
	case acl.ByDefault:
		out.By, out.Reason = "default", out.Reason+": no rule fits"
	case acl.ByCluster:
		out.By = "cluster"
	case acl.ByFile:
		out.By = "file"
	}
	if v.Rule != nil {
		out.Rule, out.Reason = new(acl.View(v.Rule)), out.Reason+" by "+k.ruleName(v)
	}
	return out
}

func (k *Keeper) ruleName(v acl.Verdict) string {
	if v.By == acl.ByFile {
		return fmt.Sprintf("line %d of the file of %s: %s", v.Line, k.node.NodeID, acl.Format(v.Rule))
	}
	return fmt.Sprintf("rule %d: %s", v.Rule.ID, acl.Format(v.Rule))
}
