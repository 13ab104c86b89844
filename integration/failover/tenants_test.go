package failover

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// twinFlags let the twins log in beside the anonymous clients of the traffic.
func twinFlags() []string {
	return []string{"--set", "auth.chain=[{type: builtin}]", "--set", "auth.allow_anonymous=true"}
}

// twin is one of two tenants that use the same client ids, topics, shares and retained topics during the
// faults. Its one user, and the beginning of each payload, are its name.
type twin struct {
	t              *testing.T
	c              *harness.Cluster
	name, password string
	acked, got     sync.Map // payloads
	deliveries     atomic.Int64
	events         atomic.Int64
}

// startTwins makes the two tenants of a class of faults. The function that it returns ends their traffic,
// checks what each has seen, and removes them.
func startTwins(t *testing.T, c *harness.Cluster) (check func()) {
	publishing, stopPublishing := context.WithCancel(t.Context())
	listening, stopListening := context.WithCancel(t.Context())
	var publishers, listeners sync.WaitGroup
	t.Cleanup(publishers.Wait)
	t.Cleanup(listeners.Wait)
	twins := []*twin{{t: t, c: c, name: "castor"}, {t: t, c: c, name: "pollux"}}
	for i, w := range twins {
		harness.MustCommand(t, c.Nodes[0], "tenant", "add", w.name,
			"client.logins=0", "quota.connections=20", "metrics=true")
		w.password = strings.TrimSpace(w.command("user", "add", w.name, "--generate"))
		w.command("acl", "add", `{allow: all, topics: ["#", "$SYS/#"]}`)
		first, err := w.dial(listening, "keeper", 3600, "#")
		if err != nil {
			t.Fatal(err)
		}
		_ = first.Close()
		listeners.Go(func() { w.listen(listening, "keeper", 3600, "#") })
		listeners.Go(func() { w.listen(listening, "worker", 3600, "$share/g/twin/#") })
		listeners.Go(func() { w.listen(listening, "visitor", 0, "#", "$SYS/#") })
		listeners.Go(func() { w.watch(listening, twins[1-i].name) })
		publishers.Go(func() { w.publish(publishing) })
	}
	return func() {
		stopPublishing()
		publishers.Wait()
		for i, w := range twins {
			w.check(twins[1-i].name)
		}
		stopListening()
		listeners.Wait()
		for i, w := range twins {
			w.checkMetrics(i + 1)
		}
		for _, w := range twins {
			harness.MustCommand(t, c.Nodes[0], "tenant", "rm", w.name, "--yes")
		}
	}
}

func (w *twin) command(args ...string) string {
	w.t.Helper()
	out, code := harness.Command(w.t, w.c.Nodes[0], append(args, "--tenant", w.name)...)
	if code != 0 {
		w.t.Fatalf("%q: %s", args, out)
	}
	return out
}

func (w *twin) dial(ctx context.Context, id string, expiry uint32, filters ...string) (*mqttc.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	c, err := mqttc.Dial(ctx, mqttc.Options{
		URL: w.c.Nodes[rand.N(len(w.c.Nodes))].MQTTAddr(), ClientID: id, SessionExpiry: expiry,
		Username: w.name + ":" + w.name, Password: []byte(w.password),
		Will: &mqtt.Will{Topic: "twin/will", Payload: []byte(w.name), QoS: 1, Retain: true},
		OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) {
			if w.deliveries.Add(1); !bytes.HasPrefix(p.Payload, []byte(w.name)) {
				w.t.Errorf("a crossing: %s of %s got %s: %.40q", id, w.name, p.Topic, p.Payload)
			} else if id == "keeper" {
				w.got.Store(string(p.Payload), true)
			}
		},
	})
	if _, refused := errors.AsType[*mqttc.RefusedError](err); refused {
		w.t.Errorf("%s of %s: %v", id, w.name, err)
	}
	for i := 0; err == nil && i < len(filters); i++ {
		if _, err = c.Subscribe(ctx, mqtt.SubscribeFilter{Filter: filters[i], QoS: 1}); err != nil {
			_ = c.Close()
		}
	}
	return c, err
}

