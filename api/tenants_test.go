package api

import (
	"context"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// fakeTenants knows every tenant, and accepts every change. integration/security walks the routes with real ones.
type fakeTenants struct{}

func (fakeTenants) FindTenant(_ context.Context, name string) (view.Tenant, error) {
	return view.Tenant{Name: name, ID: name + ".1"}, nil
}

func (fakeTenants) Tenants(context.Context, view.Query) (view.Page[view.Tenant], error) {
	return view.Page[view.Tenant]{Items: []view.Tenant{tenantExamples()[0].(view.Tenant)}}, nil
}

func (fakeTenants) AddTenant(context.Context, view.NewTenant) (c view.ChangedTenant, _ error) { return }
func (fakeTenants) RemoveTenant(context.Context, string) (c view.ChangedTenant, _ error)      { return }
func (fakeTenants) Bans(context.Context, bool) (b []view.Ban, _ error)                        { return }
func (fakeTenants) AddBan(context.Context, view.NewBan) (c view.ChangedBan, _ error)          { return }
func (fakeTenants) RemoveBan(context.Context, string) (c view.ChangedBan, _ error)            { return }

func (fakeTenants) ChangeTenant(context.Context, string, view.TenantChange) (c view.ChangedTenant, _ error) {
	return
}

// A route of the whole cluster must not seem to be about one tenant.
func TestOnlySomeRoutesTakeATenant(t *testing.T) {
	url := serve(t, newFake()) + base
	for path, want := range map[string]int{
		"/users?tenant=a": 200, "/users?tenant=a&tenant=b": 422, "/settings?tenant=a": 422,
	} {
		if resp, body := call(t, "GET", url+path, ""); resp.StatusCode != want {
			t.Errorf("%s: %d %s, want %d", path, resp.StatusCode, body, want)
		}
	}
}
