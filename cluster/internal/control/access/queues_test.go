package access_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A queue without a reservation is what an upgrade leaves.
func TestOldQueueStaysOpenUntilItIsReserved(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const filter = "$share/q/jobs"
		r, ctx, q := newRig(t, "ann"), t.Context(), view.NewQueue{Name: "q", Filter: "jobs", Partitions: 2}
		r.rules("deny", view.Rule{Allow: "all", Topics: []string{"jobs"}})
		r.must(r.n.DeclareQueue(ctx, q))
		ann := r.dial("ann", mqttc.Options{})
		joins := func() bool {
			ack, err := ann.Subscribe(ctx, mqtt.SubscribeFilter{Filter: filter, QoS: 1})
			r.must(ack, err)
			return !ack[0].Failed()
		}
		listed := func() bool {
			return slices.ContainsFunc(r.n.Status(ctx).Open, func(s string) bool { return strings.Contains(s, "queue set q --workers") })
		}
		if joins() {
			t.Error("a reader has joined a new queue")
		}

		r.must(nil, r.n.Access.ReleaseQueue(ctx, r.n.Access.Roster().Reservation("", filter)))
		r.must(r.n.DeclareQueue(ctx, q))
		if !joins() {
			t.Error("a repeated declaration has locked a worker out")
		}
		r.until("the status to name the queue", listed)

		r.must(r.n.ChangeQueue(ctx, "q", "jobs", view.QueueChange{Reserve: true}))
		if joins() || listed() {
			t.Error("the reserved queue is still open")
		}
	})
}

func TestPartlyRestoredTenantKeepsItsUsers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newRig(t)
		r.must(r.n.Access.AddTenant(t.Context(), view.NewTenant{Name: "acme", Restoring: 7, TenantChange: view.TenantChange{Suspended: new(true)}}))
		ctx := view.WithTenant(t.Context(), r.n.Access.Roster().Named("acme").ID)
		r.must(r.n.Access.AddUser(ctx, view.NewUser{Name: "bob", WithoutCredentials: true}))
		if _, err := r.n.Access.RemoveUser(ctx, "bob"); err == nil {
			t.Error("a user is removed, although the rest of the restore would bring it back")
		}
		r.must(r.n.Access.ChangeUser(ctx, "bob", view.UserChange{Disabled: new(true)}))
		r.must(r.n.Access.ChangeTenant(t.Context(), "acme", view.TenantChange{Restored: true}))
		r.must(r.n.Access.RemoveUser(ctx, "bob"))
	})
}
