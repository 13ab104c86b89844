package connect

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func retained(topic, payload string) *mqtt.Publish {
	return &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1, Retain: true}
}

// TestBridgeOfAllTopics: both directions carry #, and each message reaches each side once.
func TestBridgeOfAllTopics(t *testing.T) {
	node, s := oneNode(t)
	here, there := node.MQTTAddr(), startMosquitto(t, "")
	send(t, mqttc.Options{URL: here}, retained("old/here", "1"))
	send(t, mqttc.Options{URL: there}, retained("old/there", "2"))
	cluster, site := watch(t, at(here), "#"), watch(t, at(there), "#")
	s.connector("up", "{from: {mqtt: {url: %q, topics: ['#']}}, to: cluster, retained: true}", there)
	s.connector("down", "{from: '#', to: {mqtt: {url: %q}}, retained: true}", there)
	in := s.start("a")
	eventually(t, "[old/here=1 old/there=2]", site)
	send(t, mqttc.Options{URL: here}, retained("new/here", "3"))
	publish(t, there, "new/there", "4")
	eventually(t, "true", func() any { return in.row("up").Looped >= 2 && in.row("down").Looped >= 2 })
	const once = "[new/here=3 new/there=4 old/here=1 old/there=2]"
	eventually(t, once, cluster)
	eventually(t, once, site)
	for _, addr := range []string{here, there} {
		eventually(t, "[new/here=3 old/here=1 old/there=2]", watch(t, at(addr), "#"))
	}
}

// TestBridgeByOldMQTT also cuts the connection and reloads while a message is in hand: it keeps its id.
func TestBridgeByOldMQTT(t *testing.T) {
	node, s := oneNode(t)
	there := startMosquitto(t, "")
	way := proxy(t, there)
	send(t, mqttc.Options{URL: there}, retained("up/old", "0"))
	var ids list[string]
	var open atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if ids.add(r.Header.Get("flotilla-id")); !open.Load() {
			w.WriteHeader(503)
		}
	}))
	t.Cleanup(server.Close)
	s.connector("up", "from: {mqtt: {url: %q, version: 3.1.1, topics: [up/#]}}\nto: {http: {url: %q}}",
		way.Addr(), server.URL)
	s.connector("down", "{from: down/#, to: {mqtt: {url: %q, version: 3.1.1}}}", there)
	in, site := s.start("a"), watch(t, at(there), "down/#")
	publish(t, node.MQTTAddr(), "down/a", "\xff\x00")
	eventually(t, "[down/a=\xff\x00]", site)

	publish(t, there, "up/a", "1")
	in.expect("up", "waiting", 0, 0)
	way.Set(harness.Everybody, harness.Rule{Cut: true})
	eventually(t, "true", func() any { return strings.HasPrefix(in.row("up").Error, "source") })
	s.connector("up", "from: {mqtt: {url: %q, version: 3.1.1, topics: [up/#]}}\nto: {http: {url: %q}}",
		way.Addr(), server.URL+"/reloaded")
	eventually(t, "true", func() any { return strings.Contains(in.log.String(), "reload.done") })
	open.Store(true)
	way.Heal()
	in.expect("up", "running", 1, 0)
	if all := ids.all(); len(slices.Compact(slices.Clone(all))) != 1 {
		t.Errorf("one message has the ids %s", all)
	}
}

func TestRepublishAndDelay(t *testing.T) {
	node, s := oneNode(t)
	const delay = 3 * time.Second
	s.connector("copy", `{from: a/#, to: {cluster: {topic: =topic + "/copy", body: {twice: =payload * 2}}}}`)
	s.connector("late", "{from: b, to: {cluster: {topic: later, delay: %s}}}", delay)
	in, copies := s.start("a"), watch(t, at(node.MQTTAddr()), "a/#")
	publish(t, node.MQTTAddr(), "a", "21")
	eventually(t, "1", func() any { return in.row("copy").Looped })
	eventually(t, `[a/copy={"twice":42} a=21]`, copies)

	var came list[string]
	began := time.Now()
	subscribe(t, at(node.MQTTAddr()), "later", func(m *message.Message) {
		came.add(fmt.Sprintf("%s %t", m.Payload, time.Since(began) >= delay))
	})
	publish(t, node.MQTTAddr(), "b", "same", "same", strings.Repeat("x", 64<<10))
	in.expect("late", "running", 2, 1)
	in.end(os.Kill) // the cluster alone has the messages now
	eventually(t, "[same true same true]", func() any { return came.all() })
}

