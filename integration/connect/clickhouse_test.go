package connect

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// clickHouse is a server whose default profile skips bad rows. The only shard of its cluster "down" is absent.
type clickHouse struct {
	*process
	addr, dir string
}

const clickHouseConfig = `<yandex>
<logger><console>1</console><level>warning</level></logger>
<listen_host>127.0.0.1</listen_host><http_port>%s</http_port><tcp_port>%s</tcp_port>
<path>%s/</path><mark_cache_size>268435456</mark_cache_size><timezone>Asia/Tokyo</timezone>
<remote_servers><down><shard><replica><host>127.0.0.1</host><port>%s</port></replica></shard></down></remote_servers>
<profiles>
  <default><input_format_allow_errors_num>1000</input_format_allow_errors_num></default>
  <reader><readonly>2</readonly></reader>
</profiles>
<users><default><profile>default</profile>%[5]s</default><reader><profile>reader</profile>%[5]s</reader></users>
<quotas><default/></quotas>
</yandex>`

func startClickHouse(t *testing.T) *clickHouse {
	addr, port := freeAddr(t)
	_, native := freeAddr(t)
	_, absent := freeAddr(t)
	s := &clickHouse{addr: addr, dir: t.TempDir()}
	write(t, s.dir+"/password", "secret\n")
	file := write(t, s.dir+"/config.xml", fmt.Sprintf(clickHouseConfig, port, native, s.dir, absent,
		"<password>secret</password><quota>default</quota><networks><ip>127.0.0.1</ip></networks>"))
	s.process = &process{
		argv: []string{tool(t, "clickhouse-server", "clickhouse-server"), "--config-file=" + file},
		env:  []string{"CLICKHOUSE_WATCHDOG_ENABLE=0"}, // a kill must reach the server itself
		ready: func(ctx context.Context) error {
			_, err := s.query(ctx, "SELECT 1")
			return err
		},
	}
	s.run(t)
	return s
}

func (s *clickHouse) query(ctx context.Context, statement string) ([]byte, error) {
	return fetch(ctx, "POST", "http://default:secret@"+s.addr+"/?query="+url.QueryEscape(statement))
}

func (s *clickHouse) sql(t *testing.T, format string, args ...any) string {
	t.Helper()
	reply, err := s.query(t.Context(), fmt.Sprintf(format, args...))
	must(t, err)
	return strings.TrimSpace(string(reply))
}

// target accepts tables without fsync, because Debian's server is too old for those settings.
func (s *clickHouse) target(address, user, keys string) string {
	return fmt.Sprintf("{clickhouse: {url: %q, username: %s, password_file: %s/password, allow_no_fsync: true, %s}}",
		address, user, s.dir, keys)
}

func (l *lane) toClickHouse(t *testing.T) {
	s := startClickHouse(t)
	s.sql(t, "CREATE TABLE t (at DateTime, id UUID, n UInt32, body String) ENGINE = MergeTree ORDER BY (at, id)")
	l.to = s.target("http://"+l.through(t, s.addr), "default",
		"table: t, row: {at: =time, id: =id, n: =payload.n, body: =payload}")
	// The server would wrap the number around and store it.
	l.rejecting = strings.Replace(l.to, "=payload.n", ifPoisoned("payload.n + 4294967296", "payload.n"), 1)
	l.server, l.crash = s.process, s.crash
	l.read = func(ctx context.Context) ([]arrival, error) {
		var result struct{ Data []arrival }
		reply, err := s.query(ctx, "SELECT n, id FROM t FORMAT JSON")
		if err == nil {
			err = json.Unmarshal(reply, &result)
		}
		return result.Data, err
	}
}

