package connect

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func TestPostgresBadInput(t *testing.T) {
	node, s := oneNode(t)
	db := startPostgres(t)
	db.sql("create table t (id uuid primary key, n int not null, s varchar(5))")
	s.file("pg", strings.Replace(postgresURL(db.addr), "secret", "mistaken", 1))
	s.connector("db", "from: a\nto: {postgres: {url_file: ../pg, table: t, row: {id: =id, n: =payload.n, "+
		"s: =payload.s}}}")
	in := s.start("a")
	stored := func() any { return db.sql("select n::text from t order by t.n") }

	publish(t, node.MQTTAddr(), "a", `{"n":1}`, `no json`, `{"n":2}`, `{}`, `{"n":2.5}`, `{"n":3,"s":"'); -"}`,
		`{"n":4,"s":"too long"}`, `{"n":9,"s":"\u0000"}`, "\xff")
	contains(t, in.expect("db", "refused", 0, 0).Error, "password authentication failed")
	if strings.Contains(in.log.String(), "mistaken") {
		t.Error("the log has the password")
	}
	s.file("pg", postgresURL(db.addr))
	in.expect("db", "running", 3, 6)
	eventually(t, "[1 2 3]", stored)
	for range 2 { // a look removes nothing
		contains(t, s.command(0, "dead", "ls", "db"), "is not JSON", "not-null", "type integer", "too long", "0x00")
	}

	db.sql("alter table t rename to gone")
	publish(t, node.MQTTAddr(), "a", `{"n":5}`)
	in.expect("db", "refused", 3, 6)
	contains(t, s.command(1, "status", "--admin-addr", in.addr), "refused", "does not exist")
	db.sql("alter table gone rename to t")
	in.expect("db", "running", 4, 6)

	db.sql("alter table t alter n type float8, alter s type text")
	publish(t, node.MQTTAddr(), "a", `{"n":5.5}`)
	in.expect("db", "running", 5, 6)
	letters := s.command(0, "dead", "ls", "db", "-o", "json")
	contains(t, s.command(1, "dead", "replay", "db"), "2 stored, 0 skipped, 4 dead again")
	eventually(t, "[1 2 2.5 3 4 5 5.5]", stored)
	contains(t, letters, db.sql("select id::text from t where n = 4")[0], `"client":"sensor"`)
	s.command(8, "dead", "rm", "db")
	contains(t, s.command(0, "dead", "rm", "db", "--yes"), "4 removed")
	eventually(t, "", func() any { return s.command(0, "dead", "ls", "db", "-o", "json") })

	// Bad text for this type has the code of a syntax error.
	db.sql("create table words (w tsvector)")
	s.connector("words", "from: w\nto: {postgres: {url_file: ../pg, table: words, row: {w: =payload.w}}}")
	in.expect("words", "running", 0, 0)
	publish(t, node.MQTTAddr(), "w", `{"w":"'open"}`, `{"w":"fine"}`)
	in.expect("words", "running", 1, 1)

	// The message chooses the table, and the columns have many types.
	db.sql(`create table "Many" (b bytea, j jsonb, l text[], big int8, ok bool, c char(3), at timestamptz)`)
	s.connector("many", `from: t/+
to: {postgres: {url_file: ../pg, table: "=levels[1]", row: {b: =payload.s, j: =payload.s, l: =payload.l,
  big: =payload.big, ok: true, c: abc, at: =fromUnix(1.5)}}}`)
	in.expect("many", "running", 0, 0)
	publish(t, node.MQTTAddr(), `t/t"; drop table t; --`, `{}`)
	publish(t, node.MQTTAddr(), "t/Many", `{"s":"x","l":["a\"b",null,1],"big":9007199254740993}`)
	in.expect("many", "running", 1, 1)
	eventually(t, `[\x78 "x" {"a\"b",NULL,1} 9007199254740993 t abc 1970-01-01 00:00:01.5+00]`, func() any {
		return db.sql(`select concat_ws(' ', b, j, l, big, ok, c, at) from "Many"`)
	})
}

