package clients

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

// backWithin is how soon clients with default options are all back when they can be.
const backWithin = 30 * time.Second

// TestClientsComeBack: clients that applications leave running, with default options, survive what passes by
// itself: a drain of the node that they are on, and a cluster without a majority for longer than any of them
// is patient. They know the cluster by one name with three addresses. The full form has 200 of them.
func TestClientsComeBack(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	needMosquitto(t)
	count := 24
	if harness.FullScenario() {
		count = 200
	}
	c, port := oneNameCluster(t)
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	up := startHabits(t, port, count)
	// These know one address only, and come back to that.
	for _, v := range mosquittoVersions() {
		startForever(t, n1, v)
	}
	began := time.Now()
	all := func(within time.Duration, what string) {
		t.Helper()
		start := time.Now()
		harness.Wait(t, harness.Slack(within), what, func(ctx context.Context) error {
			if n := up.Load(); n != int64(count) {
				return fmt.Errorf("%d of %d MQTT.js clients are connected", n, count)
			}
			return nil
		})
		harness.Within(t, what, time.Since(start), within)
		t.Logf("%s: %v", what, time.Since(began).Round(100*time.Millisecond))
	}
	forever := func(want int) {
		t.Helper()
		start, what := time.Now(), fmt.Sprint(want, " mosquitto_sub on n1")
		err := testkit.Poll(t.Context(), harness.Slack(backWithin), 250*time.Millisecond, what, func(context.Context) error {
			out, _ := harness.Command(t, n2, "client", "ls", "--filter", "node=n1", "-o", "name")
			if n := strings.Count(out, "client/forever-"); n != want {
				return fmt.Errorf("%d are there", n)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		harness.Within(t, "reconnecting mosquitto_sub", time.Since(start), backWithin)
		t.Logf("mosquitto_sub is there: %v", time.Since(began).Round(100*time.Millisecond))
	}
	all(harness.Patience, "all are connected")
	forever(len(mosquittoVersions()))

	began = time.Now()
	if out, code := harness.Command(t, n2, "node", "drain", "n1", "-y"); code != 0 {
		t.Fatalf("drain: %s", out)
	}
	harness.Wait(t, harness.Patience, "n1 to be empty", func(ctx context.Context) error {
		if out, code := harness.Command(t, n2, "client", "ls", "--filter", "node=n1", "-o", "name"); code != 0 || out != "" {
			return fmt.Errorf("it has %d clients", strings.Count(out, "\n"))
		}
		return nil
	})
	all(backWithin, "all are back after the drain")
	if err := n1.Do(t.Context(), "GET", "/livez", nil, nil); err != nil {
		t.Errorf("health checks of a drained node: %v", err)
	}
	if out, code := harness.Command(t, n2, "node", "undrain", "n1"); code != 0 {
		t.Fatalf("undrain: %s", out)
	}
	forever(len(mosquittoVersions()))

	if err := harness.KillAll(n2, n3); err != nil {
		t.Fatal(err)
	}
	harness.Wait(t, harness.Patience, "the clients of n1 to be sent away", func(context.Context) error {
		if n := up.Load(); n != 0 {
			return fmt.Errorf("%d are connected", n)
		}
		return nil
	})
	<-time.After(12 * time.Second) // the clients' time: each has been held and closed more than once
	if err := n2.Launch(); err != nil {
		t.Fatal(err)
	}
	harness.Wait(t, harness.Patience, "a majority", func(ctx context.Context) error { return n1.Readyz(ctx) })
	began = time.Now()
	all(backWithin, "all are back after the majority")
	forever(len(mosquittoVersions()))
}

// oneNameCluster starts three nodes that clients reach at the same port of three addresses.
func oneNameCluster(t *testing.T) (*harness.Cluster, string) {
	t.Helper()
	port, err := harness.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	c := harness.New(t, harness.Options{Nodes: 3})
	for i, n := range c.Nodes {
		if err := n.Launch("--mqtt-addr", net.JoinHostPort(fmt.Sprint("127.0.0.", i+1), strconv.Itoa(port))); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.Nodes {
		n.WaitReady(t)
	}
	return c, strconv.Itoa(port)
}

// startHabits runs MQTT.js clients until the test ends, and returns how many are connected.
func startHabits(t *testing.T, port string, count int) *atomic.Int64 {
	t.Helper()
	dir := needMQTTJS(t)
	cmd := exec.Command("node", filepath.Join(dir, "habits.mjs"), "--port", port, "--clients", strconv.Itoa(count),
		"--addresses", "127.0.0.1,127.0.0.2,127.0.0.3")
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	up := new(atomic.Int64)
	read := make(chan struct{})
	startChild(t, cmd, read)
	go func() {
		defer close(read)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			var said struct{ Up int64 }
			if json.Unmarshal(lines.Bytes(), &said) == nil {
				up.Store(said.Up)
			}
		}
	}()
	return up
}

// startForever runs a mosquitto_sub that only a refusal would end.
func startForever(t *testing.T, n *harness.Node, v mosquittoVersion) {
	t.Helper()
	startChild(t, exec.Command("mosquitto_sub", append(harness.HostPort(t, n.MQTTAddr()), "-V", string(v), "-i", "forever-"+string(v), "-t", "x")...), nil)
}

// startChild runs a program until the test ends; read is closed when its output is read, nil if nobody does.
func startChild(t *testing.T, cmd *exec.Cmd, read <-chan struct{}) {
	t.Helper()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		if read != nil {
			<-read
		}
		_ = cmd.Wait() // killed
	})
}
