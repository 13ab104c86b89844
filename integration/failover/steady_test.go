package failover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// steadyClients is the number of clients with wills. Their sessions are spread over all nodes and shards.
const steadyClients = 48

// TestSteady checks that a cluster with default settings does not mistake a slow node for a failed one. Each
// case has its own cluster, and the cases run in parallel.
func TestSteady(t *testing.T) {
	if !harness.FullScenario() {
		t.Skip("takes ten minutes: run make steady")
	}
	seconds := harness.EnvInt(t, "FLOTILLA_STEADY_SECONDS", 600)
	t.Run("cpu", func(t *testing.T) {
		t.Parallel()
		c := harness.Start(t, harness.Options{Nodes: 3})
		holdSteady(t, c, harness.EnvInt(t, "FLOTILLA_STEADY_CPU_SECONDS", seconds), "0", runtime.NumCPU())
	})
	t.Run("disk", func(t *testing.T) {
		t.Parallel()
		c := harness.Start(t, harness.Options{Nodes: 3, Bin: onSlowDisk(t, 10*time.Millisecond)})
		holdSteady(t, c, harness.EnvInt(t, "FLOTILLA_STEADY_DISK_SECONDS", seconds), "1000/s", 0)
	})
	t.Run("mixed", func(t *testing.T) {
		released := harness.ReleasedBinary(t, harness.LatestRelease) // built before the other cases take the CPUs
		t.Parallel()
		c := harness.Start(t, harness.Options{Nodes: 3, Bin: released})
		for _, n := range c.Nodes[1:] {
			n.Stop(t)
			n.Use(harness.Binary(t))
			n.Start(t)
			c.WaitHealthy(t, harness.Patience)
		}
		holdSteady(t, c, harness.EnvInt(t, "FLOTILLA_STEADY_MIXED_SECONDS", seconds), "1000/s", 0)
	})
}

// onSlowDisk returns a program that runs the release binary with delayed fsyncs.
func onSlowDisk(t *testing.T, delay time.Duration) string {
	dir := t.TempDir()
	slow, wrapper := filepath.Join(dir, "slow"), filepath.Join(dir, "flotilla")
	harness.GoCommand(t, "build", "-o", slow, "./integration/bench/slow")
	script := fmt.Sprintf("#!/bin/sh\nexec %q disk %v /dev/null %q \"$@\"\n", slow, delay, harness.Binary(t))
	syscall.ForkLock.RLock() // a child of the other case must not inherit the open file, or exec fails with ETXTBSY
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(wrapper, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return wrapper
}

// holdSteady runs the load generator at a rate, beside busy loops that take the CPU time that it leaves.
func holdSteady(t *testing.T, c *harness.Cluster, seconds int, rate string, busyLoops int) {
	waitEvenLeaders(t, c)
	var watchers, clients []*device.Device
	for _, n := range c.Nodes {
		w := device.Connect(t, n, "will-watcher-"+n.ID)
		w.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "will/#", QoS: 1})
		watchers = append(watchers, w)
	}
	for i := range steadyClients {
		id := fmt.Sprint("steady-", i)
		d := device.Connect(t, c.Nodes[i%len(c.Nodes)], id, func(o *mqttc.Options) {
			o.Will, o.OnMessage = &mqtt.Will{Topic: "will/" + id, Payload: []byte(id), QoS: 1}, nil
		})
		d.MustSubscribe(t, mqtt.SubscribeFilter{Filter: id, QoS: 1})
		clients = append(clients, d)
	}
	termsBefore, shares, began := sumOfTerms(t, c), harness.ProcessorShares(), time.Now()

	// The first disconnect stops the run.
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var running sync.WaitGroup
	for range busyLoops {
		running.Go(func() { _ = childOfTest(ctx, "sh", "-c", "while :; do :; done").Run() }) // ctx kills it
	}
	for _, n := range c.Nodes {
		running.Go(func() { checkStaysReady(ctx, t, n) })
	}
	gaps := make([]time.Duration, len(clients))
	for i, d := range clients {
		running.Go(func() { gaps[i] = longestAckGap(ctx, t, d); stop() })
	}
	generateLoad(ctx, t, c, seconds, rate)
	stop()
	running.Wait()

	idle, _ := shares()
	t.Logf("%v with %.0f %% idle CPU: %d elections, longest gap between acknowledgements %v",
		time.Since(began).Round(time.Second), 100*idle, sumOfTerms(t, c)-termsBefore,
		slices.Max(gaps).Round(time.Millisecond))
	for _, d := range slices.Concat(watchers, clients) {
		if err := d.Err(); err != nil {
			t.Errorf("%s was disconnected: %v", d.ClientID(), err)
		}
	}
	checkOnlyWill(t, watchers, clients[0])
	harness.Healthy(t, c)
}