func TestErrorPages(t *testing.T) {
	node, s := oneNode(t)
	h := startHook(t)
	s.connector("web", "from: a/#\nto: {http: {url: %q}}", h.url)
	in := s.start("a")
	for n, c := range []struct {
		status int32
		state  string
	}{{503, "waiting"}, {200, "refused"}, {401, "refused"}} {
		h.status.Store(c.status)
		publish(t, node.MQTTAddr(), "a", strconv.Itoa(n))
		contains(t, in.expect("web", c.state, n, 0).Error, fmt.Sprint(": ", c.status))
		h.status.Store(204)
		in.expect("web", "running", n+1, 0)
	}
	eventually(t, "[0 1 2]", h.distinct)

	// A letter is kept although its session was removed, and although $dead/ makes its topic too long.
	h.status.Store(413)
	publish(t, node.MQTTAddr(), "a", "removed")
	in.expect("web", "running", 3, 1)
	harness.MustCommand(t, node, "session", "rm", "connector-web.dead", "--yes")
	long := "a/" + strings.Repeat("x", 1020)
	publish(t, node.MQTTAddr(), long, "large")
	in.expect("web", "running", 3, 2)
	contains(t, s.command(0, "dead", "ls", "web", "-o", "json"), long, ": 413")
}

// TestChangedFormatStops: the queue waits for a repaired rule, and all of it arrives then.
func TestChangedFormatStops(t *testing.T) {
	node, s := oneNode(t)
	h := startHook(t)
	const file = "from: a\nwhere: %s\nto: {http: {url: %q}}"
	s.connector("web", file, "payload.temp >= 0", h.url)
	s.connector("endless", "from: b\nto: none\nwhere: let l = 1..9999; all(l, all(l, all(l, payload > 0)))")
	s.connector("bulk", "{from: a, to: none, where: payload.temp > 0, max_dead_per_minute: 0}")
	in := s.start("a")
	publish(t, node.MQTTAddr(), "a", numbers(0, 700)...)
	publish(t, node.MQTTAddr(), "b", "1")
	contains(t, in.expect("web", "stopped", 0, 100).Error, "100 dead letters in a minute")
	in.expect("endless", "running", 0, 1)
	must(t, in.signal(syscall.SIGHUP))
	in.expect("web", "stopped", 0, 200)

	s.connector("web", file, "payload >= 0", h.url)
	in.expect("web", "running", 500, 200)
	contains(t, s.command(0, "dead", "replay", "web"), "200 stored")
	eventually(t, fmt.Sprint(append(numbers(200, 700), numbers(0, 200)...)), h.distinct)

	in.expect("bulk", "running", 0, 700)
	contains(t, s.command(0, "dead", "ls", "bulk"), "there may be more dead letters")
	contains(t, s.command(0, "dead", "rm", "bulk", "--yes"), "700 removed")
}

