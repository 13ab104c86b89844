package health

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// maxOpenQueues limits the queues that a status names. The next ones appear when these are reserved.
const maxOpenQueues = 5

// openings describes the access that this node grants without a login or without a rule. The sentences name no node, so
// that equal ones merge. A node without auth.chain on loopback is a trial, which is meant to be open.
func (mo *Monitor) openings() (open []string) {
	v, cfg := mo.groups.View(), &mo.Cfg
	_, chain := cfg.Session.Authenticator.(*auth.Chain)
	if v.Formed() && (chain || servesNetwork(cfg)) {
		gateway := placement.HasRole(cfg.Roles, local.RoleGateway)
		if gateway && !chain {
			open = append(open, "clients need no login: set auth.chain on every node")
		}
		if gateway && mo.allowsByDefault("") {
			open = append(open, "every client may use the topics that no ACL rule matches: add rules, and then run flotilla acl apply --default deny")
		}
		if gateway && setting.KeepsOldAccess(v.Settings) && admitsAnyWebsite(cfg) {
			open = append(open, "any website can use a listener that needs no login, through a visitor's browser: set websocket.origins")
		}
		closed := cfg.AdminNeedsLogin || cfg.AdminClosedByChain && !setting.KeepsOldAccess(v.Settings)
		if cfg.AdminAddr != "" && !closed && !mo.control.APIKeysInUse() {
			open = append(open, "the admin port needs no key: create one with flotilla apikey add NAME --role admin")
		}
	}
	named := 0
	for _, q := range mo.backlog.Unreserved() {
		if name, filter, _, _ := router.SplitShare(q.ClientID); named < maxOpenQueues && !mo.allowsByDefault(q.Tenant) && !v.Roster.Removed(q.Tenant) {
			named++
			open = append(open, fmt.Sprintf("a reader of %.200q needs no rule to join the queue %.200q of tenant %s: "+
				"name its workers with flotilla queue set %.200s --workers USER", filter, name, command.TenantName(q.Tenant), name))
		}
	}
	return open
}

// servesNetwork reports whether other machines can reach a client listener.
func servesNetwork(cfg *local.Config) bool {
	addrs := []string{cfg.MQTTAddr, cfg.MQTTSAddr}
	for i := range cfg.Listeners {
		addrs = append(addrs, cfg.Listeners[i].Addr)
	}
	return slices.ContainsFunc(addrs, isNetworkAddr)
}

func isNetworkAddr(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip, _ := netip.ParseAddr(host) // a name is no loopback address
	return err == nil && host != "localhost" && !ip.IsLoopback()
}

// admitsAnyWebsite reports whether a WebSocket listener on a network address needs no login and names no origins.
func admitsAnyWebsite(cfg *local.Config) bool {
	open := func(name, addr string, origins []string) bool {
		return len(origins) == 0 && isNetworkAddr(addr) && auth.NeedsNoLogin(cfg.Session.Authenticator, name)
	}
	for i := range cfg.Listeners {
		if l := &cfg.Listeners[i]; cmp.Or(l.Protocol, "tcp") == "tcp" && open(l.Name, l.Addr, l.Origins) {
			return true
		}
	}
	return open("mqtt", cfg.MQTTAddr, cfg.WebSocketOrigins) || open("mqtts", cfg.MQTTSAddr, cfg.WebSocketOrigins)
}

func mergeOpenings(answers map[string]*LocalStatus) (open []string) {
	for _, a := range answers {
		open = append(open, a.Open...)
	}
	slices.Sort(open)
	return slices.Compact(open)
}
