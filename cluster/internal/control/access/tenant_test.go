package access_test

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// tenant has a user ann, who may do everything.
type tenant struct {
	*rig
	name string
	ctx  context.Context
}

func (r *rig) tenant(name string, limits map[string]uint64) *tenant {
	want := view.NewTenant{Name: name, TenantChange: view.TenantChange{Limits: limits}}
	made, err := r.n.Access.AddTenant(r.Context(), want)
	r.must(made, err)
	ctx := view.WithTenant(r.Context(), made.Tenant.ID)
	r.must(r.n.Access.ImportUsers(ctx, view.UserImport{Users: []view.HashedUser{{Name: "ann", Hash: md5OfSecret}}}))
	r.must(r.n.Access.AddRule(ctx, view.NewRule{Rule: view.Rule{Allow: "all", Topics: []string{"#", "$SYS/#"}}}, nil))
	return &tenant{r, name, ctx}
}

// options are those of a durable client with a will. in may be nil.
func (t *tenant) options(id string, in *clustertest.Inbox) mqttc.Options {
	return mqttc.Options{
		URL: t.n.Addrs().MQTT, ClientID: id, Username: t.name + ":ann", Password: []byte("secret"), SessionExpiry: 7200,
		Will:      &mqtt.Will{Topic: "will", Payload: []byte(id), QoS: 1},
		OnMessage: cmp.Or(in, &clustertest.Inbox{}).OnMessage,
	}
}

func (t *tenant) connect(id string, in *clustertest.Inbox) *mqttc.Client {
	t.Helper()
	c, err := clustertest.Connect(t.ctx, t, t.options(id, in))
	t.must(c, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// refuses expects a CONNACK with a code, or for 0 a close without one.
func (t *tenant) refuses(id string, want mqtt.ReasonCode) {
	t.Helper()
	_, err := clustertest.Connect(t.ctx, t, t.options(id, nil))
	refused, _ := errors.AsType[*mqttc.RefusedError](err)
	if err == nil || cmp.Or(refused, &mqttc.RefusedError{}).Code != want {
		t.Fatalf("%s: %v, want %v", id, err, want)
	}
}

func (t *tenant) retain(c *mqttc.Client, topic, payload string, want mqtt.ReasonCode) {
	t.Helper()
	p := mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1, Retain: true}
	if got := clustertest.Send(t, c, p); got.Failed() != want.Failed() {
		t.Errorf("%d bytes to %s: %v, want %v", len(payload), topic, got, want)
	}
}

func (t *tenant) usage() (sum state.Usage) {
	for _, lead := range t.n.Groups.LedShards() {
		sum.Add(lead.State.Usage(view.TenantOf(t.ctx)))
	}
	return sum
}

func TestTenantsShareNothing(t *testing.T) { clustertest.Simulate(t, testTenantsShareNothing) }

func testTenantsShareNothing(t *testing.T) {
	r := newRig(t, "ann")
	r.must(r.n.ChangeSettings(t.Context(), map[string]string{"retained.max_messages": "1"}, false))
	clustertest.Send(t, r.dial("ann", mqttc.Options{}), mqtt.Publish{
		Topic: []byte("x"), Payload: []byte("default"), QoS: 1, Retain: true,
	})
	clustertest.Stop(t, r.n) // the setting is in force from the start
	r.start()
	for _, name := range []string{"acme", "beta"} {
		own, in := r.tenant(name, nil), &clustertest.Inbox{}
		c := own.connect("ann", in)
		own.retain(c, "x", name, mqtt.Success)
		own.retain(c, "y", name, mqtt.QuotaExceeded)
		clustertest.Subscribe(t, c, "$SYS/#", 0)
		clustertest.Subscribe(t, c, "#", 0)
		r.until("a retained message", func() bool {
			in.Mu.Lock()
			defer in.Mu.Unlock()
			if len(in.Got) > 0 && in.Got[0] != "x="+name {
				t.Fatalf("%s got %q", name, in.Got)
			}
			return len(in.Got) > 0
		})
	}
}

func TestQuotaOfConnections(t *testing.T) { clustertest.Simulate(t, testQuotaOfConnections) }

func testQuotaOfConnections(t *testing.T) {
	acme := newRig(t).tenant("acme", map[string]uint64{"quota.connections": 1, "quota.sessions": 2})
	leave := func(c *mqttc.Client) {
		_ = c.Close()
		acme.until("the end of the connection", func() bool { return acme.usage().Connections == 0 })
	}
	old := acme.connect("a", nil)
	acme.refuses("b", 0)
	next := acme.connect("a", nil)
	<-old.Done()
	leave(next)
	leave(acme.connect("b", nil))
	acme.refuses("c", 0)
	acme.connect("a", nil)
}

func TestQuotasAdmitReturningClients(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		acme := newRig(t).tenant("acme", map[string]uint64{"quota.sessions": 2, "quota.retained_bytes": 1000})
		device, other := acme.connect("device", nil), acme.connect("other", nil)
		acme.retain(device, "s", strings.Repeat("x", 50), mqtt.Success)
		acme.retain(other, "a", strings.Repeat("x", 900), mqtt.Success)
		time.Sleep(2 * time.Second)
		acme.retain(device, "s", "", mqtt.Success)
		acme.retain(other, "b", strings.Repeat("x", 70), mqtt.Success)
		acme.retain(other, "s", strings.Repeat("x", 50), mqtt.QuotaExceeded)
		acme.retain(device, "s", strings.Repeat("x", 200), mqtt.QuotaExceeded)
		acme.retain(device, "s", strings.Repeat("x", 50), mqtt.Success)

		clean := acme.options("device", nil)
		clean.Clean, clean.SessionExpiry = true, 0
		c, err := clustertest.Connect(acme.ctx, t, clean)
		acme.must(c, err)
		_ = c.Close()
		acme.until("the end of the session", func() bool { return acme.usage().Sessions == 1 })
		acme.connect("third", nil)
		acme.refuses("fourth", 0)
		acme.connect("device", nil)
	})
}

