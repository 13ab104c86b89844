package connect

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func shares(t *testing.T, node *harness.Node) func() any {
	return func() any {
		out, _ := harness.Command(t, node, "share", "ls", "-o", "name")
		return regexp.MustCompile(`connector-\S+`).FindAllString(out, -1)
	}
}

func TestReload(t *testing.T) {
	node, s := oneNode(t)
	h := startHook(t)
	const file = "from: a\nto: {http: {url: %q, body: %s}}"
	s.connector("web", file, h.url, "=payload")
	in := s.start("a")

	s.connector("web", file, h.url, "=paylaod")
	eventually(t, "1", func() any { return in.metrics().Sum("flotilla_connector_reload_failed") })
	contains(t, s.command(1, "status", "--admin-addr", in.addr), "unknown name paylaod")
	publish(t, node.MQTTAddr(), "a", "1")
	in.expect("web", "running", 1, 0)

	// What waits in the window passes the new rule.
	h.status.Store(503)
	publish(t, node.MQTTAddr(), "a", "2", "3")
	in.expect("web", "waiting", 1, 0)
	other := startHook(t)
	s.connector("web", file, other.url, "=payload * 10")
	eventually(t, "[20 30]", other.distinct)

	// SIGTERM in the middle of a queue keeps the order, and repeats nothing.
	s.connector("web", file, other.url, "=payload")
	in.end(syscall.SIGTERM)
	publish(t, node.MQTTAddr(), "a", numbers(100, 1100)...)
	in = s.start("a")
	if in.end(syscall.SIGTERM); !in.cmd.ProcessState.Success() {
		t.Errorf("SIGTERM: %s", in.cmd.ProcessState)
	}
	in = s.start("a")
	eventually(t, fmt.Sprint(numbers(100, 1100)), func() any { return other.bodies.all()[2:] })

	must(t, os.Remove(s.dir+"/connect.d/web.yaml"))
	eventually(t, "[]", func() any { return in.status().Connectors })
	eventually(t, "[connector-web/a]", shares(t, node))
}

// TestFormerQueueIsEmptied changes a filter while messages wait and the target is away.
// The small backlog fits into the window of one session, so the other session is idle.
func TestFormerQueueIsEmptied(t *testing.T) {
	t.Parallel()
	for how, backlog := range map[string]int{"reload": 100, "replacement": 1200} {
		t.Run(how, func(t *testing.T) {
			node, s := oneNode(t)
			h := startHook(t)
			h.status.Store(503)
			const file = "from: %s\nsessions: 2\nto: {http: {url: %q}}"
			s.connector("web", file, "old", h.url)
			in := s.start("a")
			publish(t, node.MQTTAddr(), "old", numbers(0, backlog)...)
			if how == "replacement" {
				in.end(os.Kill)
			}
			s.connector("web", file, "new", h.url)
			if how == "replacement" {
				in = s.launch("b")
			}
			eventually(t, "[old]", func() any { return in.row("web").Emptying })
			harness.Pause(t.Context(), sessionExpiry+3*time.Second) // the idle session must not give up the queue
			in.end(syscall.SIGTERM)
			harness.Pause(t.Context(), 2*sessionExpiry)
			publish(t, node.MQTTAddr(), "new", "last")
			h.status.Store(204)
			in = s.start("c")
			eventually(t, fmt.Sprint(backlog+1), func() any { return len(h.distinct().([]string)) })
			s.connector("web", file+"\nleave: [old]", "new", h.url)
			eventually(t, "[connector-web/new]", shares(t, node))
			eventually(t, "[]", func() any { return in.row("web").Emptying })
		})
	}
}

// TestInstancesShareTheWork: each topic keeps its order with two instances of two sessions.
func TestInstancesShareTheWork(t *testing.T) {
	node, s := oneNode(t)
	h := startHook(t)
	s.connector("web", "from: a/+\nsessions: 2\nto: {http: {url: %q}}", h.url)
	a, b := s.start("a"), s.start("b")
	const topics, total = 40, 800
	var all []*mqtt.Publish
	for n := range total {
		all = append(all, &mqtt.Publish{
			Topic: fmt.Append(nil, "a/", n/(total/topics)), Payload: fmt.Append(nil, n), QoS: 1,
		})
	}
	send(t, mqttc.Options{URL: node.MQTTAddr()}, all...)
	eventually(t, fmt.Sprint(total), func() any { return a.row("web").Stored + b.row("web").Stored })
	if n := a.row("web").Stored; n == 0 || n == total {
		t.Errorf("one instance has stored %d of %d", n, total)
	}
	var last [topics]int
	for _, body := range h.bodies.all() {
		n, _ := strconv.Atoi(body)
		if n < last[n/(total/topics)] {
			t.Fatalf("%d came behind a later message of its topic", n)
		}
		last[n/(total/topics)] = n
	}
}
