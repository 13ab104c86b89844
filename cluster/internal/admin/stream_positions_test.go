package admin_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// positionsRig has one node, whose clock goes back by a minute whenever a stream has been used.
type positionsRig struct {
	namesRig
	slow atomic.Int64
	// next follows all positions that a partition has had, by its index.
	next [16]uint64
}

func runPositions(t *testing.T, test func(*positionsRig)) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := &positionsRig{namesRig: namesRig{T: t}}
		cfg := clustertest.Config(t, t.TempDir())
		cfg.Clock = func() time.Time { return time.Now().Add(-time.Duration(r.slow.Load())) }
		r.store = clustertest.Start(t, cfg)
		defer clustertest.Stop(t, r.store)
		clustertest.WaitReady(t, r.store)
		test(r)
	})
}

// use checks that the stream s has no position of an earlier one, and publishes to its partitions.
func (r *positionsRig) use(ctx context.Context, topics ...string) view.Stream {
	r.Helper()
	for _, topic := range topics {
		r.must(r.store.BeginPublish(ctx, &view.Message{Topic: topic, QoS: 1})())
	}
	s, err := r.store.StreamOf(ctx, "s")
	r.must(nil, err)
	for i, p := range s.PartitionList {
		if p.FirstPosition < r.next[i] {
			r.Fatalf("partition %d starts at %d, but the positions below %d were used", i, p.FirstPosition, r.next[i])
		}
		r.next[i] = p.NextPosition
	}
	r.slow.Add(int64(time.Minute))
	return s
}

func (r *positionsRig) addTenant() context.Context {
	r.Helper()
	added, err := r.store.Access.AddTenant(r.Context(), view.NewTenant{Name: "acme"})
	r.must(nil, err)
	return view.WithTenant(r.Context(), added.Tenant.ID)
}

// The ID of a tenant is random, so the test continues until the stream has changed its shard often enough.
func TestRecreatedTenantReusesNoPositionWithASlowClock_I43(t *testing.T) {
	for name, pause := range map[string]time.Duration{"at once": 0, "after the shards have dropped it": 5 * time.Second} {
		t.Run(name, func(t *testing.T) {
			runPositions(t, func(r *positionsRig) {
				for moves, shard := 0, uint32(0); moves < 6; {
					ctx := r.addTenant()
					r.must(r.store.CreateStream(ctx, view.NewStream{Name: "s", Filter: "#"}))
					if now := r.use(ctx, "a").PartitionList[0].Shard; now != shard {
						moves, shard = moves+1, now
					}
					r.must(r.store.Access.RemoveTenant(r.Context(), "acme"))
					time.Sleep(pause)
				}
			})
		})
	}
}

// The number of partitions decides which shard has each of them.
func TestRepartitionedStreamReusesNoPositionWithASlowClock_I43(t *testing.T) {
	runPositions(t, func(r *positionsRig) {
		var topics []string
		for i := range 40 {
			topics = append(topics, fmt.Sprint("t/", i))
		}
		for partitions := 8; partitions > 1; partitions-- {
			r.must(r.store.CreateStream(r.Context(), view.NewStream{Name: "s", Filter: "t/#", Partitions: partitions}))
			r.use(r.Context(), topics...)
			r.must(nil, r.store.DeleteStream(r.Context(), "s"))
		}
	})
}

func TestStreamIsNotCreatedWhileAShardCannotReportItsPositions_I43(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, cfgs := clustertest.Form(t, 3, func(cfg *cluster.Config) { cfg.Settings.Shards, cfg.Settings.Replicas = 3, 1 })
		ctx, s := t.Context(), view.NewStream{Name: "s", Filter: "#"}
		shard := nodes[0].Gateway.ShardOf("", router.StreamKey("s"))
		home := slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Groups.Leading(shard) != nil })
		other := slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n != nodes[home] && len(n.Groups.LedShards()) > 0 })
		r := &positionsRig{namesRig: namesRig{T: t, store: nodes[home]}}
		r.must(r.store.CreateStream(ctx, s))
		r.use(ctx, "a")
		r.must(nil, r.store.DeleteStream(ctx, "s"))

		clustertest.Stop(t, nodes[other])
		if _, err := r.store.CreateStream(ctx, s); !errors.Is(err, local.ErrNoLeader) {
			t.Errorf("the request returns %v", err)
		}
		// The shard can also fail after the request has checked the tenant's limits.
		if _, err := r.store.Gateway.CreateStream(ctx, "", "s", command.StreamConfig{Filter: "#", Partitions: 1}); !errors.Is(err, local.ErrNoLeader) {
			t.Errorf("the gateway returns %v", err)
		}
		if _, err := r.store.Gateway.Streams().Home(ctx, "", "s"); !errors.Is(err, state.ErrNoStream) {
			t.Errorf("the search for the stream returns %v", err)
		}

		nodes[other] = clustertest.Start(t, cfgs[other])
		clustertest.WaitReady(t, nodes...)
		r.must(r.store.CreateStream(ctx, s))
		r.use(ctx, "a")
	})
}

func TestGroupThatCannotReadASuccessorIsNotAdvisedToRewind(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r, ctx := namesRig{T: t}, t.Context()
		r.store, _ = clustertest.WithGateway(t, func(*cluster.Config) {})
		r.must(r.store.CreateStream(ctx, view.NewStream{Name: "s", Filter: "old/#"}))
		r.must(r.store.DeclareQueue(ctx, view.NewQueue{Name: "g", Stream: "s"}))
		r.must(nil, r.store.DeleteStream(ctx, "s"))
		_, err := r.store.CreateStream(ctx, view.NewStream{Name: "s", Filter: "new/#"})
		wantRefused(t, err, "does not store all of its topics")
		_, err = r.store.RewindGroup(ctx, "g", "old/#", "earliest")
		wantRefused(t, err, "does not store")
		shares, err := r.store.Shares(ctx, view.Query{Limit: 10})
		r.must(nil, err)
		if got := shares.Items[0].Group.Waiting; strings.Contains(got, "rewind") || !strings.Contains(got, "does not store all of its topics") {
			t.Errorf("the group waits because %q", got)
		}
	})
}
