package access

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func TestRouteKeyLevels(t *testing.T) {
	set := func(t *testing.T, k *Keeper, levels uint32) string {
		return codeOf(k.ChangeTenant(t.Context(), "default", view.TenantChange{RouteKeyLevels: &levels}))
	}
	onPaper(t, func(t *testing.T, _ *paperHost, k *Keeper) {
		if good, bad := set(t, k, 2), set(t, k, maxRouteKeyLevels+1); good != "" || bad != view.CodeInvalid {
			t.Errorf("2 levels: %q; too many: %q", good, bad)
		}
		changed, err := k.ChangeTenant(t.Context(), "default", view.TenantChange{Limits: map[string]uint64{"quota.users": 5}})
		if err != nil || changed.Tenant.RouteKeyLevels != 2 {
			t.Errorf("after another change: %+v, %v", changed.Tenant, err)
		}
	})
}