// listen goes from node to node. Each connection gets the retained messages, and leaves a will.
func (w *twin) listen(ctx context.Context, id string, expiry uint32, filters ...string) {
	for ; ctx.Err() == nil; harness.Pause(ctx, device.ReconnectDelay) {
		if c, err := w.dial(ctx, id, expiry, filters...); err == nil {
			harness.Pause(ctx, time.Second)
			_ = c.Close()
		}
	}
}

func (w *twin) publish(ctx context.Context) {
	for n := 0; ctx.Err() == nil; harness.Pause(ctx, device.ReconnectDelay) {
		c, err := w.dial(ctx, "sender", 0)
		for ; err == nil && ctx.Err() == nil; harness.Pause(ctx, 20*time.Millisecond) {
			n++
			p := mqtt.Publish{Topic: fmt.Append(nil, "twin/", n%5), Payload: fmt.Append(nil, w.name, n)}
			p.QoS, p.Retain = byte(n%3), n%2 == 0
			var ack mqttc.Ack
			if ack, err = c.Publish(ctx, &p); err == nil && p.QoS > 0 && !ack.Code.Failed() {
				w.acked.Store(string(p.Payload), true)
			}
		}
		if c != nil {
			_ = c.Close()
		}
	}
}

// check holds the twin to I33, and to all that was acknowledged.
func (w *twin) check(other string) {
	harness.Wait(w.t, harness.Patience, "all messages of "+w.name, func(context.Context) error {
		for payload := range w.acked.Range {
			if _, ok := w.got.Load(payload); !ok {
				return fmt.Errorf("%s was acknowledged", payload)
			}
		}
		if w.events.Load() == 0 {
			return errors.New("no event has come")
		}
		return nil
	})
	for _, line := range []string{"client ls", "session ls", "user ls", "explain client keeper"} {
		if out := w.command(strings.Fields(line + " -o json")...); strings.Contains(out, other) {
			w.t.Errorf("a crossing: %s of %s: %s", line, w.name, out)
		}
	}
	if n := w.deliveries.Load(); n == 0 {
		w.t.Errorf("%s got nothing", w.name)
	} else {
		w.t.Logf("tenant %s: %d deliveries, %d events", w.name, n, w.events.Load())
	}
}

// watch follows the events of the twin, from node to node.
func (w *twin) watch(ctx context.Context, other string) {
	for ; ctx.Err() == nil; harness.Pause(ctx, device.ReconnectDelay) {
		url := "http://" + w.c.Nodes[rand.N(len(w.c.Nodes))].AdminAddr() + "/api/v1/events?tenant=" + w.name
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			continue
		}
		for lines := bufio.NewScanner(resp.Body); resp.StatusCode == http.StatusOK && lines.Scan(); {
			if strings.Contains(lines.Text(), other) {
				w.t.Errorf("a crossing: %s got the event %s", w.name, lines.Text())
			} else if strings.Contains(lines.Text(), w.name) {
				w.events.Add(1)
			}
		}
		_ = resp.Body.Close()
	}
}

// checkMetrics connects some clients, after all others of the twin have left. The metrics must count just
// these. They stay until the tenant is removed.
func (w *twin) checkMetrics(clients int) {
	for i := range clients {
		harness.Wait(w.t, harness.Patience, "a client of "+w.name, func(ctx context.Context) error {
			_, err := w.dial(ctx, fmt.Sprint("counted-", i), 0)
			return err
		})
	}
	harness.Wait(w.t, harness.Patience, "the metrics of "+w.name, func(ctx context.Context) error {
		m, err := w.c.Metrics(ctx)
		if n := m.Sum("flotilla_tenant_connections", `tenant="`+w.name+`"`); err == nil && int(n) != clients {
			return fmt.Errorf("%v connections, want %d", n, clients)
		}
		return err
	})
}
