package limit_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// gauges are the memory and the disk of a node, as a test has them.
type gauges struct{ memory, disk, memoryLooks, diskLooks atomic.Int64 }

// seen waits until the node has looked twice more.
func (g *gauges) seen(t testing.TB, looks *atomic.Int64) {
	t.Helper()
	before := looks.Load()
	clustertest.WaitFor(t, 10*time.Second, "the node to look", func() string {
		if looks.Load() >= before+2 {
			return ""
		}
		return "not yet"
	})
}

func (g *gauges) config() cluster.LimitsConfig {
	g.disk.Store(1 << 40)
	return cluster.LimitsConfig{
		MemoryHigh: 1000, DiskFreeMin: 1000,
		MemoryUsed: func(int64) int64 { g.memoryLooks.Add(1); return g.memory.Load() },
		DiskFree:   func() (int64, error) { g.diskLooks.Add(1); return g.disk.Load(), nil },
	}
}

// waitAlarm waits until an alarm stands in the status of a node, or not.
func waitAlarm(t testing.TB, n *cluster.Node, name string, want bool) {
	t.Helper()
	clustertest.WaitFor(t, 10*time.Second, fmt.Sprintf("alarm %s: %v", name, want), func() string {
		st := n.Status(t.Context())
		if got := strings.Contains(strings.Join(st.Reasons, "\n"), "alarm "+name); got != want || want && st.Healthy {
			return fmt.Sprint(st.Reasons)
		}
		return ""
	})
}

// TestMemoryHighStopsPublishersAndNewClients: what waits goes on when the
// memory is back, and subscribers are served all the time.
func TestMemoryHighStopsPublishersAndNewClients(t *testing.T) {
	clustertest.Simulate(t, testMemoryHighStopsPublishersAndNewClients)
}

func testMemoryHighStopsPublishersAndNewClients(t *testing.T) {
	var g gauges
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Limits = g.config()
	n, reg := clustertest.StartCounted(t, cfg)
	pub, sub := clustertest.Dial(t, n, "pub", true, nil), clustertest.Dial(t, n, "sub", true, nil)
	g.memory.Store(1063) // more than a sixteenth above the mark
	waitAlarm(t, n, "memory_high", true)

	_, err := clustertest.Connect(t.Context(), t, mqttc.Options{URL: "mqtt://" + n.Addrs().MQTT, ClientID: "new", Clean: true})
	var refused *mqttc.RefusedError
	if err == nil || errors.As(err, &refused) {
		t.Errorf("a new client got %v, want the end without CONNACK", err)
	}
	if got := clustertest.Counter(t, reg, "flotilla_connect_rejected_total", "limit"); got != 1 {
		t.Errorf("connect_rejected_total is %v, want 1", got)
	}
	answer := make(chan mqttc.Ack, 1)
	go func() {
		ack, err := pub.Publish(t.Context(), &mqtt.Publish{Topic: []byte("a"), QoS: 1})
		if err == nil {
			answer <- ack
		}
	}()
	clustertest.WaitFor(t, 5*time.Second, "the publisher to wait", func() string {
		families, err := reg.Gather()
		for _, f := range families {
			if f.GetName() == "flotilla_publishers_paused" && f.GetMetric()[0].GetGauge().GetValue() == 1 {
				return ""
			}
		}
		return fmt.Sprint("not paused ", err)
	})
	clustertest.Subscribe(t, sub, "a", 1) // others are served
	if len(answer) != 0 {
		t.Fatal("a publish was acknowledged while the memory was short")
	}
	g.memory.Store(950) // a tenth below the mark, not above it
	g.seen(t, &g.memoryLooks)
	waitAlarm(t, n, "memory_high", true)
	g.memory.Store(899)
	waitAlarm(t, n, "memory_high", false)
	select {
	case <-answer:
	case <-time.After(5 * time.Second):
		t.Fatal("the publisher waits for ever")
	}
	clustertest.Dial(t, n, "new", true, nil).Abort()
}

// On a full disk QoS 1 and 2 publishes wait. QoS 0 and queued messages are delivered, and the alarm does not flap.
func TestDiskLowHoldsWhatWouldBeStored(t *testing.T) {
	clustertest.Simulate(t, testDiskLowHoldsWhatWouldBeStored)
}

