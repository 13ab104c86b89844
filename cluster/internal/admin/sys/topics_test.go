package sys_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/sys"
	"github.com/flotilla-mqtt/flotilla/internal/lib/release"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// sysValues keeps the last value of each topic.
type sysValues struct {
	clustertest.Inbox
	last    map[string]string
	retains map[string]bool
	times   map[string]int
}

func newSysValues() *sysValues {
	return &sysValues{last: map[string]string{}, retains: map[string]bool{}, times: map[string]int{}}
}

func (s *sysValues) onMessage(_ *mqttc.Client, p *mqtt.Publish) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	topic := string(p.Topic)
	if s.times[topic] == 0 {
		s.retains[topic] = p.Retain
	}
	s.times[topic]++
	s.last[topic] = string(p.Payload)
}

func (s *sysValues) get(topic string) string {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.last[topic]
}

// TestSysHoldsBridges: the state of a bridge, which a client has retained, is found below $SYS beside what
// the broker says.
func TestSysHoldsBridges(t *testing.T) { clustertest.Simulate(t, testSysHoldsBridges) }

func testSysHoldsBridges(t *testing.T) {
	n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	const state = "$SYS/broker/connection/edge/state"
	if _, err := clustertest.Dial(t, n, "edge", true, nil).Publish(t.Context(), &mqtt.Publish{Topic: []byte(state), Payload: []byte("1"), QoS: 1, Retain: true}); err != nil {
		t.Fatal(err)
	}
	for _, filter := range []string{"$SYS/#", "$SYS/broker/connection/+/state", state} {
		values := newSysValues()
		clustertest.Subscribe(t, clustertest.Dial(t, n, "watch", true, values.onMessage), filter, 1)
		clustertest.WaitFor(t, 5*time.Second, "the state by "+filter, func() string {
			if values.get(state) != "1" {
				return "it is not there"
			}
			return ""
		})
		if !values.retains[state] || filter == "$SYS/#" && values.get("$SYS/broker/version") == "" {
			t.Errorf("%s: retained %v, version %q", filter, values.retains[state], values.get("$SYS/broker/version"))
		}
	}
}

// TestSysTopics: a new subscriber gets every value at once, as retained, and no
// wildcard at the first level matches them.
func TestSysTopics(t *testing.T) { clustertest.Simulate(t, testSysTopics) }

