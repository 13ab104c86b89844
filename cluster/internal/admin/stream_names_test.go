package admin_test

import (
	"context"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestRecreatedTenantReusesNoPosition_I43(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
		defer clustertest.Stop(t, n)
		clustertest.WaitReady(t, n)
		create := func(tenant string) (context.Context, view.Stream) {
			t.Helper()
			added, err := n.Access.AddTenant(t.Context(), view.NewTenant{Name: tenant})
			if err != nil {
				t.Fatal(err)
			}
			ctx := view.WithTenant(t.Context(), added.Tenant.ID)
			s, err := n.CreateStream(ctx, view.NewStream{Name: "s", Filter: "#", Partitions: 2})
			if err != nil {
				t.Fatal(err)
			}
			return ctx, s
		}
		used := uint64(0)
		for round := range 3 {
			ctx, s := create("acme")
			for _, p := range s.PartitionList {
				if p.FirstPosition <= used || round == 0 && p.FirstPosition != 1 || p.Messages != 0 {
					t.Fatalf("round %d: %+v, and the positions up to %d were used", round, p, used)
				}
			}
			if _, err := n.BeginPublish(ctx, &view.Message{Topic: "a", QoS: 1})(); err != nil {
				t.Fatal(err)
			}
			used = max(s.PartitionList[0].FirstPosition, s.PartitionList[1].FirstPosition)
			if _, err := n.Access.RemoveTenant(t.Context(), "acme"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		for _, other := range []string{"acm", "acme2"} {
			if _, s := create(other); s.PartitionList[0].FirstPosition != 1 {
				t.Errorf("a stream of the new tenant %s starts at %d", other, s.PartitionList[0].FirstPosition)
			}
		}
	})
}

// namesRig has a node with the replicas, and a gateway without any.
type namesRig struct {
	*testing.T
	store, gateway *cluster.Node
}

func runNames(t *testing.T, test func(namesRig)) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := namesRig{T: t}
		r.store, r.gateway = clustertest.WithGateway(t, func(*cluster.Config) {})
		test(r)
	})
}

func (r namesRig) must(_ any, err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r namesRig) publish(payloads ...string) {
	r.Helper()
	for _, payload := range payloads {
		r.must(r.store.BeginPublish(r.Context(), &view.Message{Topic: "t/a", Payload: payload, QoS: 1})())
	}
}

func TestRecreatedStreamFindsItsGroupsAndReaders(t *testing.T) {
	runNames(t, func(r namesRig) {
		n, ctx, stream := r.store, r.Context(), view.NewStream{Name: "s", Filter: "t/#"}
		r.must(n.CreateStream(ctx, stream))
		r.must(n.DeclareQueue(ctx, view.NewQueue{Name: "g", Filter: "t/a", Stream: "s", Partitions: 2}))
		r.must(n.DeclareQueue(ctx, view.NewQueue{Name: "wide", Stream: "s"}))
		var read, idle, done clustertest.Inbox
		clustertest.Subscribe(r.T, clustertest.Dial(r.T, r.gateway, "reader", false, read.OnMessage), "$stream/s", 1)
		idler, err := clustertest.Connect(ctx, r.T, mqttc.Options{
			URL: "mqtt://" + n.Addrs().MQTT, ClientID: "idler", Clean: true, ManualAck: true, OnMessage: idle.OnMessage,
		})
		r.must(nil, err)
		clustertest.Subscribe(r.T, idler, "$share/g/t/a", 1)
		r.publish("old")
		read.WaitFor(r.T, "t/a=old")
		idle.WaitFor(r.T, "t/a=old")
		r.must(nil, idler.Disconnect(ctx, mqtt.Success)) // which leaves a job in the queue
		r.must(nil, n.DeleteStream(ctx, "s"))
		time.Sleep(5 * time.Second)
		clustertest.Dial(r.T, r.gateway, "reader", false, read.OnMessage)
		time.Sleep(20 * time.Second)

		stream.Filter, stream.Partitions = "t/+", 3
		_, err = n.CreateStream(ctx, stream)
		wantRefused(r.T, err, `consumer group "wide/t/#" cannot read`)
		r.publish("new")
		clustertest.Subscribe(r.T, clustertest.Dial(r.T, n, "worker", true, done.OnMessage), "$share/g/t/a", 1)
		done.WaitFor(r.T, "t/a=old", "t/a=new")

		r.must(nil, n.EndShare(ctx, "wide", "t/#"))
		r.must(n.CreateStream(ctx, stream)) // which must not move the group again
		r.publish("last")
		done.WaitFor(r.T, "t/a=old", "t/a=new", "t/a=last")
		read.WaitFor(r.T, "t/a=old", "t/a=new", "t/a=last")
	})
}
