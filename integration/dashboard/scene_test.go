package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }

// scene is a cluster with clients. Its exported fields are what a script knows of it.
type scene struct {
	Chromium string      `json:"chromium"`
	Binary   string      `json:"binary"`
	Nodes    []sceneNode `json:"nodes"`
	Meters   int         `json:"meters"`
	Hostile  []string    `json:"hostile"`
	Key      string      `json:"key"`
	// Others are the servers besides the nodes that the browser may reach, by name.
	Others map[string]string `json:"others"`
	// Home is a directory for the files of commands that a script runs.
	Home string `json:"home"`

	cluster *harness.Cluster
}

type sceneNode struct {
	URL string `json:"url"`
	Pid int    `json:"pid"`
}

// emptyScene starts a cluster without clients.
func emptyScene(t *testing.T, o harness.Options) *scene {
	t.Helper()
	harness.Long(t)
	chromium, noChromium := exec.LookPath("chromium")
	_, noNode := exec.LookPath("node")
	_, noPlaywright := os.Stat("browser/node_modules/playwright-core")
	if err := errors.Join(noChromium, noNode, noPlaywright); err != nil {
		harness.Need(t, fmt.Errorf("this needs chromium, and npm ci in integration/dashboard/browser: %w", err))
	}
	// The heartbeat timeout must be five times the slowest fsync, and the disk is shared with other tests. A change that
	// meets an election has an unknown outcome, and the page never repeats it.
	o.Flags = append(o.Flags, "--set", "raft.heartbeat=2s", "--set", "settings.lease.lost_after=8s")
	c := harness.Start(t, o)
	s := &scene{Chromium: chromium, Binary: harness.Binary(t), cluster: c}
	for _, n := range c.Nodes {
		s.Nodes = append(s.Nodes, sceneNode{"http://" + n.AdminAddr(), n.Pid()})
	}
	return s
}

// newScene starts three nodes with idle clients meter-00000 and so on, and the clients of a plant.
func newScene(t *testing.T, meters int) *scene {
	t.Helper()
	s := emptyScene(t, harness.Options{Nodes: 3})
	s.Meters = meters
	s.plant(t)
	const diallers = 200
	harness.Together(t, diallers, func(first int) error {
		for i := first; i < meters; i += diallers {
			hello := &mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: fmt.Sprintf("meter-%05d", i)}
			r, err := device.DialRaw(t.Context(), s.cluster.Nodes[i%3].MQTTAddr(), hello, false)
			if err != nil {
				return err
			}
			t.Cleanup(func() { _ = r.Conn.Close() })
		}
		return nil
	})
	return s
}

// plant makes a client that is away, one that acknowledges nothing, a share, and retained messages.
func (s *scene) plant(t *testing.T) {
	t.Helper()
	n := s.cluster.Nodes[1]
	device.Offline(t, n, "archive", "plant/#", 1)
	device.Connect(t, n, "line-display", device.ManualAck, func(o *mqttc.Options) { o.ReceiveMaximum = 2 }).
		MustSubscribe(t, qos1("plant/+/temperature"), qos1("display/commands/#"))
	device.Connect(t, n, "billing-1").MustSubscribe(t, qos1("$share/billing/readings/#"))
	d := device.Connect(t, n, "plant-gateway")
	for i := 1; i <= 4; i++ {
		retain(t, d, fmt.Sprintf("plant/%d/temperature", i), fmt.Sprintf(`{"celsius": 2%d.5}`, i))
		retain(t, d, fmt.Sprintf("plant/%d/state", i), "running")
	}
}

func qos1(filter string) mqtt.SubscribeFilter { return mqtt.SubscribeFilter{Filter: filter, QoS: 1} }

func retain(t *testing.T, d *device.Device, topic, payload string) {
	t.Helper()
	m := &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1, Retain: true}
	if _, err := d.Publish(t.Context(), m); err != nil {
		t.Fatal(err)
	}
}

// play runs a script of the folder browser, and logs what it prints.
func (s *scene) play(t *testing.T, script string) {
	t.Helper()
	raw, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "node", "--test-reporter=spec", "browser/"+script)
	cmd.Env = append(os.Environ(), "SCENE="+string(raw))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // Chromium ends with its pipe
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s: %v", script, err)
	}
}

// keptQueue makes a share that has outlived its only member.
func (s *scene) keptQueue(t *testing.T) {
	t.Helper()
	const filter = "$share/kept/orders/#"
	d := device.Connect(t, s.cluster.Nodes[1], "order-reader", device.Transient)
	_, joined := d.SubscribePacket(t.Context(), &mqtt.Subscribe{
		Filters:   []mqtt.SubscribeFilter{qos1(filter)},
		UserProps: []mqtt.UserProperty{{Key: "flotilla-keep", Value: "3600"}},
	})
	_, left := d.Unsubscribe(t.Context(), filter)
	if err := errors.Join(joined, left, d.Disconnect(t.Context(), 0)); err != nil {
		t.Fatal(err)
	}
}
