package connect

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/service"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// sessionExpiry is short, so that a test can outlast a session.
const sessionExpiry = 2 * time.Second

// setup is a folder with connect.yaml and connect.d.
type setup struct {
	t   *testing.T
	dir string
	bin string
	env []string
}

func newSetup(t *testing.T, nodes ...string) *setup {
	s := &setup{t: t, dir: t.TempDir(), bin: program(t, "")}
	s.env = []string{
		"FLOTILLA_CONNECT_CONFIG=" + filepath.Join(s.dir, "connect.yaml"), "PATH=" + filepath.Dir(s.bin),
	}
	s.file("connect.yaml", fmt.Sprintf("cluster: {url: %q}\nsession_expiry: %s\n", strings.Join(nodes, ","),
		sessionExpiry))
	return s
}

// oneNode begins a parallel test with a cluster of its own.
func oneNode(t *testing.T, flags ...string) (*harness.Node, *setup) {
	harness.Long(t)
	t.Parallel()
	node := harness.Start(t, harness.Options{Flags: flags}).Nodes[0]
	return node, newSetup(t, node.MQTTAddr())
}

func (s *setup) file(name, text string) string { return write(s.t, filepath.Join(s.dir, name), text) }

func (s *setup) connector(name, format string, args ...any) string {
	return s.file("connect.d/"+name+".yaml", fmt.Sprintf(format, args...))
}

// command returns the output of a command that must end with an exit code.
func (s *setup) command(code int, args ...string) string {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), s.bin, args...)
	cmd.Env = s.env
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		s.t.Fatalf("%s: %v, want exit code %d\n%s", args, err, code, out)
	}
	return string(out)
}

// instance is a flotilla-connect that runs.
type instance struct {
	*process
	t    *testing.T
	addr string
}

// launch returns when the instance answers.
func (s *setup) launch(name string) *instance {
	s.t.Helper()
	in := &instance{t: s.t}
	in.addr, _ = freeAddr(s.t)
	in.process = &process{argv: []string{s.bin, "run", "--instance", name, "--admin-addr", in.addr}, env: s.env}
	in.ready = in.answers("/livez")
	in.run(s.t)
	return in
}

// start returns when all connectors have their queues.
func (s *setup) start(name string) *instance {
	s.t.Helper()
	in := s.launch(name)
	harness.Wait(s.t, harness.Patience, "all connectors to run", in.answers("/readyz"))
	return in
}

func (in *instance) answers(path string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := fetch(ctx, "GET", "http://"+in.addr+path)
		return err
	}
}

func (in *instance) status() (status service.Status) {
	if body, err := fetch(in.t.Context(), "GET", "http://"+in.addr+"/status"); err == nil {
		_ = json.Unmarshal(body, &status) // an empty status meets no expectation
	}
	return status
}

func (in *instance) row(name string) service.Row {
	for _, r := range in.status().Connectors {
		if r.Name == name {
			return r
		}
	}
	return service.Row{}
}

// expect waits for a state with so many stored messages and dead letters.
func (in *instance) expect(name, state string, stored, letters int) (r service.Row) {
	in.t.Helper()
	eventually(in.t, fmt.Sprint([]any{name, state, stored, letters}), func() any {
		r = in.row(name)
		return []any{r.Name, r.State, r.Stored, r.Dead}
	})
	return r
}

func (in *instance) metrics() harness.Metrics {
	body, err := fetch(in.t.Context(), "GET", "http://"+in.addr+"/metrics")
	must(in.t, err)
	all, err := harness.ParseMetrics(body)
	must(in.t, err)
	return all
}

// publish sends payloads in order, as the client sensor.
func publish(t *testing.T, addr, topic string, payloads ...string) {
	t.Helper()
	var all []*mqtt.Publish
	for _, p := range payloads {
		all = append(all, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(p), QoS: 1})
	}
	send(t, mqttc.Options{URL: addr}, all...)
}

func send(t *testing.T, opt mqttc.Options, all ...*mqtt.Publish) {
	t.Helper()
	var taken atomic.Int64
	opt.ClientID, opt.Clean = "sensor", true
	opt.OnAck = func(_ *mqttc.Client, a mqttc.Ack) {
		if !a.Code.Failed() {
			taken.Add(1)
		}
	}
	c, err := mqttc.Dial(t.Context(), opt)
	must(t, err)
	defer link.Leave(c, mqtt.Success)
	for _, p := range all {
		_, err := c.Send(t.Context(), p, 0)
		must(t, err)
	}
	eventually(t, fmt.Sprint(len(all)), func() any { return taken.Load() })
}

func numbers(from, to int) (all []string) {
	for n := from; n < to; n++ {
		all = append(all, strconv.Itoa(n))
	}
	return all
}

// subscribe keeps a durable session connected until the test ends.
func subscribe(t *testing.T, at *config.Broker, filter string, got func(*message.Message)) {
	t.Helper()
	opt := mqttc.Options{ClientID: "reader-" + rand.Text(), SessionExpiry: 3600}
	opt.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) { got(message.FromPublish(p, time.Now())) }
	ctx := t.Context()
	c, err := link.Dial(ctx, at, opt)
	must(t, err)
	_, err = link.Subscribe(ctx, c, mqtt.SubscribeFilter{Filter: filter, QoS: 1})
	must(t, err)
	var reader sync.WaitGroup
	t.Cleanup(reader.Wait)
	reader.Go(func() {
		for ; ctx.Err() == nil; harness.Pause(ctx, 100*time.Millisecond) {
			if c.Err() == nil {
				continue
			}
			if next, err := link.Dial(ctx, at, opt); err == nil {
				c = next
			}
		}
		_ = c.Close()
	})
}

func at(addrs ...string) *config.Broker { return &config.Broker{URLs: addrs} }

// list collects from several goroutines.
type list[T any] struct {
	mu    sync.Mutex
	items []T
}

func (l *list[T]) add(items ...T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items = append(l.items, items...)
}

func (l *list[T]) all() []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.items)
}

// watch returns a function for what has come so far, as sorted TOPIC=PAYLOAD.
func watch(t *testing.T, at *config.Broker, filter string) func() any {
	var seen list[string]
	subscribe(t, at, filter, func(m *message.Message) { seen.add(m.Topic + "=" + string(m.Payload)) })
	return func() any { return slices.Sorted(slices.Values(seen.all())) }
}
