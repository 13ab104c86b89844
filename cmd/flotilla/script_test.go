package main

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/flotilla-mqtt/flotilla/api"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"flotilla": func() { os.Exit(realMain()) }})
}

// TestScripts runs the command line as a user does, against an API of paper
// and, in the scripts that say so, real nodes.
func TestScripts(t *testing.T) {
	var choosing sync.Mutex // scripts that choose ports at the same time would get no consecutive ones
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script",
		Setup: func(env *testscript.Env) error {
			healthy, degraded, headless := serveFake(t, 0), serveFake(t, 1), serveFake(t, 2)
			for k, v := range map[string]string{"API": healthy, "DEGRADED": degraded, "HEADLESS": headless, "ADMIN": strings.TrimPrefix(healthy, "http://")} {
				env.Setenv(k, v)
			}
			choosing.Lock()
			defer choosing.Unlock()
			ports := freePorts(t, 12)
			for i, p := range ports {
				env.Setenv("PORT"+strconv.Itoa(i), strconv.Itoa(p))
			}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"awaits": awaits, "exits": exits, "polls": polls},
		Condition: func(cond string) (bool, error) {
			if cond == "short" {
				return testing.Short(), nil
			}
			return false, fmt.Errorf("unknown condition %s", cond)
		},
	})
}

// exits runs a command and wants that exit code: "exits 2 flotilla start x".
func exits(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	err = ts.Exec(args[1], args[2:]...)
	got := 0
	var coded interface{ ExitCode() int }
	switch {
	case errors.As(err, &coded):
		got = coded.ExitCode()
	case err != nil:
		ts.Fatalf("%v", err)
	}
	if got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}

// awaits waits until a file, which a command in the background writes, has a
// text: "awaits dev.log ready". A signal sent before that would meet a command
// that has not got there yet.
func awaits(ts *testscript.TestScript, _ bool, args []string) {
	if len(args) != 2 {
		ts.Fatalf("usage: awaits FILE TEXT")
	}
	for deadline := time.Now().Add(devPatience); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		b, err := os.ReadFile(ts.MkAbs(args[0]))
		if err == nil && strings.Contains(string(b), args[1]) {
			return
		}
	}
	ts.Fatalf("%s did not say %q within %s:\n%s", args[0], args[1], devPatience, ts.ReadFile(args[0]))
}

// polls repeats a command until a line of its output matches: "polls '^n2 +ready' flotilla node ls".
func polls(ts *testscript.TestScript, _ bool, args []string) {
	want, err := regexp.Compile("(?m)" + args[0])
	ts.Check(err)
	for deadline := time.Now().Add(devPatience); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		if ts.Exec(args[1], args[2:]...) == nil && want.MatchString(ts.ReadFile("stdout")) {
			return
		}
	}
	ts.Fatalf("no output matched %q within %s", args[0], devPatience)
}

// freePorts returns n consecutive ports, as dev needs. They stay free until the script uses them.
func freePorts(t *testing.T, n int) (ports []int) {
	t.Helper()
	for range 1000 {
		port, err := harness.FreePort()
		if err != nil {
			t.Fatal(err)
		}
		if len(ports) > 0 && port != ports[len(ports)-1]+1 {
			ports = nil
		}
		if ports = append(ports, port); len(ports) == n {
			return ports
		}
	}
	t.Fatal("no run of free ports")
	return nil
}

// paperNode is the fake node with the data that the scripts expect. Lack 1 is a node that is down, 2 a group without leader.
type paperNode struct {
	*apitest.Node
	lack int
}

func newPaperNode(lack int) paperNode { return paperNode{apitest.New(), lack} }

func serveFake(t *testing.T, lack int) string {
	t.Helper()
	return serveNode(t, newPaperNode(lack))
}