func testDiskLowHoldsWhatWouldBeStored(t *testing.T) {
	var g gauges
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Limits = g.config()
	n, reg := clustertest.StartCounted(t, cfg)
	var in, later clustertest.Inbox
	pub, sub := clustertest.Dial(t, n, "pub", true, nil), clustertest.Dial(t, n, "sub", false, in.OnMessage)
	clustertest.Subscribe(t, sub, "a/#", 2)
	sub.Abort()
	if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a/waits"), Payload: []byte("x"), QoS: 1}); code != mqtt.Success {
		t.Fatalf("code %s", code)
	}
	g.disk.Store(999)
	waitAlarm(t, n, "disk_low", true)
	var held []<-chan mqtt.ReasonCode
	for qos := byte(1); qos <= 2; qos++ {
		answer := begin(t, clustertest.Dial(t, n, fmt.Sprint("held", qos), false, nil), mqtt.Publish{Topic: []byte("b"), QoS: qos})
		if held = append(held, answer); !waits(answer) {
			t.Errorf("QoS %d: answered with %s", qos, <-answer)
		}
	}
	if _, err := n.BeginPublish(t.Context(), &view.Message{Topic: "b", QoS: 1})(); !errors.Is(err, view.ErrStorageFull) {
		t.Errorf("a publish of the admin API: %v", err)
	}
	if got := clustertest.Counter(t, reg, "flotilla_publish_refused_total", "disk_low"); got != 0 {
		t.Errorf("publish_refused_total{disk_low} is %v, want 0", got)
	}
	sub = clustertest.Dial(t, n, "sub", false, in.OnMessage)
	in.WaitFor(t, "a/waits=x")
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a/zero"), Payload: []byte("y"), Retain: true})
	in.WaitFor(t, "a/waits=x", "a/zero=y")
	if got := clustertest.Counter(t, reg, "flotilla_messages_dropped_total", "disk_low"); got != 1 {
		t.Errorf("messages_dropped_total{disk_low} is %v, want 1: the retained copy", got)
	}
	g.disk.Store(1050) // above the least, not yet a tenth above it
	g.seen(t, &g.diskLooks)
	second := clustertest.Dial(t, n, "second", true, later.OnMessage)
	clustertest.Subscribe(t, second, "a/#", 0)
	waitAlarm(t, n, "disk_low", true)
	g.disk.Store(1100)
	waitAlarm(t, n, "disk_low", false)
	for _, answer := range held {
		wantAccepted(t, answer)
	}
	if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a/again"), Payload: []byte("z"), QoS: 1}); code != mqtt.Success {
		t.Errorf("code %s after the alarm", code)
	}
	later.WaitFor(t, "a/again=z") // nothing retained came before it
	sub.Abort()
}

// TestDiskLowQueuesNoQoS0: with qos0_offline what would wait for who is offline is dropped and counted, and
// who is connected gets it.
func TestDiskLowQueuesNoQoS0(t *testing.T) { clustertest.Simulate(t, testDiskLowQueuesNoQoS0) }

func testDiskLowQueuesNoQoS0(t *testing.T) {
	var g gauges
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Limits, cfg.Settings.InboxQoS0Offline = g.config(), true
	n, reg := clustertest.StartCounted(t, cfg)
	var here, away clustertest.Inbox
	pub, sub := clustertest.Dial(t, n, "pub", true, nil), clustertest.Dial(t, n, "here", false, here.OnMessage)
	clustertest.Subscribe(t, sub, "a/#", 1)
	other := clustertest.Dial(t, n, "away", false, nil)
	clustertest.Subscribe(t, other, "a/#", 1)
	clustertest.Subscribe(t, other, "a/+", 1)
	other.Abort()
	clustertest.WaitFor(t, 5*time.Second, "the session to be away", func() string {
		if c := n.Status(t.Context()).Nodes[0].Clients; c != 2 {
			return fmt.Sprint(c, " clients")
		}
		return ""
	})
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a/1")})
	here.WaitFor(t, "a/1=")
	g.disk.Store(999)
	waitAlarm(t, n, "disk_low", true)
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a/2")})
	here.WaitFor(t, "a/1=", "a/2=")
	if got := clustertest.Counter(t, reg, "flotilla_messages_dropped_total", "disk_low"); got != 1 {
		t.Errorf("messages_dropped_total{disk_low} is %v, want 1", got)
	}
	g.disk.Store(1100)
	waitAlarm(t, n, "disk_low", false)
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a/3")})
	here.WaitFor(t, "a/1=", "a/2=", "a/3=")
	clustertest.Dial(t, n, "away", false, away.OnMessage)
	away.WaitFor(t, "a/1=", "a/3=")
	sub.Abort()
}

