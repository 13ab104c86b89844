package sim

import (
	"fmt"
	"testing"
	"time"
)

func TestLongerRouteKeepsItsClients(t *testing.T) {
	for _, roundTrip := range []time.Duration{220 * time.Millisecond, 600 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			bubble(t, 1, func(t *testing.T, o Options) {
				w := withSpreadLeaders(t, o)
				w.changeSetting("lease.routing", "3s")
				d := mustDialDevice(t, w, w.nodes[2], "d", "t")
				for _, m := range w.nodes[:2] {
					w.Hub.SetDelay(m.id, "n3", roundTrip/2, 0)
					w.Hub.SetDelay("n3", m.id, roundTrip/2, 0)
				}
				time.Sleep(30 * time.Second)
				n := w.running(w.nodes[2])
				if len(w.readyNodes()) != 2 || len(n.Groups.LedShards()) != 0 {
					t.Errorf("n3 is still ready or a leader: %v", n.Fitness().Own)
				}
				if err := <-d.publish(t, "t"); err != nil || !d.receives("t", 5*time.Second) {
					t.Fatalf("n3 does not serve its client: %v, %v", err, n.Fitness().Own)
				}
				time.Sleep(110 * time.Second)
				if len(w.readyNodes()) != 3 || d.Err() != nil {
					t.Errorf("the route has not become the normal one: %v, %v", d.Err(), n.Fitness().Own)
				}
			})
		})
	}
}

func TestReplicaThatCatchesUpKeepsItsClients(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		o.Shards, o.SnapshotAfter = 1, 1<<30
		w := formedWithDefaults(t, o, nil)
		w.leads(t, 0, w.nodes[0])
		w.leads(t, 1, w.nodes[0])
		time.Sleep(5 * time.Second)
		d := mustDialDevice(t, w, w.nodes[2], "d")
		w.limitLinksTo(w.nodes[2], 1<<20)
		w.queueBacklog(t, 80)
		time.Sleep(15 * time.Second)
		if v := w.running(w.nodes[2]).Fitness().Own; v.Cause != "replica_lag" || d.Err() != nil {
			t.Errorf("n3 has the verdict %v, and its client the error %v", v, d.Err())
		}
	})
}

// The firewall lets the gateways reach only n1, which leads all groups, so they start and accept clients.
func TestNewGatewaysEvictNoMember(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		o.Shards = 1
		p := newPool(t, o)
		p.leads(t, 0, p.nodes[0])
		p.leads(t, 1, p.nodes[0])
		time.Sleep(5 * time.Second)
		var hosts []string
		for i := range 4 {
			hosts = append(hosts, fmt.Sprint("g", i))
			for _, m := range p.nodes[1:] {
				p.Hub.Cut(hosts[i], m.id)
				p.Hub.Cut(m.id, hosts[i])
			}
		}
		gateways := p.launch(hosts...)
		for range 30 {
			if time.Sleep(time.Second); len(p.readyNodes()) != 3 {
				t.Fatalf("a member is not ready: %q", p.store().Fitness().Reasons())
			}
		}
		for _, g := range gateways {
			if !g.OutOfService() {
				t.Errorf("%s is in service: %v", g.ID(), g.unready())
			}
		}
		p.Hub.HealAll()
		for _, g := range gateways {
			p.await(g.ID()+" to be ready", readyLimit, g.unready)
		}
	})
}
