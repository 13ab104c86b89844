package access

import (
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// ExplainDenial implements session.RightsSource. It uses the same words as "flotilla acl test".
func (k *Keeper) ExplainDenial(id *session.Identity, publish bool, subject []byte) string {
	action := acl.Subscribe
	if publish {
		action = acl.Publish
	}
	policy := k.current.Load().policy
	if v, denied := policy.JudgePrefixed(id, action, subject); denied {
		return k.verdictView(v).Reason
	}
	if delegated, _ := policy.Delegates(id, publish, subject); delegated {
		return "denied: no rule matches, and the authorizer did not allow it"
	}
	v := policy.Judge(id, action, subject)
	switch {
	case v.Allowed: // the rules have just changed, or another Authorizer has decided
		return ""
	case v.By == acl.ByUser:
		return "denied: " + policy.Bar(id).String()
	case v.By == acl.ByGrant:
		v.Rule = acl.GrantedRule(id, action, subject)
	}
	return k.verdictView(v).Reason
}