func serveNode(t *testing.T, n api.Node) string {
	t.Helper()
	f := newPaperNode(0)
	s, err := api.NewServer(api.Options{Node: n, NodeID: "n1", Users: f, Rules: f, Tenants: f, History: f, Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	h := httptest.NewServer(s.Handler())
	t.Cleanup(h.Close)
	return h.URL
}

func (p paperNode) Status(context.Context) view.Status {
	leader := "n1"
	st := view.Status{
		ClusterID: "c1", Healthy: p.lack == 0, FeatureLevel: 1,
		Nodes: []view.Node{
			{ID: "n1", State: "ready", Roles: []string{"gateway", "store"}, MQTTAddr: "127.0.0.1:1883", ClusterAddr: "127.0.0.1:7400", Clients: 3},
			{ID: "n2", State: "ready", Roles: []string{"store"}, ClusterAddr: "pod-2.peers:7401", LastContactMS: 12},
		},
		Groups: []view.Group{
			{ID: 0, Kind: "control", Leader: &leader, Replicas: []string{"n1", "n2"}, Term: 3, AppliedIndex: 99},
			{ID: 1, Kind: "shard", Leader: &leader, Replicas: []string{"n1", "n2"}},
		},
	}
	switch p.lack {
	case 1:
		st.Nodes[1].State = "down"
		st.Nodes[0].ClusterAddr = "pod-2.peers:7400" // the pod was made again, as a new node
		st.Reasons = []string{"node n2 is down"}
	case 2:
		st.Groups[1].Leader = nil
		st.Reasons = []string{"group 1 has no leader"}
	}
	return st
}

func (p paperNode) LiveChecks() []view.Check { return []view.Check{{Name: "store", OK: p.lack == 0}} }

func (p paperNode) StartupChecks() []view.Check { return p.LiveChecks() }

func (p paperNode) ReadyChecks() []view.Check { return p.LiveChecks() }

func (p paperNode) NodeChecks() []view.Check {
	return []view.Check{{Name: "disk", OK: p.lack == 0, Detail: "12 bytes are free"}}
}

func (p paperNode) ClientList(_ context.Context, q view.Query) (view.Page[view.ClientInfo], error) {
	return view.Page[view.ClientInfo]{Items: []view.ClientInfo{{
		ClientID: "dev/1", Node: "n1", Peer: "127.0.0.1:5000", Transport: "tcp", MQTTVersion: "5", KeepaliveS: 60,
		ConnectedAt: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC),
	}}}, nil
}

func (p paperNode) Sessions(_ context.Context, q view.Query) (view.Page[view.Session], error) {
	page := view.Page[view.Session]{Count: 3}
	for i, id := range []string{"a", "b", "dev/1"} {
		if id <= q.After {
			continue
		}
		if len(page.Items) == q.Limit {
			page.Next = page.Items[q.Limit-1].ClientID
			break
		}
		page.Items = append(page.Items, view.Session{ClientID: id, Durable: true, Shard: uint32(i + 1), InboxDepth: uint64(10 - i)})
	}
	return page, nil
}

func (p paperNode) Subscriptions(_ context.Context, q view.Query) (view.Page[view.Subscription], error) {
	return view.Page[view.Subscription]{Items: []view.Subscription{{ClientID: "a", Filter: "match=" + q.Match, QoS: 1}}}, nil
}

func (p paperNode) RetainedList(_ context.Context, q view.Query) (view.Page[view.Retained], error) {
	if p.lack == 2 {
		return view.Page[view.Retained]{}, view.ErrNoLeader
	}
	return view.Page[view.Retained]{Items: []view.Retained{{Topic: q.Filter, QoS: 1, PayloadBytes: 4}}}, nil
}

func (p paperNode) BeginPublish(context.Context, *view.Message) func() (view.Published, error) {
	return func() (view.Published, error) { return view.Published{}, nil }
}

func (p paperNode) ClientOf(ctx context.Context, id string) (view.ClientInfo, bool, error) {
	page, err := p.ClientList(ctx, view.Query{})
	return page.Items[0], true, err
}

func (p paperNode) Session(ctx context.Context, id string, _ bool) (view.Session, bool, error) {
	page, err := p.Sessions(ctx, view.Query{Limit: 3})
	for _, s := range page.Items {
		if s.ClientID == id {
			return s, true, err
		}
	}
	return view.Session{}, false, err
}
