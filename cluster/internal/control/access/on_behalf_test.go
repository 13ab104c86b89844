package access_test

import (
	"context"
	"errors"
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

func TestSubscriptionsOnBehalfCountTowardTheQuota(t *testing.T) {
	clustertest.Simulate(t, testSubscriptionsOnBehalfCountTowardTheQuota)
}

func testSubscriptionsOnBehalfCountTowardTheQuota(t *testing.T) {
	acme := newRig(t).tenant("acme", map[string]uint64{"quota.subscriptions": 2})
	acme.connect("here", nil)
	_ = acme.connect("away", nil).Close()
	acme.until("a session without a connection", func() bool {
		s, ok, _ := acme.n.Session(acme.ctx, "away", false)
		return ok && !s.Connected
	})
	for _, filter := range []string{"first", "second", "first"} {
		for _, id := range []string{"here", "away"} {
			_, err := acme.n.AddSubscription(acme.ctx, id, view.NewSubscription{Filter: filter}, "test")
			r, refused := errors.AsType[*view.Refusal](err)
			if filter == "first" && err != nil || filter == "second" && (!refused || r.Code != view.CodeLimitExceeded) {
				t.Errorf("subscribe %s to %s: %v", id, filter, err)
			}
		}
	}
}

// groupLogin is a login service that puts everybody into the group devices.
type groupLogin struct{ auth.Backend }

func (groupLogin) Run(context.Context, *zap.Logger) {}

func (groupLogin) KeepOldAccess(func() bool) {}

func (groupLogin) Authenticate(context.Context, *session.Credentials) (session.Principal, error) {
	return session.Principal{Username: "device", Grant: &session.Grant{Groups: []string{"devices"}}}, nil
}

// Only the next login tells which groups an offline client has.
func TestTheNextLoginAuthorizesAnOfflineSubscription(t *testing.T) {
	clustertest.Simulate(t, testTheNextLoginAuthorizesAnOfflineSubscription)
}

func testTheNextLoginAuthorizesAnOfflineSubscription(t *testing.T) {
	r := &rig{TB: t, cfg: clustertest.Config(t, t.TempDir())}
	r.cfg.Settings.Shards, r.cfg.Logger = 1, zap.NewNop()
	r.cfg.Session.Authenticator = &auth.Chain{Backends: []auth.Backend{groupLogin{}}}
	r.start()
	defer clustertest.Stop(t, r.n)
	rule := view.Rule{Allow: "subscribe", Groups: []string{"devices"}, Topics: []string{"allowed"}}
	r.must(r.n.Access.AddRule(t.Context(), view.NewRule{Rule: rule, RuleOptions: view.RuleOptions{Default: "deny"}}, nil))
	connect := func() *mqttc.Client {
		c, err := clustertest.Connect(t.Context(), t, mqttc.Options{URL: r.n.Addrs().MQTT, ClientID: "c", Username: "device", Password: []byte("token"), SessionExpiry: 3600})
		r.must(c, err)
		return c
	}
	_ = connect().Close()
	r.until("a session without a connection", func() bool {
		s, ok, _ := r.n.Session(t.Context(), "c", false)
		return ok && !s.Connected
	})
	for _, filter := range []string{"allowed", "denied"} {
		r.must(r.n.AddSubscription(t.Context(), "c", view.NewSubscription{Filter: filter, QoS: 1}, "test"))
	}
	defer connect().Abort()
	if filters := r.inEffect("c"); len(filters) != 1 || filters[0] != "allowed" {
		t.Errorf("after the login: %v", filters)
	}
	_, err := r.n.AddSubscription(t.Context(), "c", view.NewSubscription{Filter: "denied"}, "test")
	if refusal, ok := errors.AsType[*view.Refusal](err); !ok || refusal.Code != view.CodeForbidden {
		t.Errorf("while the client is connected: %v", err)
	}
}
