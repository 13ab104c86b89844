package access_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// failed reports whether a connection knows that the request about its subscription has failed.
func (p *platform) failed(client, filter string) bool {
	s := p.n.Gateway.Server()
	_, err := s.AskAuthorizer(p.Context(), s.IdentityOf(command.SessionKey{ClientID: client}), filter, authorizer.Question{Topic: filter})
	return err != nil && strings.Contains(err.Error(), "the service is down")
}

// slowService is a healthy authorizer for simulated time. It answers the client staff at once.
type slowService struct {
	*platform      // for Serves and Reduce
	mu             sync.Mutex
	inFlight, peak int
}

func (s *slowService) count(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight += n
	s.peak = max(s.peak, s.inFlight)
}

func (s *slowService) Decide(ctx context.Context, c authorizer.Client, _ authorizer.Question) (authorizer.Result, error) {
	if c.ClientID == "staff" {
		return authorizer.Allow, nil
	}
	s.count(1)
	defer s.count(-1)
	select {
	case <-time.After(700 * time.Millisecond):
		return authorizer.Allow, nil
	case <-ctx.Done():
		return authorizer.Unknown, ctx.Err()
	}
}

func (s *slowService) form(t *testing.T, n int) []*cluster.Node {
	nodes, _ := clustertest.Form(t, n, func(c *cluster.Config) {
		c.Settings.Shards, c.Logger = 1, zap.NewNop()
		c.Session.Delegate = authorizer.New(s, authorizer.Limits{TTL: time.Hour})
	})
	clustertest.WaitReady(t, nodes...)
	return nodes
}

func dialUntilCleanup(t *testing.T, n *cluster.Node, id string, clean bool, got *clustertest.Inbox) *mqttc.Client {
	c := clustertest.Dial(t, n, id, clean, got.OnMessage)
	t.Cleanup(c.Abort)
	return c
}

func TestTakeoverWaitsForTheAuthorizer(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes := new(slowService).form(t, 3)
		var got clustertest.Inbox
		var want []string
		clustertest.Subscribe(t, dialUntilCleanup(t, nodes[0], "staff", true, &got), "t/#", 0)
		for i := range 12 { // every second connection is on another node
			c := dialUntilCleanup(t, nodes[i/2%3], "meter", i < 6, nil)
			for _, topic := range []string{fmt.Sprint("t/a", i), fmt.Sprint("t/b", i)} {
				clustertest.Publish(t, c, topic, "", 0)
				want = append(want, topic+"=")
				time.Sleep(time.Millisecond)
			}
		}
		got.WaitFor(t, want...)

		busy := dialUntilCleanup(t, nodes[0], "busy", true, nil)
		for i := range 1000 {
			clustertest.Publish(t, busy, fmt.Sprint("other/", i), "", 0)
		}
		dialUntilCleanup(t, nodes[1], "busy", true, nil) // the wait has a limit
	})
}

func TestAuthorizerIsCalledInParallel(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := new(slowService)
		n := s.form(t, 1)[0]
		if _, err := n.CreateStream(t.Context(), view.NewStream{Name: "s", Filter: "t/#", Partitions: 1}); err != nil {
			t.Fatal(err)
		}
		step := func(name string, run func(got *clustertest.Inbox)) {
			run(new(clustertest.Inbox))
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.peak != 16 {
				t.Errorf("%s: %d requests at a time, want 16", name, s.peak)
			}
			s.peak = 0
		}
		var filters []mqtt.SubscribeFilter
		var want []string
		for i := range 64 {
			filters, want = append(filters, mqtt.SubscribeFilter{Filter: fmt.Sprint("t/", i)}), append(want, fmt.Sprint("t/", i, "="))
		}
		publish := func(id string) {
			c := dialUntilCleanup(t, n, id, true, nil)
			for _, f := range filters {
				clustertest.Publish(t, c, f.Filter, "", 0)
			}
		}
		var live clustertest.Inbox
		app := dialUntilCleanup(t, n, "app", false, &live)
		step("subscribe", func(*clustertest.Inbox) {
			if _, err := app.Subscribe(t.Context(), filters...); err != nil {
				t.Fatal(err)
			}
		})
		step("publish", func(*clustertest.Inbox) {
			publish("gateway")
			live.WaitFor(t, want...)
		})
		step("stream", func(got *clustertest.Inbox) {
			reader := dialUntilCleanup(t, n, "reader", true, got)
			clustertest.Subscribe(t, reader, "$stream/s@earliest", 1)
			got.WaitFor(t, want...)
			reader.Abort()
		})
		step("resume", func(got *clustertest.Inbox) {
			app.Abort()
			time.Sleep(time.Second)
			n.Gateway.Server().ClearAuthorizer(t.Context(), authorizer.Scope{})
			dialUntilCleanup(t, n, "app", false, got)
			publish("staff")
			time.Sleep(3 * time.Second)
			got.Mu.Lock()
			defer got.Mu.Unlock()
			if len(got.Got) != len(want) {
				t.Errorf("got %d of %d messages", len(got.Got), len(want))
			}
		})
	})
}

