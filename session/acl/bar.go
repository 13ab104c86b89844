package acl

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/session"
)

// bar says what keeps a client out. u is the cluster's record of its user, or nil.
func (p *Policy) bar(id *session.Identity, u *command.User) session.Bar {
	t := p.roster.Tenant(id.Tenant)
	switch {
	case t == nil || t.State == command.TenantRemoved:
		return session.BarTenant
	case u != nil && u.Barred(), id.Serial != 0 && (u == nil || id.Serial != u.Serial):
		return session.BarUser
	case id.KeyOwner != nil && !p.roster.KeyValid(id.KeyOwner):
		return session.BarKey
	case p.bans != nil && p.banned(id):
		return session.BarBanned
	case p.bans != nil && p.revoked(id):
		return session.BarRevoked
	case t.State == command.TenantSuspended && !id.Absent:
		return session.BarSuspended
	}
	return session.NoBar
}

// bans finds the bans of networks. A Policy without any ban has none.
type bans struct {
	networks map[network]*command.Ban
	lengths  []int // of their prefixes
}

type network struct {
	tenant string
	prefix netip.Prefix
}

func indexBans(r *roster.Roster) (all *bans) {
	for b := range r.AllBans() {
		if all == nil {
			all = &bans{networks: map[network]*command.Ban{}}
		}
		text, ok := strings.CutPrefix(b.Subject, command.BanAddr)
		if !ok {
			continue
		}
		prefix, _ := netip.ParsePrefix(text) // the proposer has checked it
		all.networks[network{b.Tenant, prefix}] = b
		if !slices.Contains(all.lengths, prefix.Bits()) {
			all.lengths = append(all.lengths, prefix.Bits())
		}
	}
	return all
}

// banned looks for the client ID, the user, the owner of its pre-shared key and the address. The default
// tenant is that of the operators, so the networks that it bans are banned for all tenants.
func (p *Policy) banned(id *session.Identity) bool {
	now := time.Now().UnixMilli()
	for _, bits := range p.bans.lengths {
		prefix, _ := id.Addr.Prefix(bits) // not valid for an address of the other family
		for _, tenant := range []string{id.Tenant, ""} {
			if prefix.IsValid() && p.bans.networks[network{tenant, prefix}].Holds(now) {
				return true
			}
		}
	}
	if id.KeyOwner != nil && p.roster.Ban(id.Tenant, command.BanUser+id.KeyOwner.Name).Holds(now) {
		return true
	}
	return p.roster.Ban(id.Tenant, command.BanClient+id.ClientID).Holds(now) ||
		p.roster.Ban(id.Tenant, command.BanUser+id.Username).Holds(now)
}

// revoked reports whether the client's token is void. A token that does not tell its age counts as old.
func (p *Policy) revoked(id *session.Identity) bool {
	if id.Grant == nil {
		return false
	}
	b := p.roster.Ban(id.Tenant, command.BanTokens+id.Username)
	return b.Holds(time.Now().UnixMilli()) && id.Grant.IssuedAt.UnixMilli() <= b.CreatedAt
}
