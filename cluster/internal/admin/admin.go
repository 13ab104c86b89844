package admin

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/event"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/health"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/sys"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/timeline"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/trace"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control/access"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control/backfill"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/limit"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/listener"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/payload"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/retained"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/route"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/audit"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Parts are the rooms that an Admin works with.
type Parts struct {
	Peers    *ask.Peers
	Groups   *group.Set
	Control  *control.Control
	Lease    *lease.Lease
	Routes   *route.Table
	Limits   *limit.Guard
	Server   *session.Server
	Ports    *listener.Ports
	Sys      *sys.Topics
	Gateway  *gateway.Gateway
	Payloads *payload.Carrier
	Retained *retained.Reader
	Health   *health.Monitor
	Events   *event.Log
	Access   *access.Keeper
	Timeline *timeline.Service
	Traces   *trace.Service
}

// Admin answers what operators ask about clients, sessions, messages and nodes. Clients, sessions and messages
// are those of the tenant that view.TenantOf finds in the context.
type Admin struct {
	*local.Node
	peers    *ask.Peers
	groups   *group.Set
	control  *control.Control
	lease    *lease.Lease
	routes   *route.Table
	limits   *limit.Guard
	server   *session.Server
	ports    *listener.Ports
	sys      *sys.Topics
	gateway  *gateway.Gateway
	payloads *payload.Carrier
	retained *retained.Reader
	health   *health.Monitor
	events   *event.Log
	access   *access.Keeper
	timeline *timeline.Service
	traces   *trace.Service

	// Audit is this node's copy of the audit log. The node loads and runs it.
	Audit *audit.Log

	backfills *backfill.Service

	// lists admits steps that wait for no other node. A read of retained messages does, so it has its own turns. So do
	// scans of sessions, which need too many steps to queue behind all other lists for each.
	lists, retainedLists, sessionScans turns

	kicks kicks
	scans chan struct{} // has a token for each pass over the sessions of a shard that is running
	// imports has a token while a request imports, because concurrent ones would count on the same free quota.
	imports chan struct{}
}

// New returns an Admin.
func New(p Parts) *Admin {
	ad := &Admin{
		Node: p.Groups.Node, peers: p.Peers, groups: p.Groups, control: p.Control,
		lease: p.Lease, routes: p.Routes, limits: p.Limits, server: p.Server,
		ports: p.Ports, sys: p.Sys, gateway: p.Gateway, payloads: p.Payloads,
		retained: p.Retained, health: p.Health, events: p.Events,
		access: p.Access, timeline: p.Timeline, traces: p.Traces,
		Audit: audit.New(p.Groups.Node, p.Peers.Remote, p.Groups.View),
		scans: make(chan struct{}, maxScans), imports: make(chan struct{}, 1),
	}
	yield := func(ctx context.Context, began time.Time) { ad.Admission.Yield(ctx, began) }
	ad.lists, ad.retainedLists, ad.sessionScans = newTurns(yield), newTurns(yield), newTurns(yield)
	ad.backfills = ad.newBackfills()
	ad.gateway.SetFeeders(ad.backfills.WakeFeeders)
	return ad
}

// counts returns about how long the lists are for the tenant of ctx.
func (ad *Admin) counts(ctx context.Context) sys.ListCounts {
	if !ad.groups.View().Roster.HasTenants() {
		return ad.sys.ListCounts()
	}
	u := ad.limits.Quotas.Usage(ctx, view.TenantOf(ctx))
	return sys.ListCounts{
		Clients: int64(u.Connections), Sessions: int64(u.Sessions), Subscriptions: int64(u.Subscriptions),
		Retained: int64(u.Retained), Shares: int64(u.Shares),
	}
}
