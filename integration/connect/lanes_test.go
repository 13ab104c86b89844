package connect

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

// arrival is a numbered message as a target has it.
type arrival struct {
	N  int
	ID string
}

// lane is a connector with its source and its target, for the fault run and the benchmark.
type lane struct {
	name     string
	from, to string
	nodes    []string // the connector's way to the cluster
	stream   *stream
	// ways stand between the connector and whatever confirms its work.
	ways []*harness.Proxy
	// crash is nil for a target that lives in the test's memory, or that has no process of its own.
	crash func(context.Context) error
	read  func(context.Context) ([]arrival, error)
	seen  list[arrival]
	// rejecting is the key to with a rule for which poisoned numbers fail. Only killLanes have it.
	rejecting string
	// server, if set, is the target's only process.
	server *process
	// describe, if set, returns the source's view of the connector, for a failure.
	describe func(context.Context) string
}

// chosen returns those of the names that FLOTILLA_CONNECT_TARGETS asks for.
func chosen(t *testing.T, all ...string) []string {
	some := strings.Split(cmp.Or(os.Getenv("FLOTILLA_CONNECT_TARGETS"), strings.Join(all, ",")), ",")
	for _, name := range some {
		if !slices.Contains(all, name) {
			t.Fatalf("FLOTILLA_CONNECT_TARGETS: %q is none of %s", name, all)
		}
	}
	return some
}

func addrs(c *harness.Cluster) (all []string) {
	for _, n := range c.Nodes {
		all = append(all, n.MQTTAddr())
	}
	return all
}

// newLane starts the servers of a lane. A lane with another source than the cluster has its own stream.
func newLane(t *testing.T, name string, c *harness.Cluster, common *stream) *lane {
	l := &lane{name: name, from: common.topic + "/#", to: "none", nodes: addrs(c), stream: common}
	l.read = func(context.Context) ([]arrival, error) { return l.seen.all(), nil }
	switch name {
	case "postgres":
		l.toPostgres(t)
	case "mariadb":
		l.toMariaDB(t)
	case "clickhouse":
		l.toClickHouse(t)
	case "mongodb":
		l.toMongoDB(t)
	case "amqp":
		l.toAMQP(t)
	case "from-amqp":
		l.fromAMQP(t)
	case "http", "http-batched":
		l.toHTTP(t)
	case "kafka":
		l.toKafka(t)
	case "influx":
		l.toInflux(t)
	case "file":
		l.toFile(t)
	case "mqtt":
		site := l.site(t)
		l.to = fmt.Sprintf("{mqtt: {url: %q}}", l.through(t, site))
		subscribe(t, at(site), "#", l.onMessage)
	case "cluster":
		l.toCluster(t)
	case "from-mqtt":
		site := l.site(t)
		l.from, l.stream = fmt.Sprintf("{mqtt: {url: %q, topics: ['#'], share: true}}", site),
			mqttStream(t, "site", site)
		l.toCluster(t)
	case "from-events":
		l.fromEvents(t)
	case "from-kafka":
		kafka, way := startKafkaCluster(t, kfake.SeedTopics(4, "in"))
		l.from, l.stream = fmt.Sprintf("{kafka: {brokers: [%q], topics: [in]}}", way.Addr()),
			kafkaStream(t, way.Addr())
		admin := kafkaClient(t, way.Addr())
		expireSilentMembers(t, kafka, admin, "connector-from-kafka")
		l.describe = func(ctx context.Context) string { return describeGroup(ctx, admin, "connector-from-kafka") }
		l.ways = append(l.ways, way)
		l.toCluster(t)
	}
	return l
}

func (l *lane) file(sessions int) string {
	return fmt.Sprintf("from: %s\nto: %s\nsessions: %d\n", l.from, l.to, sessions)
}

func (l *lane) through(t *testing.T, addr string) string {
	l.ways = append(l.ways, proxy(t, addr))
	return l.ways[len(l.ways)-1].Addr()
}

func (l *lane) onMessage(m *message.Message) { l.seen.add(arrival{numberOf(m.Payload), m.ID}) }

// site is a Flotilla of one node. mosquitto would itself lose messages at kill -9.
func (l *lane) site(t *testing.T) string {
	node := harness.Start(t, harness.Options{}).Nodes[0]
	l.crash = func(ctx context.Context) error { return crashNode(ctx, node, time.Second) }
	return node.MQTTAddr()
}

func crashNode(ctx context.Context, n *harness.Node, away time.Duration) error {
	err := n.Kill()
	harness.Pause(ctx, away)
	return cmp.Or(err, n.Launch(), n.Ready(ctx, 3*harness.HealTimeout)) // it replays on a small share of a core
}

func (l *lane) toPostgres(t *testing.T) {
	db := startPostgres(t)
	db.sql("create table t (at timestamptz, id uuid, n int, body jsonb, primary key (at, id))")
	l.to = fmt.Sprintf("{postgres: {url: %q, table: t, row: {at: =time, id: =id, n: =payload.n, "+
		"body: =payload}}}", postgresURL(l.through(t, db.addr)))
	l.crash = db.crash
	l.read = func(ctx context.Context) ([]arrival, error) {
		return query(ctx, db.addr, "select n, id::text from t", pgx.RowToStructByPos[arrival])
	}
}

// element is a line of a file, or an element of a batched request.
type element struct {
	ID      string
	Payload struct {
		N            int
		Type, Client string // of a client event
	}
}

