package access

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/quota"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

const (
	// maxTenants bounds what every node holds in memory, and maxLabels the series of its metrics.
	maxTenants, maxLabels = 10_000, 100
	// A new tenant has these limits. Its administrator must not use up the users of the whole cluster.
	firstUsers, firstLogins = 10_000, 15
	// maxLimit is the highest number that JSON carries exactly.
	maxLimit = 1 << 53
	// minPacketSize leaves room for every packet but a publish.
	minPacketSize = 1024
	// maxRouteKeyLevels is far more than a topic needs to name a device.
	maxRouteKeyLevels = 16
)

var hostName = regexp.MustCompile(`^[a-z0-9]([a-z0-9._-]{0,251}[a-z0-9])?$`)

// FindTenant returns the tenant with a name, without its usage. It asks the leader only if this node does not
// know the name.
func (k *Keeper) FindTenant(ctx context.Context, name string) (view.Tenant, error) {
	for _, stale := range []bool{true, false} {
		r, err := k.read(ctx, stale)
		if err != nil {
			return view.Tenant{}, err
		}
		if t := r.roster.Named(name); t != nil {
			return *tenantView(t), nil
		}
	}
	return view.Tenant{}, noTenant(name)
}

// Tenants returns a page of the tenants with their usage. q.Name selects one, and so does the tenant of ctx.
func (k *Keeper) Tenants(ctx context.Context, q view.Query) (page view.Page[view.Tenant], err error) {
	r, err := k.read(ctx, q.Stale)
	if err != nil {
		return page, err
	}
	all := slices.DeleteFunc(r.roster.Tenants(), func(t *command.Tenant) bool {
		return q.Name != "" && command.TenantName(t.ID) != q.Name ||
			view.NamesTenant(ctx) && t.ID != view.TenantOf(ctx)
	})
	page.Count = int64(len(all))
	for _, t := range all {
		v := tenantView(t)
		if q.After != "" && (t.ID == "" || q.After != command.DefaultTenant && v.Name <= q.After) {
			continue
		}
		if n := len(page.Items); n >= max(q.Limit, 1) {
			page.Next = page.Items[n-1].Name
			break
		}
		v.Usage = new(view.TenantUsage(k.host.Usage(ctx, t.ID)))
		page.Items = append(page.Items, *v)
	}
	return page, nil
}

// tenantView returns nil for a tenant that is removed.
func tenantView(t *command.Tenant) *view.Tenant {
	if t.State == command.TenantRemoved {
		return nil
	}
	v := &view.Tenant{
		Name: command.TenantName(t.ID), ID: t.ID, State: view.TenantActive,
		Hosts: append([]string{}, t.Hosts...), Metrics: t.Metrics, Limits: map[string]uint64{},
		RouteKeyLevels: t.RouteKeyLevels, Restoring: t.Restoring,
	}
	if t.State == command.TenantSuspended {
		v.State = view.TenantSuspended
	}
	for l := range command.LimitCount {
		if t.Limits[l] != 0 {
			v.Limits[l.String()] = t.Limits[l]
		}
	}
	return v
}

// AddTenant makes a tenant.
func (k *Keeper) AddTenant(ctx context.Context, want view.NewTenant) (view.ChangedTenant, error) {
	if err := auth.CheckTenantName(want.Name); err != nil {
		return view.ChangedTenant{}, invalid(err)
	}
	return k.putTenant(ctx, "added", func(r *roster.Roster) (t command.Tenant, err error) {
		switch {
		case r.Named(want.Name) != nil || want.Name == quota.OtherTenants:
			return t, view.Refuse(view.CodeConflict, "the name %s is already in use", want.Name)
		case len(r.Tenants()) > maxTenants:
			return t, view.Refuse(view.CodeLimitExceeded, "a cluster can have at most %d tenants", maxTenants)
		case want.Restoring != 0 && (want.Suspended == nil || !*want.Suspended):
			return t, view.Refuse(view.CodeInvalid, "a tenant that is being restored must be suspended")
		}
		if err := k.host.AdmitStored(0); err != nil {
			return t, err
		}
		t.ID = fmt.Sprintf("%s.%08x", want.Name, rand.Uint32())
		t.CreatedAt, t.Metrics = k.node.Now(), labels(r) < maxLabels
		t.Limits[command.QuotaUsers], t.Limits[command.ClientLogins] = firstUsers, firstLogins
		t, err = edited(r, t, &want.TenantChange)
		t.Restoring = want.Restoring
		return t, err
	})
}

// ChangeTenant changes the state, hosts, limits or route key of a tenant.
func (k *Keeper) ChangeTenant(ctx context.Context, name string, c view.TenantChange) (view.ChangedTenant, error) {
	return k.putTenant(ctx, "set", func(r *roster.Roster) (command.Tenant, error) {
		if t := r.Named(name); t != nil {
			return edited(r, *t, &c)
		}
		return command.Tenant{}, noTenant(name)
	})
}

