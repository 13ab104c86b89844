package acl

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestBars(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now, quiet := time.Now(), func(string, []byte, []byte) {}
		var r roster.Roster
		for state, id := range []string{"a", "suspended", "removed"} {
			r, _ = r.PutTenant(&command.PutTenant{Tenant: command.Tenant{ID: id, State: command.TenantState(state)}}, quiet)
		}
		r, _ = r.EditBans(&command.EditBans{Put: []command.Ban{
			{Subject: "addr:192.0.2.0/24"}, {Tenant: "a", Subject: "addr:2001:db8::/64"},
			{Tenant: "a", Subject: "client:c"}, {Subject: "user:u"}, {Subject: "user:late", ExpiresAt: now.UnixMilli()},
			{Subject: "tokens:t", CreatedAt: now.UnixMilli()},
		}}, quiet)
		p := NewPolicy(nil).With(r)
		for _, c := range []struct {
			tenant, name, addr string
			grant              *session.Grant
			will               bool
			want               session.Bar
		}{
			{tenant: "a", addr: "192.0.2.9", want: session.BarBanned}, {addr: "192.0.3.9"},
			{tenant: "a", addr: "2001:db8::9", want: session.BarBanned}, {addr: "2001:db8::9"},
			{tenant: "a", name: "c", want: session.BarBanned}, {name: "c"},
			{name: "u", will: true, want: session.BarBanned}, {tenant: "a", name: "u"}, {name: "late"},
			{name: "t", grant: &session.Grant{IssuedAt: now}, want: session.BarRevoked}, {name: "t"},
			{name: "t", grant: &session.Grant{}, want: session.BarRevoked},
			{name: "t", grant: &session.Grant{IssuedAt: now.Add(time.Second)}},
			{tenant: "suspended", want: session.BarSuspended}, {tenant: "suspended", will: true},
			{tenant: "removed", will: true, want: session.BarTenant}, {tenant: "unknown", want: session.BarTenant},
		} {
			id := &session.Identity{ClientID: c.name, Absent: c.will}
			id.Principal = session.Principal{Tenant: c.tenant, Username: c.name, Grant: c.grant}
			id.Addr, _ = netip.ParseAddr(c.addr)
			// Without rules, only the default tenant is open.
			open := c.want == session.NoBar && c.tenant == ""
			if got := p.Bar(id); got != c.want || p.MayPublish(id, []byte("x"), 0, false) != open {
				t.Errorf("%+v: %q", c, got)
			}
		}
	})
}
