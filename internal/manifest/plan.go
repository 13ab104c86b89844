package manifest

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// The actions of a change.
const (
	create = "create"
	update = "update"
	remove = "remove"
)

// Options control a plan.
type Options struct {
	// Tenant gets the top-level sections, and restricts the plan to them. The default is the caller's tenant, or else
	// the one that the files name.
	Tenant string
	// Prune removes the objects that a section does not list.
	Prune bool
	// DryRun means that the plan will not run, so the caller need not be an administrator.
	DryRun bool
}

type planner struct {
	problems
	clusterState
	m     *Manifest
	prune bool
	// Removals cannot be undone, so they run after all other steps have succeeded.
	steps, removals []step
	questions       []question
	checks          []checkFn
	warnings        []string
	hosts           map[string]string // the tenant of each host name after the steps so far
	oldStrategy     string            // the setting share.strategy before the run
}

// NewPlan compares a manifest with the cluster, and changes nothing. It returns an *InvalidError if the cluster
// cannot take the manifest.
func NewPlan(ctx context.Context, api *client.Client, m *Manifest, o Options) (*Plan, error) {
	c, err := readScope(ctx, api, m, o.Tenant)
	if err != nil {
		return nil, err
	}
	if !o.DryRun && c.caller.Role != "admin" {
		return nil, &view.Problem{Status: http.StatusForbidden, Code: view.CodeForbidden,
			Detail: "applying a manifest requires the role admin, but " + c.caller.Actor + " has " + c.caller.Role}
	}
	p := &planner{clusterState: c, m: m, prune: o.Prune, hosts: map[string]string{}, oldStrategy: c.settings["share.strategy"].Value}
	if m.scope != "" && m.scope != c.scope {
		p.warnings = append(p.warnings, fmt.Sprintf("the files name tenant %s, but this run changes tenant %s", m.scope, c.scope))
	}
	if at := cmp.Or(m.settingsAt, m.tenantsAt); at != "" && c.scope != "" {
		p.failf(at, "this run is restricted to tenant %s, so the files can have only %s", c.scope, sectionKeys)
		return nil, p.err()
	}
	if err := p.planSettings(ctx); err != nil {
		return nil, err
	}
	for _, want := range p.orderedTenants() {
		t := p.forTenant(cmp.Or(c.scope, want.name), want)
		t.planOptions()
		t.planStorage(ctx) // first, so that the messages of newly allowed publishers are stored
		t.planAccess(ctx)
		for _, plan := range t.afterAccess {
			plan()
		}
		t.planResume()
		if err := cmp.Or(t.read.err, ctx.Err()); err != nil {
			return nil, fmt.Errorf("tenant %s: %w", t.name, err)
		}
	}
	p.pruneTenants()
	if err := p.err(); err != nil {
		return nil, err
	}
	if err := askEffects(ctx, c.api, p.questions); err != nil {
		return nil, err
	}
	return &Plan{api: c.api, steps: append(p.steps, p.removals...), checks: p.checks, warnings: p.warnings}, nil
}

// readScope is readCluster for the tenant that the caller names, or its key has, or else the files name.
func readScope(ctx context.Context, api *client.Client, m *Manifest, tenant string) (clusterState, error) {
	c, err := readCluster(ctx, api, tenant)
	if err != nil || c.scope != "" || m.scope == "" {
		return c, err
	}
	if at := cmp.Or(m.otherScopeAt, m.unnamedAt); at != "" {
		var p problems
		p.failf(at, "another file names tenant %s, and this one does not: apply them in separate runs, or choose one tenant for all", m.scope)
		return c, p.err()
	}
	return readCluster(ctx, api, m.scope)
}

// orderedTenants fills p.hosts, and puts the tenants first that give up a host name, which another may want.
func (p *planner) orderedTenants() (first []*tenant) {
	for _, t := range p.tenants {
		for _, host := range t.Hosts {
			p.hosts[host] = t.Name
		}
	}
	var rest []*tenant
	for _, name := range sortedKeys(p.m.tenants) {
		if t := p.m.tenants[name]; t.given["hosts"] && len(without(p.tenants[name].Hosts, t.options.hosts)) > 0 {
			first = append(first, t)
		} else {
			rest = append(rest, t)
		}
	}
	return append(first, rest...)
}

func without(words, others []string) []string {
	return slices.DeleteFunc(slices.Clone(words), func(w string) bool { return slices.Contains(others, w) })
}

