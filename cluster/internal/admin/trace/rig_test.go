package trace

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// rig has real session servers and services, with a network that the test controls.
type rig struct {
	*testing.T
	backend *sessiontest.Cluster
	started []*node
	streams []view.TraceStream

	mu    sync.Mutex
	nodes map[string]*node
	// retained is the number of retained messages. If it is negative, they cannot be read.
	retained int
}

type node struct {
	*Service
	server    *session.Server
	questions wire.Questions
	stop      func()
	// Guarded by rig.mu.
	cut, losesReplies, tapped bool
	watch                     WatchFn
	latency                   time.Duration
}

func run(t *testing.T, nodes []string, fn func(r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, backend: sessiontest.New(), nodes: map[string]*node{}}
		defer r.stop()
		for _, id := range nodes {
			r.start(id)
		}
		fn(r)
	})
}

func (r *rig) stop() {
	for _, s := range r.streams {
		s.Close()
	}
	for _, n := range r.started {
		n.stop()
		if err := n.server.Stop(context.Background()); err != nil {
			r.Error(err)
		}
	}
	r.backend.Close()
}

// start starts a node, or replaces its process.
func (r *rig) start(id string) *node {
	cfg := session.DefaultConfig()
	cfg.Authenticator, cfg.EnhancedAuth = logins{}, logins{}
	ctx, stop := context.WithCancel(context.Background())
	n := &node{server: r.backend.AddNode(cfg, nil, nil).Server, stop: stop}
	n.Service = New(Parts{
		Ctx: ctx, NodeID: id, Clock: time.Now,
		Members: func() (ids []string) {
			r.set(func() { ids = slices.Collect(maps.Keys(r.nodes)) })
			return ids
		},
		Ask: func(ctx context.Context, to string, number byte, body []byte) ([]byte, error) {
			return r.ask(ctx, n, to, number, body)
		},
		SetTap: func(t session.PacketTap) {
			r.set(func() { n.tapped = t != nil })
			n.server.SetTap(t)
		},
		SetWatch: func(fn WatchFn) { r.set(func() { n.watch = fn }) },
		Retained: r.retainedPage,
	})
	n.Register(&n.questions)
	r.started = append(r.started, n)
	r.set(func() { r.nodes[id] = n })
	return n
}

func (r *rig) set(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

func (r *rig) node(id string) (n *node) {
	r.set(func() { n = r.nodes[id] })
	return n
}

func (r *rig) tapped(id string) (tapped bool) {
	r.set(func() { tapped = r.nodes[id].tapped })
	return tapped
}

func (r *rig) ask(ctx context.Context, from *node, id string, number byte, body []byte) ([]byte, error) {
	to, lost := r.node(id), false
	var latency time.Duration
	if r.set(func() { lost, latency = to == nil || to != from && (to.cut || from.cut), from.latency }); latency > 0 {
		select {
		case <-time.After(latency):
		case <-ctx.Done():
		}
	}
	if lost || ctx.Err() != nil {
		return nil, errors.New("dial tcp 192.0.2.1:7400: no route to host")
	}
	reply, err := to.questions.Answer(ctx, number, &wire.Dec{B: body})
	if r.set(func() { lost = to.losesReplies }); lost {
		return nil, errors.New("connection reset")
	}
	return reply, err
}

// logins accepts the password "right", and the same as the second step of any method. A user "T:NAME" belongs
// to tenant T.
type logins struct{ tenant string }

func (logins) Authenticate(_ context.Context, c *session.Credentials) (session.Principal, error) {
	if tenant, _, ok := strings.Cut(c.Username, ":"); ok {
		c.Tenant = tenant + ".1"
	}
	if c.HasUsername && string(c.Password) != "right" {
		return session.Principal{}, session.ErrBadCredentials
	}
	return session.Principal{Tenant: c.Tenant, Username: c.Username}, nil
}

func (logins) Begin(_ context.Context, _ string, c *session.Credentials) (session.AuthExchange, error) {
	c.Tenant = "acme.1"
	return logins{c.Tenant}, nil
}

func (l logins) Step(_ context.Context, data []byte) ([]byte, bool, session.Principal, error) {
	return []byte("SECRET-of-the-server"), string(data) == "right", session.Principal{Tenant: l.tenant}, nil
}

func (r *rig) dial(id, addr string, v mqtt.Version) *sessiontest.Client {
	a, b := sessiontest.Pipe(1 << 20)
	peer := net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(addr), 50000))
	r.node(id).server.Serve(b, session.Meta{Listener: "mqtt", Transport: "tcp", Peer: peer})
	return sessiontest.NewClient(a, v)
}

func (r *rig) connect(id, clientID string) *sessiontest.Client {
	r.Helper()
	c := r.dial(id, "10.0.0.1", mqtt.V5)
	c.Connect(r, &mqtt.Connect{ClientID: clientID, CleanStart: true})
	return c
}

func (r *rig) ping(c *sessiontest.Client) {
	r.Helper()
	c.MustSend(r, &mqtt.Pingreq{})
	sessiontest.Expect[*mqtt.Pingresp](r, c)
}

// open starts a trace on n1 with a cluster-wide key, or with that of a tenant.
func (r *rig) open(q view.TraceQuery, tenant string) (view.TraceStream, error) {
	ctx := r.Context()
	if tenant != "" {
		ctx = view.WithTenant(ctx, tenant)
	}
	s, err := r.node("n1").OpenTrace(ctx, q, tenant)
	if err == nil {
		r.streams = append(r.streams, s)
	}
	return s, err
}

// trace is open for a trace that must start on all nodes.
func (r *rig) trace(q view.TraceQuery, tenant string) view.TraceStream {
	r.Helper()
	s, err := r.open(q, tenant)
	if err != nil {
		r.Fatal(err)
	}
	r.expect(s, "n1 started")
	return s
}

// read returns the records until the trace has ended or has been silent for five seconds.
func (r *rig) read(s view.TraceStream) (all []view.TraceRecord) {
	for {
		ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
		records := s.Next(ctx)
		cancel()
		if all = append(all, records...); len(records) == 0 || records[0].Type == view.TraceEnded {
			return all
		}
	}
}

// expect reads records and compares their summaries.
func (r *rig) expect(s view.TraceStream, want ...string) []view.TraceRecord {
	r.Helper()
	records := r.read(s)
	var got []string
	for _, rec := range records {
		switch p := rec.Packet; {
		case p == nil:
			got = append(got, strings.Join(strings.Fields(rec.Node+" "+rec.Client+" "+rec.Type+" "+rec.Reason), " "))
		case p.Type == "PUBLISH":
			got = append(got, fmt.Sprintf("%s %s %s PUBLISH %s", rec.Node, rec.Client, rec.Direction, p.Message.Topic))
		default:
			got = append(got, fmt.Sprintf("%s %s %s %s", rec.Node, rec.Client, rec.Direction, p.Type))
		}
	}
	if !slices.Equal(got, want) {
		r.Fatalf("records:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	return records
}

func (r *rig) json(v any) string {
	raw, err := json.Marshal(v)
	if err != nil {
		r.Fatal(err)
	}
	return string(raw)
}