func TestClickHouse(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := startClickHouse(t)
	address := "http://" + s.addr
	to := func(t *testing.T, keys string) direct { return directTarget(t, s.target(address, "default", keys)) }

	t.Run("values", func(t *testing.T) {
		for i, c := range [][]string{ // the type, what it holds after a good value, that value, and bad ones
			{"UInt8", "255", "255", "256", "-1", "1.5", "null", `"x"`},
			{"Int8", "-128", `"-128"`, "-129", "128"},
			{"UInt64", "18446744073709551615", "18446744073709551615", "18446744073709551616", "1e999999999"},
			{"Float32", "21.5", "21.5", "16777217", "1e39"},
			{"Float64", "15008753", "15008753"},
			{"Tuple(Int8, Int8)", "(1,2)", "[1, 2]", "[1, 300]", "[1]", `"x"`},
			{"Decimal(5, 2)", "-999.25", "-999.25", "1000", "1.005"},
			{"Nullable(Int8)", `\N`, "null", "300"},
			{"String", `"\\\0\né`, `"\"\\\u0000\né"`, "null"},
			{"FixedString(2)", "ab", `"ab"`, `"a"`, `"abc"`},
			{`Enum8('it\'s' = 1)`, `it\'s`, `"it's"`, `"off"`, "1"},
			{"DateTime", "2026-07-01 19:00:00", `"2026-07-01T12:00:00.9+02:00"`, `"1969-12-31"`, `"2200-01-01"`, "5"},
			{"Date", "2026-07-01", `"2026-07-01"`, `"2026-02-30"`},
			{"Array(UInt8)", "[1,2]", "[1, 2]", "[256]", "[null]", "1", "null"},
		} {
			// This server cannot read a table whose only column is a tuple.
			s.sql(t, "CREATE TABLE v%d (v %s, other UInt8) ENGINE = MergeTree ORDER BY tuple()", i, c[0])
			var payloads []string
			for _, v := range c[2:] {
				payloads = append(payloads, `{"v": `+v+"}")
			}
			to(t, fmt.Sprintf("table: v%d, row: {v: =payload.v}", i)).check(true).
				store("stored"+strings.Repeat(" dead", len(c)-3), payloads...)
			if got := s.sql(t, "SELECT v FROM v%d", i); got != c[1] {
				t.Errorf("%s holds %s, want %s", c[0], got, c[1])
			}
		}
	})

	t.Run("failing view", func(t *testing.T) {
		s.sql(t, "CREATE TABLE raw (v String, twice DEFAULT concat(v, v)) ENGINE = MergeTree ORDER BY v")
		s.sql(t, "CREATE MATERIALIZED VIEW parsed ENGINE = MergeTree ORDER BY n AS "+
			"SELECT toFloat64(twice) AS n FROM default.raw")
		to(t, "table: raw, row: {v: =payload}").check(true, "materialized views").
			store("stored stored dead stored", "1", "2", "x", "3")
		got := s.sql(t, "SELECT count() FROM raw") + " " + s.sql(t, "SELECT arraySort(groupArray(n)) FROM parsed")
		if got != "8 [11,22,33]" {
			t.Errorf("got %s, want each row twice in the table, and the good ones once in the view", got)
		}
	})

	t.Run("view with a qualified column", func(t *testing.T) {
		s.sql(t, "CREATE TABLE named (v String) ENGINE = MergeTree ORDER BY v")
		s.sql(t, "CREATE MATERIALIZED VIEW copy ENGINE = MergeTree ORDER BY w AS SELECT named.v AS w FROM default.named")
		to(t, "table: =payload, row: {v: 1}").store("stored", "named")
	})

	t.Run("view with a missing table", func(t *testing.T) {
		for _, name := range []string{"source", "joined", "target"} {
			s.sql(t, "CREATE TABLE %s (v String) ENGINE = MergeTree ORDER BY v", name)
		}
		s.sql(t, "CREATE MATERIALIZED VIEW joining TO target AS "+
			"SELECT v FROM default.source ANY LEFT JOIN default.joined USING v")
		d := to(t, "table: =payload, row: {v: 1}")
		for _, name := range []string{"joined", "target"} {
			s.sql(t, "RENAME TABLE %s TO away", name)
			to(t, "table: source, row: {v: 1}").check(false, name)
			d.store("refused", "source")
			s.sql(t, "RENAME TABLE away TO %s", name)
			d.store("stored", "source")
		}
		if got := s.sql(t, "SELECT count() FROM source") + " " + s.sql(t, "SELECT count() FROM target"); got != "2 2" {
			t.Errorf("the table and the view have %s rows, want 2 each", got)
		}
	})

	t.Run("tables", func(t *testing.T) {
		for name, engine := range map[string]string{
			"t": "MergeTree ORDER BY v", "memory": "Memory", "void": "Null", "spread": "Distributed(down, default, t)",
			"buffer": "Buffer(default, t, 1, 10, 100, 10, 100, 1000, 10000)",
		} {
			s.sql(t, "CREATE TABLE %s (v String, id UUID, size MATERIALIZED length(v)) "+
				"ENGINE = %s", name, engine)
		}
		for keys, reason := range map[string]string{
			"table: memory": "Memory", "table: buffer": "Buffer", "table: void": "Null", "table: missing": "missing",
			"table: t, database: other": "other",
		} {
			to(t, keys+", row: {v: 1}").check(false, reason).store("refused", "1")
		}
		to(t, "table: t, row: {w: 1}").check(false, "no column w").store("refused", "1")
		to(t, "table: t, row: {size: 1}").check(false, "size").store("refused", "1")
		to(t, "table: t, row: {id: =time}").check(false, "not a UUID")
		s.sql(t, "CREATE TABLE sums (v AggregateFunction(sum, Int8)) ENGINE = MergeTree ORDER BY tuple()")
		to(t, "table: sums, row: {v: =payload}").check(true, "only the server").store("dead", "[]")
		s.sql(t, "CREATE TABLE latest (grid String, id UUID) ENGINE = ReplacingMergeTree ORDER BY grid")
		to(t, "table: latest, row: {grid: =topic, id: =id}").check(true, "keeps only one")
		to(t, "table: =payload, row: {v: 1}").check(true, "expression").store("dead", "t` \\")
		to(t, "table: spread, row: {v: 1}").store("outage", "1")
		for user, reason := range map[string]string{"reader": "readonly", "unknown": "unknown"} {
			directTarget(t, s.target(address, user, "table: t, row: {v: 1}")).check(false, reason).store("refused", "1")
		}

		s.sql(t, "CREATE MATERIALIZED VIEW onward ENGINE = MergeTree ORDER BY v AS SELECT v FROM default.void")
		front := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.addr}))
		defer front.Close()
		ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw})
		keys := "table: void, row: {v: =payload}, tls: {ca: " + write(t, s.dir+"/ca.pem", string(ca)) + "}"
		directTarget(t, s.target(front.URL, "default", keys)).check(true).store("stored", "\xff\x00")
		if got := s.sql(t, "SELECT hex(v) FROM onward"); got != "FF00" {
			t.Errorf("the table holds %q", got)
		}
	})
}