// TestSettingOfTheMomentOfAStart: a setting that changes while a node begins to serve holds there, too.
func TestSettingOfTheMomentOfAStart(t *testing.T) {
	clustertest.Simulate(t, testSettingOfTheMomentOfAStart)
}

func testSettingOfTheMomentOfAStart(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	started, first := make(chan *cluster.Node, 1), sync.Once{}
	cfg.Limits.MemoryHigh = 1000
	cfg.Limits.MemoryUsed = func(int64) int64 { // asked between the first look at the settings and the next
		first.Do(func() {
			n := <-started
			if _, err := n.ChangeSettings(t.Context(), map[string]string{"inbox.qos0_offline": "true"}, false); err != nil {
				t.Error(err)
			}
		})
		return 0
	}
	n := clustertest.Start(t, cfg)
	defer clustertest.Stop(t, n)
	started <- n
	clustertest.WaitReady(t, n)
	sub := clustertest.Dial(t, n, "sub", false, nil)
	clustertest.Subscribe(t, sub, "x", 1)
	if err := sub.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
	pub := clustertest.Dial(t, n, "pub", true, nil)
	clustertest.WaitFor(t, 5*time.Second, "a message of QoS 0 for who is offline", func() string {
		clustertest.Publish(t, pub, "x", "zero", 0)
		list, _, err := n.SessionInbox(t.Context(), "sub", 10, false)
		if len(list) == 0 {
			return fmt.Sprint("nothing waits: ", err)
		}
		return ""
	})
}

func TestPausedQoS0MessagesAreCountedWhenTheirConnectionEnds_E2(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var g gauges
		cfg := clustertest.Config(t, t.TempDir())
		cfg.Limits = g.config()
		n, reg := clustertest.StartCounted(t, cfg)
		pub := clustertest.Dial(t, n, "pub", true, nil)
		g.memory.Store(1063)
		waitAlarm(t, n, "memory_high", true)
		for range 10 {
			clustertest.Publish(t, pub, "a", "x", 0)
			time.Sleep(100 * time.Millisecond)
		}
		if _, ok, err := n.KickClient(t.Context(), "pub", byte(mqtt.AdministrativeAction)); !ok || err != nil {
			t.Fatal(ok, err)
		}
		time.Sleep(10 * time.Second)
		for reason, want := range map[string]float64{"memory_high": 1, "disconnected": 9} {
			if got := clustertest.Counter(t, reg, "flotilla_messages_dropped_total", reason); got != want {
				t.Errorf("%v messages are counted as %s, want %v", got, reason, want)
			}
		}
	})
}

func TestMemoryHighLetsReservedInputFinish(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var g gauges
		cfg := clustertest.Config(t, t.TempDir())
		cfg.Limits = g.config()
		n, _ := clustertest.StartCounted(t, cfg)
		pub := clustertest.Dial(t, n, "pub", true, nil)
		answers := make(chan error, 2)
		publish := func() {
			_, err := pub.Publish(t.Context(), &mqtt.Publish{Topic: []byte("a"), QoS: 1, Payload: make([]byte, 100_000)})
			answers <- err
		}
		input := n.Ledger.Input.For(100_000)
		input.Add(int(input.Limit))
		go publish()
		clustertest.WaitFor(t, 5*time.Second, "the packet to wait for its reservation", func() string {
			if input.Waiting() == 0 {
				return "not yet"
			}
			return ""
		})
		g.memory.Store(1001)
		waitAlarm(t, n, "memory_high", true)
		input.Release(int(input.Limit))
		if err := <-answers; err != nil {
			t.Fatal(err)
		}
		go publish()
		if time.Sleep(5 * time.Second); len(answers) != 0 || input.Used() != 0 {
			t.Fatalf("during the pause, a new publish got %d answers and %d bytes", len(answers), input.Used())
		}
		g.memory.Store(0)
		if err := <-answers; err != nil {
			t.Fatal(err)
		}
	})
}