func TestOtherTargetsReject(t *testing.T) {
	node, s := oneNode(t)
	points, site := startInflux(t), startMosquitto(t, "max_packet_size 2000\n")
	lake := startKafka(t, kfake.SeedTopics(1, "known"),
		kfake.BrokerConfigs(map[string]string{"message.max.bytes": "2000"}),
		kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-256", "connect", "secret")).Addr()
	s.file("password", "secret\n")
	const toKafka = "from: a/+\nto: {kafka: {brokers: [%q], topic: %q, sasl: scram-sha-256, " +
		"username: connect, password_file: ../password}}\ntimeout: 8s" // half of it is the wait for a new topic
	const toInflux = "from: a/+\nto: {influx: {url: 'http://%s', database: %s, measurement: m, " +
		"tags: {t: =topic}, fields: {v: =payload}}}"
	s.connector("kafka", toKafka, lake, "=levels[1]")
	s.connector("no-topic", toKafka, lake, "absent")
	s.connector("influx", toInflux, points.addr, "plant")
	s.connector("no-database", toInflux, points.addr, "absent")
	s.connector("old", "from: a/+\nto: {mqtt: {url: %q, version: 3.1.1, max_bytes: 1KiB}}", site)
	s.connector("mqtt", "from: a/+\nto: {mqtt: {url: %q}}", site)
	in := s.start("a")
	var large strings.Builder
	for large.Len() < 8000 {
		large.WriteString(rand.Text())
	}
	publish(t, node.MQTTAddr(), "a/known", "1")
	in.expect("influx", "running", 1, 0) // the field is a number from now on
	publish(t, node.MQTTAddr(), "a/known", "2.5", strconv.Quote(large.String()), "3")
	publish(t, node.MQTTAddr(), "a/unknown", "4")
	publish(t, node.MQTTAddr(), `a/x=1, "y`, "5")

	in.expect("kafka", "running", 3, 3)
	contains(t, s.command(0, "dead", "ls", "kafka"), "MESSAGE_TOO_LARGE", "UNKNOWN_TOPIC", "a Kafka topic has")
	in.expect("old", "running", 5, 1)
	in.expect("mqtt", "running", 5, 1)
	in.expect("influx", "running", 5, 1)
	rows, err := points.query(t.Context(), "select t, v from m")
	must(t, err)
	contains(t, fmt.Sprint(rows), "a/known 2.5]", "a/known 3]", `a/x=1, "y 5]`)
	in.expect("no-topic", "refused", 0, 0)
	in.expect("no-database", "refused", 0, 0)
}

// TestBrokerWithoutTerms has mosquitto in the place of a cluster that gives no ids.
func TestBrokerWithoutTerms(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	addr := startMosquitto(t, "")
	s := newSetup(t, addr)
	s.connector("ids", `{from: a, to: none, where: id != ""}`)
	s.connector("order", "{from: a, to: none, sessions: 2}")
	s.connector("plain", "{from: a, to: none}")
	in := s.launch("a")
	contains(t, in.expect("ids", "refused", 0, 0).Error, "it must be Flotilla")
	contains(t, in.expect("order", "refused", 0, 0).Error, "round_robin")
	in.expect("plain", "running", 0, 0)
	in.end(os.Kill)
	harness.Pause(t.Context(), 2*sessionExpiry) // the session must be the long one
	publish(t, addr, "a", "1")
	s.launch("a").expect("plain", "running", 1, 0)
}

// TestLetterAboveTheLimit: a bad message of the largest size has no room for its reason. It waits for a
// higher limit, or goes to a file.
func TestLetterAboveTheLimit(t *testing.T) {
	node, s := oneNode(t, "--set", "settings.mqtt.max_packet_size=1MiB")
	s.connector("big", "{from: a, to: none, where: payload > 0}")
	s.connector("saved", "{from: a, to: none, where: payload > 0, dead_dir: ../large}")
	in := s.start("a")
	publish(t, node.MQTTAddr(), "a", strings.Repeat("x", 1<<20-20))
	contains(t, in.expect("big", "refused", 0, 0).Error, "store a dead letter", "dead_dir")
	in.expect("saved", "running", 0, 1)
	files, _ := filepath.Glob(s.dir + "/large/*.jsonl")
	if len(files) != 1 {
		t.Fatalf("dead_dir has %s", files)
	}
	if line, err := os.ReadFile(files[0]); !strings.Contains(string(line), strings.Repeat("x", 1<<20-20)) {
		t.Errorf("the file lacks the payload: %.200s, %v", line, err)
	}
	harness.MustCommand(t, node, "settings", "set", "mqtt.max_packet_size", "2MiB")
	in.expect("big", "running", 0, 1)
}

func TestFullInboxOfLettersIsRead(t *testing.T) {
	t.Parallel()
	for _, overflow := range []string{"refuse", "drop_oldest"} {
		t.Run(overflow, func(t *testing.T) {
			const letters = 600 // more than a reader has in hand
			node, s := oneNode(t, "--set", fmt.Sprint("settings.inbox.max_messages=", letters),
				"--set", "settings.inbox.overflow="+overflow)
			s.connector("full", "{from: a, to: none, where: payload.temp > 0, max_dead_per_minute: 0}")
			in := s.start("a")
			publish(t, node.MQTTAddr(), "a", numbers(0, letters)...)
			in.expect("full", "running", 0, letters)
			contains(t, s.command(0, "dead", "ls", "full", "-o", "json"), `"payload":"0"`)
			contains(t, s.command(0, "dead", "rm", "full", "--yes"), fmt.Sprint(letters, " removed"))
		})
	}
}