func testSysTopics(t *testing.T) {
	n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	values, all := newSysValues(), newSysValues()
	wild := clustertest.Dial(t, n, "wild", true, all.onMessage)
	clustertest.Subscribe(t, wild, "#", 0)
	clustertest.Subscribe(t, wild, "+/broker/uptime", 0)
	c := clustertest.Dial(t, n, "sys", true, values.onMessage)
	clustertest.Subscribe(t, c, "$SYS/#", 1)
	topics := []string{
		"version", "uptime", "clients/connected", "clients/disconnected", "clients/total", "clients/maximum", "clients/expired",
		"messages/received", "messages/sent", "messages/inflight", "publish/messages/received", "publish/messages/sent", "publish/messages/dropped",
		"bytes/received", "bytes/sent", "subscriptions/count", "retained messages/count", "store/messages/count", "store/messages/bytes",
	}
	for _, what := range []string{
		"messages/received", "messages/sent", "publish/received", "publish/sent", "publish/dropped", "bytes/received", "bytes/sent", "connections", "sockets",
	} {
		for _, span := range []string{"1min", "5min", "15min"} {
			topics = append(topics, "load/"+what+"/"+span)
		}
	}
	clustertest.WaitFor(t, 5*time.Second, "all values", func() string {
		for _, topic := range topics {
			if values.get("$SYS/broker/"+topic) == "" {
				return topic + " is missing"
			}
		}
		for _, topic := range []string{"brokers", "brokers/" + n.ID() + "/state", "brokers/" + n.ID() + "/version", "cluster/health", "cluster/leader", "cluster/members"} {
			if values.get("$SYS/"+topic) == "" {
				return topic + " is missing"
			}
		}
		return ""
	})
	number := regexp.MustCompile(`^[0-9]+(\.[0-9]+)?$`)
	for _, topic := range topics {
		v := values.get("$SYS/broker/" + topic)
		switch topic {
		case "version":
			if v != "flotilla version "+release.Version {
				t.Errorf("version %q", v)
			}
		case "uptime":
			if !regexp.MustCompile(`^[0-9]+ seconds$`).MatchString(v) {
				t.Errorf("uptime %q", v)
			}
		default:
			if !number.MatchString(v) {
				t.Errorf("%s is %q, which is no plain number", topic, v)
			}
		}
		if !values.retains["$SYS/broker/"+topic] {
			t.Errorf("%s did not come as retained", topic)
		}
	}
	for topic, want := range map[string]any{
		"$SYS/brokers": []any{n.ID()}, "$SYS/brokers/" + n.ID() + "/state": "ready", "$SYS/brokers/" + n.ID() + "/version": "", "$SYS/cluster/leader": n.ID(),
		"$SYS/cluster/members": []any{n.ID()},
	} {
		var got any
		if err := json.Unmarshal([]byte(values.get(topic)), &got); err != nil || fmt.Sprint(got) != fmt.Sprint(want) && want != "" {
			t.Errorf("%s is %s (%v), want %v", topic, values.get(topic), err, want)
		}
	}
	if h := values.get("$SYS/cluster/health"); !strings.HasPrefix(h, `{"healthy":`) {
		t.Errorf("health %s", h)
	}
	clustertest.WaitFor(t, 25*time.Second, "values to be published again, with both clients", func() string {
		values.Mu.Lock()
		defer values.Mu.Unlock()
		if k := values.times["$SYS/broker/uptime"]; k < 2 {
			return fmt.Sprint("times ", k)
		}
		if got := values.last["$SYS/broker/clients/connected"]; got != "2" {
			return "connected " + got
		}
		if got := values.last["$SYS/broker/subscriptions/count"]; got != "3" {
			return "subscriptions " + got
		}
		return ""
	})
	all.Mu.Lock()
	defer all.Mu.Unlock()
	if len(all.last) > 0 {
		t.Errorf("a wildcard at the first level matched %v", all.last)
	}
}

// TestSysSumsOverTheCluster: each node tells the same figures.
func TestSysSumsOverTheCluster(t *testing.T) { clustertest.Simulate(t, testSysSumsOverTheCluster) }

func testSysSumsOverTheCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes, ten seconds")
	}
	nodes, _ := clustertest.Form(t, 3, nil)
	values := make([]*sysValues, len(nodes))
	for i, n := range nodes {
		values[i] = newSysValues()
		c := clustertest.Dial(t, n, fmt.Sprint("c", i), true, values[i].onMessage)
		clustertest.Subscribe(t, c, "$SYS/broker/#", 0)
		clustertest.Subscribe(t, c, "$SYS/brokers/#", 0)
	}
	clustertest.WaitFor(t, 30*time.Second, "sums", func() string {
		for i := range values {
			if got := values[i].get("$SYS/broker/clients/connected"); got != "3" {
				return fmt.Sprintf("node %d says connected %s", i, got)
			}
			if got := values[i].get("$SYS/broker/subscriptions/count"); got != "6" {
				return fmt.Sprintf("node %d says subscriptions %s", i, got)
			}
			for _, n := range nodes {
				if got := values[i].get("$SYS/brokers/" + n.ID() + "/uptime"); got == "" {
					return "no uptime of " + n.ID()
				}
			}
		}
		return ""
	})
	for _, n := range nodes {
		if got := n.Sys.ListCounts(); got != (sys.ListCounts{Clients: 3, Sessions: 3, Subscriptions: 6}) {
			t.Errorf("%s counts %+v", n.ID(), got)
		}
	}
}