// checkStaysReady polls a node's readiness until ctx is done. The events show a verdict between two polls.
func checkStaysReady(ctx context.Context, t *testing.T, n *harness.Node) {
	for ; ctx.Err() == nil; harness.Pause(ctx, 500*time.Millisecond) {
		var refused *harness.HTTPError
		if err := n.Do(ctx, http.MethodGet, "/readyz?verbose", nil, nil); errors.As(err, &refused) {
			t.Errorf("%s became unready: %v", n.ID, err)
			<-ctx.Done()
		}
	}
	for _, e := range n.Events("node.unfit") {
		t.Errorf("%s was declared unfit: %v", n.ID, e.Fields)
	}
}

// checkOnlyWill drops one connection. Its will proves that the watchers receive wills, and must be the only one.
func checkOnlyWill(t *testing.T, watchers []*device.Device, last *device.Device) {
	_ = last.Close() // it cannot fail
	for _, w := range watchers {
		if w.Err() != nil {
			continue // reported by the caller
		}
		harness.Wait(t, harness.Patience, "the will of "+last.ClientID(), func(context.Context) error {
			if got := w.Payloads(); !slices.Contains(got, last.ClientID()) {
				return fmt.Errorf("%s has received %v", w.ClientID(), got)
			}
			return nil
		})
		if got := slices.DeleteFunc(w.Payloads(), func(id string) bool { return id == last.ClientID() }); len(got) > 0 {
			t.Errorf("%s received the wills of %v", w.ClientID(), got)
		}
	}
}

// longestAckGap publishes to the client's own subscription until ctx is done or a publish fails.
func longestAckGap(ctx context.Context, t *testing.T, d *device.Device) (longest time.Duration) {
	for last := time.Now(); ctx.Err() == nil; harness.Pause(ctx, 50*time.Millisecond) {
		ack, err := d.Publish(ctx, &mqtt.Publish{Topic: []byte(d.ClientID()), QoS: 1})
		longest, last = max(longest, time.Since(last)), time.Now()
		if ctx.Err() == nil && (err != nil || ack.Code != mqtt.Success) {
			t.Errorf("%s: PUBLISH failed: code %v, error %v", d.ClientID(), ack.Code, err)
			break
		}
	}
	return longest
}

// generateLoad runs flotilla bench, whose clients must neither reconnect nor lose a message.
func generateLoad(ctx context.Context, t *testing.T, c *harness.Cluster, seconds int, rate string) {
	args := strings.Fields("bench pubsub --qos 1 --publishers 8 --subscribers 8 --topics 8 --window 64 --durable " +
		"--drain 30s --quiet -o json")
	args = append(args, "--rate", rate, "--duration", fmt.Sprint(seconds, "s"))
	for _, n := range c.Nodes {
		args = append(args, "-b", "mqtt://"+n.MQTTAddr())
	}
	var stderr harness.Output
	cmd := childOfTest(ctx, harness.Binary(t), args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if ctx.Err() != nil {
		return // a client has reported why
	}
	var report struct{ Acked, Reconnects uint64 }
	if err == nil {
		err = json.Unmarshal(out, &report)
	}
	if err != nil || report.Acked == 0 || report.Reconnects > 0 {
		t.Errorf("flotilla bench failed or had to reconnect: %v\n%s%s", err, out, stderr.String())
		return
	}
	t.Logf("flotilla bench: %d messages acknowledged per second", report.Acked/uint64(seconds))
}

// childOfTest returns a command that does not outlive ctx or the test process.
func childOfTest(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// waitEvenLeaders waits for the leadership transfers of a new cluster, which would count as elections.
func waitEvenLeaders(t *testing.T, c *harness.Cluster) {
	harness.Wait(t, 2*harness.Patience, "shard leaders to spread over the nodes", func(ctx context.Context) error {
		leaders, led := c.Leaders(ctx), make([]int, len(c.Nodes))
		for group, n := range leaders {
			if i := slices.Index(c.Nodes, n); group != 0 && i >= 0 {
				led[i]++
			}
		}
		if slices.Min(led) == 0 || slices.Max(led)-slices.Min(led) > 1 {
			return fmt.Errorf("the nodes lead %v shards", led)
		}
		return nil
	})
}

// sumOfTerms adds up the Raft terms of all groups. Each election raises it by one, also a leadership transfer.
func sumOfTerms(t *testing.T, c *harness.Cluster) (sum uint64) {
	terms := map[uint32]uint64{}
	for _, n := range c.Nodes {
		harness.Wait(t, harness.Patience, "the groups of "+n.ID, func(ctx context.Context) error {
			groups, err := n.Groups(ctx)
			for _, g := range groups {
				terms[g.ID] = max(terms[g.ID], g.Term)
			}
			return err
		})
	}
	for _, term := range terms {
		sum += term
	}
	return sum
}