func (p *planner) pruneTenants() {
	for _, name := range sortedKeys(p.tenants) {
		if !p.prune || p.m.tenantsAt == "" || p.m.tenants[name] != nil || name == command.DefaultTenant {
			continue
		}
		p.add(newChange(remove, "tenant", name, nil), newRequest(http.MethodDelete, client.One(client.PathTenants, name), nil, nil),
			func(ctx context.Context) (view.Rollout, error) {
				out, err := p.api.DeleteTenant(ctx, name)
				return out.Rollout, err
			})
	}
}

func newChange(action, kind, name string, details []string) view.AppliedChange {
	return view.AppliedChange{Action: action, Kind: kind, Name: name, Details: details, State: view.ChangePlanned}
}

// tenantPlanner adds the steps of one tenant.
type tenantPlanner struct {
	*planner
	name   string
	want   *tenant
	read   reader
	owners map[string]bool   // the users that have sessions; nil until a change needs them
	limits map[string]uint64 // after planOptions
	// knownRules is the revision up to which the run knows the ACL.
	knownRules uint64
	// afterAccess adds the steps that must follow those of planAccess.
	afterAccess []func()
}

func (p *planner) forTenant(name string, want *tenant) *tenantPlanner {
	_, exists := p.tenants[name]
	return &tenantPlanner{planner: p, name: name, want: want, read: reader{api: p.api.ForTenant(name), absent: !exists}}
}

func (t *tenantPlanner) change(action, kind, name string, details []string) view.AppliedChange {
	c := newChange(action, kind, name, details)
	c.Tenant = t.name
	return c
}

func (t *tenantPlanner) hasSession(ctx context.Context, user string) bool {
	if t.owners == nil {
		t.owners = t.read.sessionOwners(ctx)
	}
	return t.owners[user]
}

func (t *tenantPlanner) planOptions() {
	have, action := optionsOf(t.tenants[t.name]), update
	if t.read.absent {
		have, action = tenantOptions{metrics: true, limits: defaultLimits(t.name)}, create
	}
	want, given := have, t.want.options
	var req view.TenantChange
	if given.suspended {
		want.suspended, req.Suspended = given.suspended, &given.suspended
	}
	if t.want.given["metrics"] {
		want.metrics, req.Metrics = given.metrics, &given.metrics
	}
	if t.want.given["hosts"] {
		want.hosts, req.Hosts = given.hosts, new(append([]string{}, given.hosts...))
	}
	if t.want.given["route_key_levels"] {
		want.routeKeyLevels, req.RouteKeyLevels = given.routeKeyLevels, &given.routeKeyLevels
	}
	if t.limits = have.limits; t.want.given["limits"] {
		t.limits, req.Limits = given.limits, given.limits
	}
	t.moveHosts(have.hosts, want.hosts)
	c := newChange(action, "tenant", t.name, differences(have.fields(), want.fields()))
	for _, key := range sortedKeys(t.limits) {
		if old, n := have.limits[key], t.limits[key]; old != n {
			c.Details = append(c.Details, key+": "+limitText(key, old)+" -> "+limitText(key, n))
		}
	}
	if action == update && len(c.Details) == 0 {
		return
	}
	t.add(c, t.request(http.MethodPatch, client.One(client.PathTenants, t.name), nil, req), func(ctx context.Context) (view.Rollout, error) {
		if action == create {
			out, err := t.api.CreateTenant(ctx, view.NewTenant{Name: t.name, TenantChange: req})
			return out.Rollout, err
		}
		out, err := t.api.ChangeTenant(ctx, t.name, req)
		return out.Rollout, err
	})
}

// planResume comes last, so that the returning clients never meet the old users and rules.
func (t *tenantPlanner) planResume() {
	if !t.want.given["suspended"] || t.want.options.suspended || t.tenants[t.name].State != view.TenantSuspended {
		return
	}
	c := newChange(update, "tenant", t.name, []string{"suspended: true -> false"})
	req := view.TenantChange{Suspended: new(false)}
	t.add(c, t.request(http.MethodPatch, client.One(client.PathTenants, t.name), nil, req), func(ctx context.Context) (view.Rollout, error) {
		out, err := t.api.ChangeTenant(ctx, t.name, req)
		return out.Rollout, err
	})
}

func (t *tenantPlanner) moveHosts(have, want []string) {
	for _, host := range have {
		delete(t.hosts, host)
	}
	for _, host := range want {
		if other := t.hosts[host]; other != "" {
			t.failf(t.want.at, "%s is assigned to tenant %s: remove it there first", host, other)
		}
		t.hosts[host] = t.name
	}
}
