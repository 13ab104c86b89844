package access_test

import (
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// The administrator of a tenant reads only the events of that tenant, and the device sees only a timeout.
func TestRefusedKeyNamesItsTenantAndItsCause(t *testing.T) {
	clustertest.Simulate(t, testRefusedKeyNamesItsTenantAndItsCause)
}

func testRefusedKeyNamesItsTenantAndItsCause(t *testing.T) {
	core, logs := observer.New(zap.InfoLevel)
	r := &rig{TB: t, cfg: clustertest.Config(t, t.TempDir())}
	r.cfg.Settings.Shards, r.cfg.Logger = 1, zap.New(core)
	r.cfg.Session.Authenticator = &auth.Chain{Backends: []auth.Backend{&auth.Builtin{}}}
	r.start()
	t.Cleanup(func() { clustertest.Stop(t, r.n) })
	ctx := r.tenant("acme", nil).ctx
	acme := view.TenantOf(ctx)
	r.must(r.n.Access.AddUser(ctx, view.NewUser{Name: "pump", UserChange: view.UserChange{PSK: "aa"}}))
	r.must(r.n.Access.AddUser(ctx, view.NewUser{Name: "old", UserChange: view.UserChange{PSK: "aa", Disabled: new(true)}}))
	r.until("the users", func() bool { return r.n.Access.Roster().User(acme, "old") != nil })
	for _, c := range []struct{ identity, tenant, user, cause string }{
		{"acme:pump", acme, "pump", "wrong pre-shared key"},
		{"acme:old", acme, "old", "disabled"},
		{"acme:ann", acme, "ann", "has no pre-shared key"},
		{"acme:nobody", acme, "nobody", "unknown PSK identity"},
		{"typo:pump", "", "typo:pump", "unknown PSK identity"},
	} {
		r.n.Gateway.Server().RefuseKey(session.Meta{Listener: "dtls"}, c.identity)
		lines := logs.FilterField(zap.String("event", "client.rejected")).All()
		line := lines[len(lines)-1].ContextMap()
		tenant, _ := line["tenant"].(string)
		if cause, _ := line["err"].(string); tenant != c.tenant || line["user"] != c.user || !strings.Contains(cause, c.cause) {
			t.Errorf("%+v: %v", c, line)
		}
	}
}