func TestQoS0WaitsForAPendingAnswer(t *testing.T) {
	for _, filter := range []string{"a", "$share/g/a"} {
		for _, result := range []authorizer.Result{authorizer.Allow, authorizer.Deny, authorizer.Unknown} {
			t.Run(fmt.Sprint(filter, " ", result), func(t *testing.T) {
				p := newPlatform(t, time.Hour, func(c *cluster.Config) { c.Session.QueueMessages = 4 })
				var got clustertest.Inbox
				clustertest.Subscribe(t, p.dial("ann", mqttc.Options{OnMessage: got.OnMessage}), filter, 0)
				p.answer("a", hangs)
				ctx, cancel := context.WithCancel(t.Context())
				cancel() // suspends the subscription at once
				p.n.Gateway.Server().ClearAuthorizer(ctx, authorizer.Scope{})
				for i := range 5 {
					clustertest.Publish(t, p.staff, "a", fmt.Sprint(i), 0)
				}
				p.until("the overflow", func() bool { return p.dropped("authorizer_unavailable") >= 2 })
				got.WaitFor(t)
				switch p.answer("a", result); result {
				case authorizer.Allow:
					got.WaitFor(t, "a=0", "a=1", "a=2")
					return
				case authorizer.Deny:
					p.until("the denial", func() bool { return p.dropped("denied") == 3 })
				default:
					p.until("the failure", func() bool { return p.dropped("authorizer_unavailable") == 5 })
				}
				got.WaitFor(t)
			})
		}
	}
}

func TestWaitingConnectDoesNotReplaceANewerOne(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes := new(slowService).form(t, 3)
		for i := range 9 { // the gap decides which CONNECT notices the answer first
			id, gap := fmt.Sprint("meter", i), time.Duration(200+10*i)*time.Millisecond
			clustertest.Publish(t, dialUntilCleanup(t, nodes[0], id, true, nil), "t", "", 0)
			var older sync.WaitGroup
			older.Go(func() {
				opt := mqttc.Options{URL: nodes[i%3].Addrs().MQTT, ClientID: id, Clean: true}
				if c, err := clustertest.Connect(t.Context(), t, opt); err == nil {
					t.Cleanup(c.Abort)
				}
			})
			time.Sleep(gap)
			newer := dialUntilCleanup(t, nodes[i/3], id, true, nil)
			older.Wait()
			time.Sleep(time.Second)
			if err := newer.Ping(t.Context()); err != nil {
				t.Errorf("the connection that was opened %v later is closed: %v", gap, err)
			}
		}
	})
}

func TestPublishOnABusyNodeWaitsForOneRequest(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n := new(slowService).form(t, 1)[0]
		var got clustertest.Inbox
		clustertest.Subscribe(t, dialUntilCleanup(t, n, "staff", true, &got), "a", 0)
		var burst []byte
		for topic := byte('a'); topic <= 'z'; topic++ {
			burst = append(burst, 0x30, 4, 0, 1, topic, 0) // a PUBLISH with QoS 0
		}
		const clients = 6 // two of them occupy nearly all workers
		for i := range clients {
			if err := dialUntilCleanup(t, n, fmt.Sprint("meter", i), true, nil).WriteBytes(burst); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		got.Mu.Lock()
		defer got.Mu.Unlock()
		if len(got.Got) != clients {
			t.Errorf("got the first message of %d of %d clients", len(got.Got), clients)
		}
	})
}

func TestDenialCoversTheMessagesThatWaitedForIt(t *testing.T) {
	p := newPlatform(t, time.Hour, func(c *cluster.Config) { c.Session.QueueMessages = 2 })
	var got clustertest.Inbox
	ann := p.dial("ann", mqttc.Options{OnMessage: got.OnMessage})
	clustertest.Subscribe(t, ann, "kept", 0)
	for i := range 20 { // enough for the permits to be pruned
		clustertest.Subscribe(t, ann, fmt.Sprint(i, "/#"), 0)
	}
	p.answer("", hangs)
	p.answer("kept", hangs)
	p.answer("0/x", authorizer.Allow)
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // suspends the subscriptions at once
	p.n.Gateway.Server().ClearAuthorizer(ctx, authorizer.Scope{})
	for _, topic := range []string{"kept", "0/x", "kept"} {
		clustertest.Publish(t, p.staff, topic, "", 0)
	}
	p.until("the overflow", func() bool { return p.dropped("authorizer_unavailable") == 1 })
	p.answer("", authorizer.Deny)
	p.until("the revocation", func() bool { return len(p.inEffect("ann")) == 1 })
	p.answer("kept", authorizer.Allow)
	p.until("the denial", func() bool { return p.dropped("denied") == 1 })
	got.WaitFor(t, "kept=")
}
