package limit_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// smallStore is a store node with 1 MiB for stored state. The clients use a gateway without a memory limit.
type smallStore struct {
	t              *testing.T
	store, gateway *cluster.Node
	abandoned      int
}

func newSmallStore(t *testing.T) *smallStore {
	s := &smallStore{t: t}
	s.store, s.gateway = clustertest.WithGateway(t, func(c *cluster.Config) {
		c.Limits = new(gauges).config()
		c.Limits.MemoryHigh = 2 << 20
	})
	return s
}

func (s *smallStore) connect(opt mqttc.Options) (*mqttc.Client, error) {
	if opt.URL = "mqtt://" + s.gateway.Addrs().MQTT; opt.Version != mqtt.V311 {
		opt.SessionExpiry = 3600
	}
	return clustertest.Connect(s.t.Context(), s.t, opt)
}

// grow adds about 3% of the limit, and lets the nodes see it. It returns the code of the last filter.
func (s *smallStore) grow(c *mqttc.Client, prefix string) mqtt.ReasonCode {
	var filters []mqtt.SubscribeFilter
	for i := range 20 {
		filters = append(filters, mqtt.SubscribeFilter{Filter: fmt.Sprintf("%s/%0400d", prefix, i), QoS: 1})
	}
	codes, err := c.Subscribe(s.t.Context(), filters...)
	if len(codes) == 0 {
		s.t.Fatal(err)
	}
	time.Sleep(time.Second)
	return codes[len(codes)-1]
}

// abandonUntil leaves sessions behind until an alarm is raised, and returns its detail.
func (s *smallStore) abandonUntil(alarm string) string {
	for ; s.abandoned < 100; s.abandoned++ {
		for _, a := range s.store.Monitor.Alarms(s.t.Context()) {
			if a.Name == alarm {
				time.Sleep(time.Second)
				return a.Detail
			}
		}
		c, err := s.connect(mqttc.Options{ClientID: fmt.Sprint("app", s.abandoned), Username: "phone"})
		if err != nil {
			s.t.Fatal(err)
		}
		s.grow(c, c.ClientID())
		c.Abort()
	}
	s.t.Fatal("no alarm ", alarm)
	return ""
}

func sendRetained(t *testing.T, c *mqttc.Client, topic, payload string, qos byte) mqtt.ReasonCode {
	t.Helper()
	return clustertest.Send(t, c, mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: qos, Retain: true})
}

func TestFullStateRefusesNewSessionsUntilCleanup(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSmallStore(t)
		detail := s.abandonUntil("state_filling")
		for _, want := range []string{`tenant "default"`, `user "phone"`, "flotilla session rm"} {
			if !strings.Contains(detail, want) {
				t.Errorf("%q lacks %s", detail, want)
			}
		}
		if hints := fmt.Sprint(s.gateway.Monitor.Status(t.Context()).Hints); !strings.Contains(hints, "state_filling") {
			t.Errorf("the status has the hints %s, want the alarm", hints)
		}
		waitAlarm(t, s.store, "state_filling", false) // it leaves the cluster healthy
		s.abandonUntil("state_full")
		for version, want := range map[mqtt.Version]mqtt.ReasonCode{mqtt.V5: mqtt.QuotaExceeded, mqtt.V311: mqtt.ServerUnavailable} {
			var refused *mqttc.RefusedError
			if _, err := s.connect(mqttc.Options{ClientID: "new", Version: version}); !errors.As(err, &refused) || refused.Code != want {
				t.Errorf("version %v: got %v, want %s", version, err, want)
			}
		}
		if got := clustertest.Counter(t, s.gateway.Cfg.Registerer, "flotilla_connect_rejected_total", "state_full"); got != 2 {
			t.Errorf("%v refusals were counted, want 2", got)
		}
		for i := range s.abandoned {
			if found, err := s.store.Admin.EndSession(t.Context(), fmt.Sprint("app", i)); !found || err != nil {
				t.Fatal(found, err)
			}
		}
		time.Sleep(2 * time.Second)
		clustertest.Subscribe(t, clustertest.Dial(t, s.gateway, "new", false, nil), "a", 1)
		if alarms := fmt.Sprint(s.store.Monitor.Alarms(t.Context())); strings.Contains(alarms, "state_") {
			t.Error(alarms)
		}
	})
}

func TestFullStateServesExistingDevices(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSmallStore(t)
		sendRetained(t, clustertest.Dial(t, s.gateway, "pump", false, nil), "status/old", "1", 1)
		s.abandonUntil("state_full")

		pump, err := s.connect(mqttc.Options{ClientID: "pump", Clean: true})
		if err != nil || s.grow(pump, "own").Failed() {
			t.Fatal("a persistent session cannot start clean and subscribe: ", err)
		}
		for i := 0; s.grow(pump, fmt.Sprint("leak", i)) != mqtt.QuotaExceeded; i++ {
			if i == 10 {
				t.Fatal("new subscriptions are not refused")
			}
		}
		will := &mqtt.Will{Topic: "status/will", Payload: []byte("gone"), QoS: 1, Retain: true}
		if pump, err = s.connect(mqttc.Options{ClientID: "pump", Will: will}); err != nil || s.grow(pump, "own").Failed() {
			t.Fatal("a session cannot resume and repeat its SUBSCRIBE: ", err)
		}

		var live, stored clustertest.Inbox
		clustertest.Subscribe(t, clustertest.Dial(t, s.gateway, "clean", true, live.OnMessage), "status/#", 1)
		live.WaitFor(t, "status/old=1")
		for qos := byte(1); qos <= 2; qos++ {
			if code := sendRetained(t, pump, "status/new", "x", qos); code != mqtt.QuotaExceeded {
				t.Errorf("a new retained topic with QoS %d got %s", qos, code)
			}
		}
		sendRetained(t, pump, "status/old", "2", 1)
		sendRetained(t, pump, "status/old", "", 1)
		sendRetained(t, pump, "status/new", "0", 0)
		time.Sleep(time.Second)
		pump.Abort()
		live.WaitFor(t, "status/old=1", "status/old=2", "status/old=", "status/new=0", "status/will=gone")
		clustertest.Subscribe(t, clustertest.Dial(t, s.gateway, "late", true, stored.OnMessage), "status/#", 1)
		stored.WaitFor(t, "status/will=gone")
		for name, want := range map[string]float64{"flotilla_publish_refused_total": 2, "flotilla_messages_dropped_total": 1} {
			if got := clustertest.Counter(t, s.gateway.Cfg.Registerer, name, "state_full"); got != want {
				t.Errorf("%s is %v, want %v", name, got, want)
			}
		}
	})
}