func TestQuotasOfWhatIsStored(t *testing.T) { clustertest.Simulate(t, testQuotasOfWhatIsStored) }

func testQuotasOfWhatIsStored(t *testing.T) {
	acme := newRig(t).tenant("acme", map[string]uint64{
		"quota.subscriptions": 2, "quota.inbox_bytes": 500, "quota.retained_bytes": 1000, "quota.users": 1,
		"client.packet_size": 2048,
	})
	away, c, large := acme.connect("away", nil), acme.connect("c", nil), strings.Repeat("x", 800)
	for range 2 { // filters that the session has are granted again
		codes, err := away.Subscribe(acme.ctx, []mqtt.SubscribeFilter{{Filter: "a", QoS: 1}, {Filter: "b"}, {Filter: "c"}}...)
		if !slices.Equal(codes, []mqtt.ReasonCode{1, 0, mqtt.QuotaExceeded}) {
			t.Errorf("SUBACK %v, %v", codes, err)
		}
	}
	acme.retain(c, "r", large, mqtt.Success)
	acme.retain(c, "s", large, mqtt.QuotaExceeded)
	acme.retain(c, "r", large, mqtt.Success)
	acme.retain(c, "r", large+large, mqtt.QuotaExceeded)
	refused := func() bool {
		return clustertest.Send(t, c, mqtt.Publish{Topic: []byte("a"), Payload: []byte(large), QoS: 1}).Failed()
	}
	_ = away.Close()
	acme.until("a refusal", refused)
	acme.connect("away", nil)
	acme.until("room", func() bool { return !refused() })
	bob := view.NewUser{Name: "bob", UserChange: view.UserChange{Generate: true}}
	if _, err := acme.n.Access.AddUser(acme.ctx, bob); err == nil || c.Connack().MaximumPacketSize != 2048 {
		t.Errorf("a second user: %v; packet size %d", err, c.Connack().MaximumPacketSize)
	}
}

// A slow machine only makes the messages take longer.
func TestRatesSlowAndLoseNothing(t *testing.T) { clustertest.Simulate(t, testRatesSlowAndLoseNothing) }

func testRatesSlowAndLoseNothing(t *testing.T) {
	r := newRig(t)
	for _, kind := range []string{"quota", "client"} {
		c, began := r.tenant(kind, map[string]uint64{kind + ".messages": 20}).connect("c", nil), time.Now()
		for range 32 {
			clustertest.Publish(t, c, "x", "", 1)
		}
		if took := time.Since(began); took < 500*time.Millisecond {
			t.Errorf("%s.messages=20: 32 messages in %v", kind, took)
		}
	}
}

func TestBanSuspendRemove(t *testing.T) {
	t.Parallel()
	r, in := newRig(t), &clustertest.Inbox{}
	acme, keeper := r.tenant("acme", nil), r.n.Access
	witness, thief := acme.connect("witness", nil), acme.connect("thief", nil)
	clustertest.Subscribe(t, witness, "will", 1)
	acme.retain(witness, "x", "x", mqtt.Success)
	r.must(nil, witness.Disconnect(acme.ctx, mqtt.Success))
	r.must(keeper.AddBan(acme.ctx, view.NewBan{Subject: "addr:127.0.0.9/8"}))
	r.until("the ban", func() bool { return thief.Err() != nil })
	acme.refuses("thief", mqtt.Banned)
	r.must(keeper.RemoveBan(acme.ctx, "addr:127.0.0.0/8"))

	acme.connect("device", nil)
	r.must(keeper.ChangeTenant(t.Context(), "acme", view.TenantChange{Suspended: new(true)}))
	r.until("the will", func() bool { return acme.usage().InboxBytes > 0 })
	acme.refuses("device", mqtt.NotAuthorized)
	r.must(keeper.ChangeTenant(t.Context(), "acme", view.TenantChange{Suspended: new(false)}))
	acme.connect("witness", in)
	in.WaitFor(t, "will=device")

	r.must(keeper.RemoveTenant(t.Context(), "acme"))
	next := r.tenant("acme", nil)
	if next.connect("witness", nil).SessionPresent() {
		t.Error("the next owner of the name finds a session")
	}
	r.until("the deletion", func() bool { return acme.usage() == state.Usage{} && keeper.Roster().UserCount() == 1 })
	if next.usage().Connections != 1 {
		t.Errorf("the next owner has %+v", next.usage())
	}
}
