package admin_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// withBackend runs a test in simulated time, through a node with replicas and through one without.
func withBackend(t *testing.T, test func(backend)) {
	for _, via := range []string{"store", "gateway"} {
		clustertest.SimulateSubtest(t, via, func(t *testing.T) {
			store, n := clustertest.WithGateway(t, func(cfg *cluster.Config) { cfg.Settings.Shards = 1 })
			if via == "store" {
				n = store
			}
			test(backend{t, n, store, clustertest.Dial(t, store, "pub", true, nil)})
		})
	}
}

func (b backend) abandon(id string) {
	b.Helper()
	c := clustertest.Dial(b, b.home, id, false, nil)
	clustertest.Subscribe(b.T, c, "news", 1)
	b.leave(c)
}

func (b backend) wantMatches(sel view.SessionSelector, want int64) {
	b.Helper()
	if p, err := b.api.MatchSessions(b.Context(), view.Query{Limit: 5}, view.Selection{}, sel); err != nil || p.Count != want {
		b.Errorf("%+v: %d sessions, %v, want %d", sel, p.Count, err, want)
	}
}

func TestRemoveSessions(t *testing.T) {
	withBackend(t, func(b backend) {
		const old = 260 // more than a batch
		for i := range old {
			b.abandon(fmt.Sprint("dev-", i))
		}
		b.abandon("other")
		time.Sleep(12 * time.Second)
		b.abandon("dev-recent")
		clustertest.Dial(b, b.home, "dev-online", false, nil)
		clustertest.Send(b, b.pub, mqtt.Publish{Topic: []byte("news"), QoS: 1})
		remove := func(tenant string, sel view.SessionSelector, dryRun bool, count, kept uint64) {
			b.Helper()
			r, err := b.api.RemoveSessions(view.WithTenant(b.Context(), tenant), sel, "", dryRun)
			if err != nil || r.Count != count || r.Messages != count || r.Subscriptions != count || r.KeptInUse != kept {
				b.Fatalf("%+v: %+v, %v, want %d removed and %d kept", sel, r, err, count, kept)
			}
		}
		if _, err := b.api.RemoveSessions(b.Context(), view.SessionSelector{}, "", false); err == nil {
			b.Error("an empty selector was accepted")
		}
		stale := view.SessionSelector{Client: "dev-*", OfflineS: 10}
		remove("acme", stale, false, 0, 0)
		remove("", view.SessionSelector{Client: "*", User: "ann"}, false, 0, 0)
		remove("", stale, true, old, 0)
		b.wantMatches(stale, old)
		remove("", stale, false, old, 0)
		remove("", view.SessionSelector{Client: "dev-*"}, false, 1, 1)
		b.wantMatches(view.SessionSelector{Client: "*"}, 3)
		clustertest.WaitFor(b, time.Minute, "the drops to be counted", func() string {
			if n := clustertest.Counter(b, b.home.Cfg.Registerer, "flotilla_messages_dropped_total", "session_ended"); n != old+1 {
				return fmt.Sprint(n)
			}
			return ""
		})
	})
}

func TestSessionThatReconnectsDuringARemovalStays(t *testing.T) {
	withBackend(t, func(b backend) {
		for _, id := range []string{"dev-back", "dev-visited", "dev-gone"} {
			b.abandon(id)
		}
		sel := view.SessionSelector{Client: "dev-*"}
		r, err := b.api.RemoveAfter(b.Context(), sel, func() {
			clustertest.Dial(b, b.home, "dev-back", false, nil)
			b.abandon("dev-visited")
		})
		if err != nil || r.Count != 1 || r.Subscriptions != 1 || r.KeptInUse != 2 {
			b.Errorf("%+v, %v", r, err)
		}
		b.wantMatches(sel, 2)
	})
}

func errorOf[T any](list func(context.Context, view.Query) (T, error)) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := list(ctx, view.Query{Limit: 10})
		return err
	}
}

func TestListsWaitForATurn(t *testing.T) {
	withBackend(t, func(b backend) {
		for name, list := range map[string]func(context.Context) error{
			"sessions": errorOf(b.api.Sessions), "clients": errorOf(b.api.ClientList), "shares": errorOf(b.api.Shares),
			"subscriptions": errorOf(b.api.Subscriptions), "retained": errorOf(b.home.RetainedList),
			"sorted": errorOf(func(ctx context.Context, q view.Query) (any, error) {
				return b.api.MatchSessions(ctx, q, view.Selection{Sort: "epoch"}, view.SessionSelector{})
			}),
		} {
			release := b.home.HoldTurns()
			ctx, cancel := context.WithTimeout(b.Context(), time.Second)
			if err := list(ctx); !errors.Is(err, context.DeadlineExceeded) {
				b.Errorf("%s without a turn: %v", name, err)
			}
			cancel()
			b.abandon(name) // clients and reads of one session need no turn
			time.AfterFunc(time.Second, release)
			if err := list(b.Context()); err != nil {
				b.Errorf("%s after waiting: %v", name, err)
			}
		}
	})
}