func TestFullStateAdmitsReturningClients(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSmallStore(t)
		dial := func(opt mqttc.Options) *mqttc.Client {
			t.Helper()
			c, err := s.connect(opt)
			if err != nil {
				t.Fatalf("%s: %v", opt.ClientID, err)
			}
			return c
		}
		want := func(what string, refused bool, c *mqttc.Client, topic string) {
			t.Helper()
			if code := sendRetained(t, c, topic, "on", 1); (code == mqtt.QuotaExceeded) != refused {
				t.Errorf("%s: %s", what, code)
			}
		}
		withWill := mqttc.Options{ClientID: "sensor", Will: &mqtt.Will{Topic: "status/sensor", QoS: 1, Retain: true}}
		legacy := mqttc.Options{ClientID: "legacy", Version: mqtt.V311}
		startAfresh := func(opt mqttc.Options) error {
			opt.Clean = true
			_ = dial(opt).Close()
			time.Sleep(time.Second)
			opt.Clean = false
			_, err := s.connect(opt)
			return err
		}
		sensor, pump := dial(withWill), dial(mqttc.Options{ClientID: "pump"})
		dial(legacy)
		want("before the limit", false, sensor, "status/sensor")
		want("before the limit", false, pump, "status/pump")
		s.abandonUntil("state_full")

		sensor.Abort()
		time.Sleep(time.Second)
		want("the topic of another client's will", true, pump, "status/sensor")
		sensor = dial(withWill)
		want("the topic that the will has cleared", false, sensor, "status/sensor")
		want("another topic", true, sensor, "status/new")
		for topic, refused := range map[string]bool{"status/pump": false, "status/never": true} {
			sendRetained(t, pump, topic, "", 1)
			want(topic+" after its deletion", refused, pump, topic)
		}
		if err := startAfresh(legacy); err != nil {
			t.Error("an MQTT 3 client cannot start its session afresh: ", err)
		}
		if startAfresh(mqttc.Options{ClientID: "new", Version: mqtt.V311}) == nil {
			t.Error("a clean session has made way for a new persistent one")
		}

		for i := 0; s.grow(pump, fmt.Sprint("leak", i)) != mqtt.QuotaExceeded; i++ {
			if i == 10 {
				t.Fatal("the stored state does not reach 110%")
			}
		}
		sensor.Abort()
		time.Sleep(time.Second)
		want("above 110%", true, dial(withWill), "status/sensor")
		if startAfresh(legacy) == nil {
			t.Error("a session has started afresh above 110%")
		}
	})
}

func TestStateCanBeDeletedWhilePublishersArePaused(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var g gauges
		cfg := clustertest.Config(t, t.TempDir())
		cfg.Limits = g.config()
		n, _ := clustertest.StartCounted(t, cfg)
		sendRetained(t, clustertest.Dial(t, n, "old", false, nil), "a/b", "x", 1)
		g.memory.Store(2000)
		waitAlarm(t, n, "memory_high", true)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if found, err := n.Admin.EndSession(ctx, "old"); !found || err != nil {
			t.Error(found, err)
		}
		if deleted, err := n.Admin.DeleteRetained(ctx, "a/#", false, false); deleted.Count != 1 || err != nil {
			t.Error(deleted, err)
		}
	})
}

func TestExistingSessionsCannotFillTheMemoryWithWills(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSmallStore(t)
		dial := func(i, will int) error {
			_, err := s.connect(mqttc.Options{ClientID: fmt.Sprint(i), Version: mqtt.V311, Will: &mqtt.Will{Topic: "w", Payload: make([]byte, will)}})
			return err
		}
		const sessions = 40
		for i := range sessions {
			if err := dial(i, 1); err != nil {
				t.Fatal(err)
			}
		}
		for i := 0; dial(i, 60_000) == nil; i++ {
			if i == sessions-1 {
				t.Fatal("large wills are not refused")
			}
			time.Sleep(5 * time.Second)
		}
		if err := dial(sessions-1, 1000); err != nil {
			t.Error(err)
		}
	})
}

func TestCleanSessionsCountAndKeepAnAllowance(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSmallStore(t)
		dial := func(id string, will int) (*mqttc.Client, error) {
			return s.connect(mqttc.Options{ClientID: id, Version: mqtt.V311, Clean: true, Will: &mqtt.Will{Topic: "w", Payload: make([]byte, will)}})
		}
		var err error
		for i := 0; err == nil; i++ {
			if i == 40 {
				t.Fatal("large wills are not refused")
			}
			_, err = dial(fmt.Sprint(i), 60_000)
			time.Sleep(5 * time.Second)
		}
		c, err := dial("modest", 1000)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 6 {
			if code := s.grow(c, fmt.Sprint(i)); code.Failed() != (i == 5) {
				t.Errorf("subscription %d got %s", 20*(i+1), code)
			}
		}
	})
}
