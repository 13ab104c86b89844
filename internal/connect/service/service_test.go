package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// keeper rejects the letter "large", and fails for all letters while err is set.
type keeper struct {
	err  error
	kept []string
}

func (k *keeper) Keep(_ context.Context, letters []flow.Letter) ([]flow.Letter, error) {
	for i, l := range letters {
		if k.err != nil {
			return letters[i:], k.err
		}
		if string(l.Payload) == "large" {
			return letters[i:], sink.Reject(errors.New("too large"))
		}
		k.kept = append(k.kept, string(l.Payload))
	}
	return nil, nil
}

func TestSpillSavesOnlyWhatTheClusterRejects(t *testing.T) {
	letters := []flow.Letter{{Message: connecttest.Message("large")}, {Message: connecttest.Message("small")}}
	keys, cluster, dir := connecttest.Load(t, "", "{from: a, to: none}"), &keeper{}, t.TempDir()
	rest, err := spill{cluster, keys}.Keep(t.Context(), letters)
	if len(rest) != 2 || !strings.Contains(fmt.Sprint(err), "dead_dir") {
		t.Errorf("without dead_dir: %d letters left: %v", len(rest), err)
	}
	keys.DeadDir, cluster.err = dir, io.EOF
	if rest, err = (spill{cluster, keys}).Keep(t.Context(), letters); len(rest) != 2 || !errors.Is(err, io.EOF) {
		t.Errorf("during an outage: %d letters left: %v", len(rest), err)
	}
	cluster.err = nil
	rest, err = spill{cluster, keys}.Keep(t.Context(), letters)
	files, _ := filepath.Glob(dir + "/*")
	if err != nil || len(rest) > 0 || len(files) != 1 || !slices.Equal(cluster.kept, []string{"small"}) {
		t.Fatalf("%d letters left, files %s, the cluster has %s: %v", len(rest), files, cluster.kept, err)
	}
	if line, err := os.ReadFile(files[0]); !strings.Contains(string(line), `"payload":"large"`) {
		t.Errorf("the file has %s: %v", line, err)
	}
}

func TestReloadReplacesOnlyChangedConnectors(t *testing.T) {
	cluster := connecttest.StartBroker(t, connecttest.Script{})
	loader := connecttest.Loader(t, cluster.URL, "{from: a, to: none}")
	s, err := New(loader, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer func() {
		stop()
		<-s.ends["c"]
	}()
	s.startNew(ctx)
	first := s.connectors["c"]
	first.tally.Stored.Add(7)
	reload := func(file string) Status {
		connecttest.Write(t, loader.Files[0], file)
		s.reload(ctx, false)
		return s.status()
	}
	if status := reload("{from: a, to: nowhere}"); status.ReloadError == "" || s.connectors["c"] != first {
		t.Errorf("an invalid file: %+v", status)
	}
	if status := reload("{from: a, to: none}"); status.ReloadError != "" || s.connectors["c"] != first {
		t.Errorf("the same file: %+v", status)
	}
	if status := reload("{from: b, to: none}"); s.connectors["c"] == first || status.Connectors[0].Stored != 7 {
		t.Fatalf("a changed file: %+v", status)
	}
	<-first.done
}

// sending is a source broker that sends payloads after each subscription to the filter a.
func sending(payloads ...string) connecttest.Script {
	return connecttest.Script{Reply: func(p mqtt.Packet) []mqtt.Packet {
		sub, ok := p.(*mqtt.Subscribe)
		if !ok || sub.Filters[0].Filter != "a" {
			return nil
		}
		replies := []mqtt.Packet{connecttest.Granted(sub)}
		for i, payload := range payloads {
			replies = append(replies,
				&mqtt.Publish{QoS: 1, PacketID: uint16(i + 1), Topic: []byte("a"), Payload: []byte(payload)})
		}
		return replies
	}}
}

// running starts a service that stops with the test.
func running(t *testing.T, cluster, connector string) *Service {
	s, err := New(connecttest.Loader(t, cluster, connector), zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Run(t.Context(), nil) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return s
}

func await(t *testing.T, s *Service, holds func() bool) {
	t.Helper()
	testkit.Eventually(t, time.Minute, "the service", func() error {
		if holds() {
			return nil
		}
		return fmt.Errorf("its status is %+v", s.status())
	})
}

func TestStatusAndMetricsCountEachOutcome(t *testing.T) {
	cluster := connecttest.StartBroker(t, connecttest.Script{})
	site := connecttest.StartBroker(t, sending("1", "0", "no json", "2"))
	s := running(t, cluster.URL,
		fmt.Sprintf("{from: {mqtt: {url: %q, topics: [a]}}, where: payload > 0, to: none}", site.URL))
	await(t, s, func() bool { return len(site.Acked()) == 4 })
	if letters := cluster.Published(); len(letters) != 1 || letters[0].Topic != "$dead/c/a" {
		t.Errorf("dead letters: %+v", letters)
	}
	status := s.status()
	if r := status.Connectors[0]; !status.Ready() || r.Stored != 2 || r.Filtered != 1 || r.Dead != 1 {
		t.Errorf("status %+v", status)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(s.collect))
	families, err := registry.Gather()
	got := map[string]float64{}
	for _, f := range families {
		got[strings.TrimPrefix(f.GetName(), metricPrefix)] = f.GetMetric()[0].GetCounter().GetValue()
	}
	if err != nil || got["stored_total"] != 2 || got["filtered_total"] != 1 || got["dead_total"] != 1 {
		t.Errorf("metrics %v: %v", got, err)
	}
}

func TestLostSourceSessionIsCounted(t *testing.T) {
	for present, want := range map[bool]int64{true: 0, false: 1} {
		var subscriptions atomic.Int32
		site := connecttest.StartBroker(t, connecttest.Script{
			Connack: mqtt.Connack{SessionPresent: present},
			Reply: func(p mqtt.Packet) []mqtt.Packet {
				if p.Type() == mqtt.TypeSubscribe && subscriptions.Add(1) == 1 {
					return []mqtt.Packet{&mqtt.Disconnect{Code: mqtt.ServerBusy}}
				}
				return nil
			},
		})
		s := running(t, connecttest.StartBroker(t, connecttest.Script{}).URL,
			fmt.Sprintf("{from: {mqtt: {url: %q, topics: [a]}}, to: none}", site.URL))
		await(t, s, func() bool { return s.status().Ready() })
		if got := s.status().Connectors[0].SessionsLost; got != want {
			t.Errorf("Session Present %t: %d sessions lost", present, got)
		}
	}
}

func TestClientIDsOfTheFileAreUsed(t *testing.T) {
	from, to := connecttest.StartBroker(t, sending("1")), connecttest.StartBroker(t, connecttest.Script{})
	s := running(t, connecttest.StartBroker(t, connecttest.Script{}).URL, fmt.Sprintf(
		"{from: {mqtt: {url: %q, topics: [a], client_id: in}}, to: {mqtt: {url: %q, client_id: out}}}",
		from.URL, to.URL))
	await(t, s, func() bool { return len(from.Acked()) == 1 })
	if got := fmt.Sprint(from.ClientIDs(), to.ClientIDs()); got != "[in] [out]" {
		t.Errorf("client ids %s", got)
	}
}