// TestKafkaOffsets: a record that is not stored comes again, and one that is stored does not.
func TestKafkaOffsets(t *testing.T) {
	_, s := oneNode(t)
	addr, h := startKafka(t, kfake.SeedTopics(1, "orders")).Addr(), startHook(t)
	producer := kafkaClient(t, addr, kgo.DefaultProduceTopic("orders"))
	s.connector("in", "from: {kafka: {brokers: [%q], topics: [orders]}}\n"+
		"to: {http: {url: %q, body: =user.key}}", addr, h.url)
	for _, key := range []string{"a", "b"} {
		must(t, producer.ProduceSync(t.Context(), kgo.KeyStringRecord(key, "")).FirstErr())
		h.status.Store(503)
		in := s.launch("a")
		in.expect("in", "waiting", 0, 0)
		in.end(syscall.SIGTERM)
		h.status.Store(204)
		in = s.launch("a")
		in.expect("in", "running", 1, 0)
		in.end(syscall.SIGTERM)
	}
	eventually(t, "[a b]", func() any { return h.bodies.all() })

	s.connector("in", "{from: {kafka: {brokers: [%q], topics: [odrers]}}, to: none}", addr)
	contains(t, s.launch("a").expect("in", "refused", 0, 0).Error, "odrers is missing")
}

// TestBridgeCopiesRetainedMessagesOnce: a restart copies only the messages of a new filter.
func TestBridgeCopiesRetainedMessagesOnce(t *testing.T) {
	node, s := oneNode(t)
	here, there := node.MQTTAddr(), startMosquitto(t, "")
	send(t, mqttc.Options{URL: here}, retained("a/valve", "open"), retained("a/alarm", "on"), retained("b/fan", "on"))
	run := func(filters string, copies int) {
		s.connector("down", "{from: [%s], to: {mqtt: {url: %q}}, retained: true}", filters, there)
		in, live := s.start("a"), watch(t, at(there), "a/live")
		publish(t, here, "a/live", "1") // it follows the copy
		eventually(t, "[a/live=1]", live)
		in.expect("down", "running", copies+1, 0)
		in.end(syscall.SIGTERM)
	}
	run("a/#", 2)
	send(t, mqttc.Options{URL: there}, retained("a/valve", "closed"), retained("a/alarm", ""))
	run("a/#, b/#", 1)
	eventually(t, "[a/valve=closed b/fan=on]", watch(t, at(there), "#"))
}

func TestBridgeToABrokerWithASizeLimit(t *testing.T) {
	node, s := oneNode(t)
	s.connector("down", "{from: a, to: {mqtt: {url: %q}}}", startMosquitto(t, "message_size_limit 100\n"))
	in := s.start("a")
	publish(t, node.MQTTAddr(), "a", strings.Repeat("x", 200), "small")
	in.expect("down", "running", 1, 1)
	contains(t, s.command(0, "dead", "ls", "down"), "too large", "200 bytes")
}

func TestKafkaReportsDeletedRecords(t *testing.T) {
	_, s := oneNode(t)
	brokers, way := startKafkaCluster(t, kfake.SeedTopics(1, "orders"))
	produce := func(client *kgo.Client) {
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	}
	plain, transactional := kafkaClient(t, way.Addr()), kafkaClient(t, way.Addr(), kgo.TransactionalID("t"))
	must(t, transactional.BeginTransaction())
	produce(transactional)
	must(t, transactional.EndTransaction(t.Context(), kgo.TryCommit)) // its marker is no message
	produce(plain)
	s.connector("in", "{from: {kafka: {brokers: [%q], topics: [orders]}}, to: none}", way.Addr())
	in := s.start("a")
	in.expect("in", "running", 2, 0)
	in.end(syscall.SIGTERM)
	for range 5 {
		produce(plain)
	}
	must(t, brokers.DeleteRecords("orders", 0, 8))
	in = s.start("a")
	eventually(t, "true", func() any { return strings.Contains(in.log.String(), "connector.missed") })
	produce(plain)
	if r := in.expect("in", "running", 1, 0); r.Missed != 5 {
		t.Errorf("%d missed, want 5", r.Missed)
	}
}
