package auth

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Unenforced returns a warning if a gateway with the authenticator a does not enforce the users, rules, bans or
// tenants of its cluster, and "" otherwise.
func Unenforced(node string, a session.Authenticator, r *roster.Roster) string {
	switch a := a.(type) {
	case nil, session.AllowAll:
		if r.UserCount() > 0 || namesUsers(r) {
			return fmt.Sprintf("node %s has no auth.chain, so any client can connect, and can choose its user "+
				"name: set auth.chain to [{type: builtin}] and restart the node", node)
		}
	case *Chain:
		if r.UserCount() > 0 && !a.HasBuiltin() {
			return fmt.Sprintf("node %s does not check the passwords of the cluster's users: add {type: builtin} to "+
				"its auth.chain if they log in there", node)
		}
	}
	return ""
}

// namesUsers reports whether any tenant, rule or ban depends on who a client is.
func namesUsers(r *roster.Roster) bool {
	if slices.ContainsFunc(r.Tenants(), func(t *command.Tenant) bool { return t.ID != "" && !r.Removed(t.ID) }) {
		return true
	}
	for _, rule := range r.List("").Rules {
		if len(rule.Users)+len(rule.Groups) > 0 && !slices.Contains(rule.Users, "*") ||
			slices.ContainsFunc(rule.Topics, namesUsername) {
			return true
		}
	}
	for b := range r.Bans("") {
		if strings.HasPrefix(b.Subject, command.BanUser) {
			return true
		}
	}
	return false
}

func namesUsername(filter string) bool {
	return strings.Contains(filter, "{username}") || strings.Contains(filter, "%u")
}