func (l *lane) toHTTP(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var batch []element
		if body, err := io.ReadAll(r.Body); err == nil && l.name == "http" {
			l.seen.add(arrival{numberOf(body), r.Header.Get("ce-id")})
		} else if json.Unmarshal(body, &batch) == nil {
			for _, e := range batch {
				l.seen.add(arrival{cmp.Or(e.Payload.N, eventNumber(e.Payload.Type, e.Payload.Client)), e.ID})
			}
		}
	}))
	t.Cleanup(server.Close)
	form := "batched: true"
	if l.name == "http" {
		form = "cloudevents: {type: number}"
	}
	l.to = fmt.Sprintf("{http: {url: 'http://%s', %s}}", l.through(t, server.Listener.Addr().String()), form)
}

func (l *lane) toKafka(t *testing.T) {
	way := startKafka(t, kfake.SeedTopics(4, "out"))
	l.ways, l.to = append(l.ways, way), fmt.Sprintf("{kafka: {brokers: [%q], topic: out}}", way.Addr())
	consumer := kafkaClient(t, way.Addr())
	l.read = func(ctx context.Context) ([]arrival, error) {
		consumer.AddConsumeTopics("out")
		poll(ctx, consumer, func(r *kgo.Record) {
			l.seen.add(arrival{numberOf(r.Value), string(r.Headers[0].Value)})
		})
		return l.seen.all(), nil
	}
}

func (l *lane) toInflux(t *testing.T) {
	db := startInflux(t)
	l.to = fmt.Sprintf("{influx: {url: 'http://%s', database: plant, measurement: m, tags: {t: =topic}, "+
		"fields: {n: =payload.n, id: =id}}}", l.through(t, db.addr))
	l.crash = db.crash
	l.read = func(ctx context.Context) (all []arrival, err error) {
		rows, err := db.query(ctx, "select n, id from m")
		for _, row := range rows {
			n, _ := row[1].(float64)
			id, _ := row[2].(string)
			all = append(all, arrival{int(n), id})
		}
		return all, err
	}
}

func (l *lane) proxyCluster(t *testing.T) {
	l.nodes = slices.Clone(l.nodes)
	for i, addr := range l.nodes {
		l.nodes[i] = l.through(t, addr)
	}
}

func (l *lane) toFile(t *testing.T) {
	dir := t.TempDir()
	l.to = fmt.Sprintf("{file: {dir: %q, max_bytes: 1MiB}}", dir)
	l.proxyCluster(t)
	l.read = func(context.Context) (all []arrival, err error) {
		files, _ := filepath.Glob(dir + "/*.jsonl")
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				return nil, err
			}
			for line := range bytes.Lines(text[:bytes.LastIndexByte(text, '\n')+1]) { // a kill may leave half a line
				var e element
				if err := json.Unmarshal(line, &e); err != nil {
					return nil, err
				}
				all = append(all, arrival{e.Payload.N, e.ID})
			}
		}
		return all, nil
	}
}

func (l *lane) toCluster(t *testing.T) {
	l.to = fmt.Sprintf("{cluster: {topic: out/%s}}", l.name)
	subscribe(t, at(l.nodes...), "out/"+l.name, l.onMessage)
	l.proxyCluster(t)
}

// verdict compares what the source has acknowledged with what the target has.
type verdict struct {
	acknowledged, lost, repeated int
	// badIDs counts arrivals without an id, with a second id for their number, or with that of another number.
	badIDs int
}

func judge(acknowledged []int, arrivals []arrival) verdict {
	v := verdict{acknowledged: len(acknowledged)}
	ids, taken := make(map[int]string, len(arrivals)), make(map[string]bool, len(arrivals))
	for _, a := range arrivals {
		first, again := ids[a.N]
		if again {
			v.repeated++
		}
		if a.ID == "" || again && first != a.ID || !again && taken[a.ID] {
			v.badIDs++
		}
		ids[a.N], taken[a.ID] = a.ID, true
	}
	for _, n := range acknowledged {
		if _, there := ids[n]; !there {
			v.lost++
		}
	}
	return v
}

func TestJudge(t *testing.T) {
	got := judge([]int{1, 2, 3, 4}, []arrival{{1, "a"}, {1, "a"}, {2, "b"}, {2, "c"}, {3, "a"}, {5, ""}})
	if want := (verdict{acknowledged: 4, lost: 1, repeated: 2, badIDs: 3}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// settle reads the target until nothing is lost, or until the instances have stored nothing for a long time.
func (l *lane) settle(t *testing.T, instances ...*instance) verdict {
	before, moved := int64(-1), time.Now()
	for ; ; harness.Pause(t.Context(), 300*time.Millisecond) {
		var stored int64
		for _, in := range instances {
			stored += in.row(l.name).Stored
		}
		if stored != before { // a read of the whole target would take the processor from them
			before, moved = stored, time.Now()
			continue
		}
		began := time.Now()
		arrivals, err := l.read(t.Context())
		v := judge(l.stream.acknowledged.all(), arrivals)
		if err == nil && v.lost == 0 || time.Since(moved) > harness.Patience {
			if err != nil || v.lost > 0 || v.badIDs > 0 || v.acknowledged == 0 {
				t.Errorf("%s: %+v, error %v", l.name, v, err)
				for _, in := range instances {
					t.Logf("status: %+v", in.status())
				}
				if l.describe != nil {
					t.Log(l.describe(t.Context()))
				}
			}
			return v
		}
		harness.Pause(t.Context(), time.Since(began))
	}
}
