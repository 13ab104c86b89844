package partial

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

func hasStatus(err error, status int) bool {
	p, ok := errors.AsType[*view.Problem](err)
	return ok && p.Status == status
}

// tag is the value of view.Tenant.Restoring for this restore.
func (p *Plan) tag() uint32 { return max(1, crc32.ChecksumIEEE([]byte(p.source("tenant")))) }

// openTenant finds the target, or creates it suspended.
func (r *run) openTenant(ctx context.Context) error {
	name, cluster := r.Target(), r.opt.API.ForTenant("")
	r.api = r.opt.API.ForTenant(name)
	t, err := cluster.Tenant(ctx, name)
	switch missing := hasStatus(err, http.StatusNotFound); {
	case missing && !r.Whole():
		return fmt.Errorf("the cluster has no tenant %s: restore the whole tenant, or create it; %w", name, ErrNotFound)
	case missing:
		r.NewTenant = true
		return r.createTenant(ctx, cluster)
	case err != nil || !r.Whole():
		return err
	case t.Restoring == r.tag():
		r.NewTenant = true
		return nil
	case t.Restoring != 0:
		return fmt.Errorf("tenant %s is being restored from other data: repeat that restore, or remove the tenant; %w", name, ErrConflict)
	}
	users, err := r.api.Users(ctx, client.ListOptions{})
	r.hasUser = map[string]bool{}
	for _, u := range users.Items {
		r.hasUser[u.Name] = u.State != view.UserRemoving
	}
	return err
}

// createTenant sets no quotas yet, because a tenant may hold more than a quota that was lowered.
func (r *run) createTenant(ctx context.Context, cluster *client.Client) error {
	if err := auth.CheckTenantName(r.Target()); err != nil {
		return fmt.Errorf("%w; %w", err, ErrConflict)
	}
	others, err := cluster.Tenants(ctx, client.ListOptions{})
	if err != nil {
		return err
	}
	hosts := []string{}
	for _, host := range r.tenant.Hosts {
		if r.Target() != r.Part.Tenant || slices.ContainsFunc(others.Items, func(t view.Tenant) bool { return slices.Contains(t.Hosts, host) }) {
			r.warn("the tenant does not get the host " + host + ", which belongs to another tenant or name")
		} else {
			hosts = append(hosts, host)
		}
	}
	if r.DryRun {
		r.api, r.missing = cluster, true
		return nil
	}
	want := view.NewTenant{Name: r.Target(), Restoring: r.tag(), TenantChange: view.TenantChange{
		Suspended: new(true), Hosts: &hosts, RouteKeyLevels: &r.tenant.RouteKeyLevels, Limits: map[string]uint64{command.QuotaUsers.String(): 0},
	}}
	if !r.tenant.Metrics { // otherwise it gets a label if one is left
		want.Metrics = new(false)
	}
	_, err = cluster.CreateTenant(ctx, want)
	return err
}

// finishTenant gives a new tenant its limits, and lets its clients in. A copy stays suspended while the original exists,
// because a login that the original has revoked could read its data there.
func (r *run) finishTenant(ctx context.Context) error {
	if !r.NewTenant {
		return nil
	}
	cluster := r.opt.API.ForTenant("")
	change := view.TenantChange{Restored: true, Suspended: new(r.tenant.State == command.TenantSuspended), Limits: map[string]uint64{}}
	switch _, err := cluster.Tenant(ctx, r.Part.Tenant); {
	case err != nil && !hasStatus(err, http.StatusNotFound):
		return err
	case *change.Suspended:
		r.warn("the tenant is suspended, as it was in the backup")
	case err == nil && r.Target() != r.Part.Tenant:
		*change.Suspended = true
		r.warn("the copy has the logins of the backup, so it stays suspended until you run flotilla tenant resume " + r.Target())
	case r.Counts[Users][Restored] > 0:
		r.warn("the users have the passwords, keys and permissions of the backup: revoke again what was revoked after it")
	}
	if r.DryRun {
		return nil
	}
	for l := range command.LimitCount {
		change.Limits[l.String()] = r.tenant.Limits[l]
	}
	_, err := cluster.ChangeTenant(ctx, r.Target(), change)
	return err
}