// RemoveTenant closes the connections of a tenant, and frees its name. Its data goes in the background.
func (k *Keeper) RemoveTenant(ctx context.Context, name string) (view.ChangedTenant, error) {
	return k.putTenant(ctx, "removed", func(r *roster.Roster) (command.Tenant, error) {
		switch t := r.Named(name); {
		case t == nil:
			return command.Tenant{}, noTenant(name)
		case t.ID == "":
			return *t, view.Refuse(view.CodeInvalid, "the default tenant cannot be removed")
		default:
			return command.Tenant{ID: t.ID, Version: t.Version, State: command.TenantRemoved}, nil
		}
	})
}

func (k *Keeper) putTenant(ctx context.Context, how string, plan func(*roster.Roster) (command.Tenant, error),
) (view.ChangedTenant, error) {
	var put command.PutTenant
	r, err := k.change(ctx, func(r *revision) (_ [][]byte, err error) {
		put.Tenant, err = plan(&r.roster)
		return [][]byte{command.AppendPutTenant(nil, &put)}, err
	})
	if err != nil {
		return view.ChangedTenant{}, err
	}
	k.tell(view.WithTenant(ctx, put.Tenant.ID), "tenant.changed", how)
	return view.ChangedTenant{Tenant: tenantView(&put.Tenant), Rollout: k.spread(ctx, r.roster.Revision)}, nil
}

// edited returns a tenant after a change.
func edited(r *roster.Roster, t command.Tenant, c *view.TenantChange) (_ command.Tenant, err error) {
	if c.Restored {
		t.Restoring = 0
	}
	if c.Suspended != nil {
		if t.Restoring != 0 && !*c.Suspended {
			return t, view.Refuse(view.CodeConflict, "the tenant is only partly restored: repeat flotilla cluster restore, or remove the tenant")
		}
		t.State = command.TenantActive
		if *c.Suspended {
			t.State = command.TenantSuspended
		}
	}
	if c.Metrics != nil {
		if *c.Metrics && !t.Metrics && labels(r) >= maxLabels {
			return t, view.Refuse(view.CodeLimitExceeded,
				"%d tenants already have a metrics label: set metrics=false for another tenant first", maxLabels)
		}
		t.Metrics = *c.Metrics
	}
	if c.RouteKeyLevels != nil {
		if t.RouteKeyLevels = *c.RouteKeyLevels; t.RouteKeyLevels > maxRouteKeyLevels {
			return t, view.Refuse(view.CodeInvalid, "route_key_levels must be between 0 and %d", maxRouteKeyLevels)
		}
	}
	if c.Hosts != nil {
		if t.Hosts, err = hostSet(r, t.ID, *c.Hosts); err != nil {
			return t, err
		}
	}
	if t.ID == "" && (t.State != command.TenantActive || len(t.Hosts) > 0) {
		return t, view.Refuse(view.CodeInvalid, "the default tenant cannot have hosts or be suspended")
	}
	err = setLimits(&t, c.Limits)
	return t, err
}

func setLimits(t *command.Tenant, limits map[string]uint64) error {
	var names []string
	for l := range command.LimitCount {
		names = append(names, l.String())
	}
	for name, n := range limits {
		switch l := command.Limit(slices.Index(names, name)); {
		case l < 0:
			return view.Refuse(view.CodeInvalid, "unknown limit %.40q: use %s", name, strings.Join(names, ", "))
		case n > maxLimit:
			return view.Refuse(view.CodeInvalid, "%s is too large: use 0 for no limit", name)
		case l == command.ClientPacketSize && n != 0 && n < minPacketSize:
			return view.Refuse(view.CodeInvalid, "%s must be at least %d bytes", name, minPacketSize)
		default:
			t.Limits[l] = n
		}
	}
	return nil
}

func hostSet(r *roster.Roster, id string, names []string) (hosts []string, err error) {
	for _, name := range names {
		host := strings.ToLower(name)
		if !hostName.MatchString(host) {
			return nil, view.Refuse(view.CodeInvalid, "%.60q is not a host name: specify it without a port or wildcard", name)
		}
		if other := r.AtHost(host); other != nil && other.ID != id {
			return nil, view.Refuse(view.CodeConflict, "%s is already assigned to tenant %s", host, command.TenantName(other.ID))
		}
		hosts = append(hosts, host)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts), nil
}

func labels(r *roster.Roster) int {
	return len(slices.DeleteFunc(r.Tenants(), func(t *command.Tenant) bool { return !t.Metrics }))
}

func noTenant(name string) error {
	return view.Refuse(view.CodeNotFound, "there is no tenant %.40q", name)
}
