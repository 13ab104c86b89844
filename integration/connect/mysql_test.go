package connect

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

func (s *mariaDB) sink(t *testing.T, user, keys string) sink.Sink {
	return sinkOfFile(t, "{from: a, to: "+s.target(s.addr, user, keys)+"}")
}

// TestMySQL shares one server among its parts, which run in order.
func TestMySQL(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	db := startMariaDB(t)
	t.Run("values", func(t *testing.T) { mysqlKeepsValues(t, db) })
	t.Run("conflicts", func(t *testing.T) { mysqlTellsConflictsApart(t, db) })
	t.Run("upserts", func(t *testing.T) { mysqlUpserts(t, db) })
	t.Run("each", func(t *testing.T) {
		eachWithKeys(t, db.sql, func(keys string) string { return db.target(db.addr, "flotilla", keys) })
	})
	t.Run("sessions", func(t *testing.T) { mysqlUpsertsWithoutDeadlocks(t, db) })
	t.Run("check", func(t *testing.T) { mysqlChecks(t, db) })
	t.Run("example", func(t *testing.T) { mysqlExample(t, db) })
}

func mysqlKeepsValues(t *testing.T, db *mariaDB) {
	// Each of the bad values would be stored as another one by a plain INSERT.
	for n, c := range []struct{ kind, good, read, want, bad string }{
		{"bigint unsigned", "18446744073709551615", "v", "18446744073709551615", `-1 1.5 "x"`},
		{"decimal(30,9)", "12118257989336576001.000000001", "v", "12118257989336576001.000000001", "1e-10 1e22"},
		{"double", "0.1", "v", "0.1", "9007199254740993"},
		{"double", "1.2345678901234567e19", "v", "1.2345678901234567e+19", "123456789012345678901234567890"},
		{"float", "3e10", "v > 2.9e10", "1", "16777217"},
		{"timestamp not null", `"2026-07-01T12:00:00Z"`, "unix_timestamp(v)", "1782907200", "null"},
		{"varchar(4)", `"😀'\\?"`, "hex(v)", "F09F9880275C3F", `"abcde" "abcd\u0020"`},
		{"text character set latin1", `"é"`, "v", "é", `"😀"`},
		{"blob", `"\u0000'"`, "hex(v)", "0027", `"` + strings.Repeat("x", 70000) + `"`},
		{"longtext", `"` + strings.Repeat("'", 700000) + `"`, "length(v)", "700000",
			`"` + strings.Repeat("x", 1<<20) + `"`},
		{"timestamp(3)", `"2026-07-01T14:00:00.123+02:00"`, "unix_timestamp(v)", "1782907200.123",
			`"2026-07-01T12:00:00.1234Z" "01.07.26" "1960-01-01"`},
		{"enum('on','off')", `"off"`, "v", "off", `1 "ON" "x"`},
		{"json", `{"a":12118257989336576001}`, "v", `{"a":12118257989336576001}`, `"x"`},
		{"int not null", "0", "v", "0", "null"},
	} {
		table := fmt.Sprint("v", n)
		db.sql("create table " + table + " (v " + c.kind + ")")
		to := db.sink(t, "flotilla", "table: "+table+", row: {v: =payload.v}")
		for bad := range strings.FieldsSeq(c.bad) {
			if got := outcomes(t, to, `a={"v":`+bad+"}"); got != "dead" {
				t.Errorf("%.40s as %s: %s", bad, c.kind, got)
			}
		}
		got := outcomes(t, to, `a={"v":`+c.good+"}")
		if rows := db.sql("select " + c.read + " from " + table); fmt.Sprint(rows) != "["+c.want+"]" {
			t.Errorf("%.40s as %s: %s, rows %.80s", c.good, c.kind, got, rows)
		}
	}
	db.sql("create table written (v text, n int)")
	to := db.sink(t, "flotilla", "table: written, row: {v: 2.10, n: =payload}")
	got := outcomes(t, to, "a=1 b=1.5")
	db.sql("alter table written modify n double")
	got += " " + outcomes(t, to, "b=1.5") + fmt.Sprint(db.sql("select concat(v, '/', n) from written"))
	if got != "stored dead stored[2.10/1 2.10/1.5]" {
		t.Errorf("a constant, and a column that became wider: %s", got)
	}
}

func mysqlTellsConflictsApart(t *testing.T, db *mariaDB) {
	for n, c := range []struct{ columns, keys, messages, want string }{
		{"id varchar(9) primary key, v int", "", "a=1 b=1 a=1", "stored stored repeated"},
		{"id varchar(9) primary key, v int", "", "a=1 A=1", "stored dead"},
		{"id text, v int, unique (id(1))", "", "ab=1 ac=1 ab=1", "stored dead repeated"},
		{"id varchar(9) unique, v int primary key", "", "a=1 b=1 a=1 c=2", "stored dead repeated stored"},
		{"id text, v int primary key", "", "a=1 b=1", "stored dead"},
		{"id text, V decimal(30,0) primary key", "conflict: [v]", "a=1 b=1", "stored repeated"},
		{"id text, v float primary key", "conflict: [v]", "a=0.1 a=0.1", "stored repeated"},
		{"id varchar(9) primary key, v int", "conflict: [v]", "a=1", "refused"},
		{"id text, v int, w int not null", "", "a=1", "refused"},
	} {
		table := fmt.Sprint("c", n)
		db.sql("create table " + table + " (" + c.columns + ")")
		to := db.sink(t, "flotilla", "table: "+table+", row: {id: =id, v: =payload}, "+c.keys)
		got := outcomes(t, to, c.messages)
		if rows := db.sql("select id from " + table); got != c.want || len(rows) != strings.Count(got, "stored") {
			t.Errorf("%+v: %s, rows %s", c, got, rows)
		}
	}
	checkOnlyEqualRowsRepeat(t, db.sql, func(keys string) sink.Sink { return db.sink(t, "flotilla", keys) }, [][3]string{
		{"int", "null", "0"}, {"decimal(5,2)", "1.5", "1.51"}, {"float", "0.1", "0.2"}, {"float(5,2)", "0.1", "0.11"},
		{"double", "0.1", "0.2"}, {"char(4)", `"a "`, `"A"`}, {"text character set latin1", `"é"`, `"e"`},
		{"json", `{"a":1}`, `{"a":2}`}, {"blob", `"a"`, "null"}, {"set('a','b')", `"b,a"`, `"a"`}, {"bit(4)", "5", "4"},
		{"enum('a','b')", `"b"`, `"a"`}, {"time", `"12:00"`, `"12:01"`}, {"date", `"2026-07-01"`, `"2026-07-02"`},
		{"float", "21", "22"}, {"float", "-1.2345e-7", "0"}, {"year", "2026", "2027"}, {"inet6", `"0::1"`, `"::2"`},
		{"longtext", `"` + strings.Repeat("'", 700000) + `"`, `""`},
	})
	db.sql("create table hidden (id char(36) primary key, v int)")
	db.sql("create user appender identified by 'secret'")
	db.sql("grant insert, select (id) on hidden to appender")
	direct{db.sink(t, "appender", "table: hidden, row: {id: =id, v: =payload}"), t}.
		check(true, "without SELECT").store("stored collision", "1", "1")
	routed := db.sink(t, "flotilla", "table: =id, row: {id: =id, v: =payload}")
	if got := outcomes(t, routed, "absent=1") + " " + outcomes(t, routed, "c0=1"); got != "dead stored" {
		t.Errorf("tables that messages chose: %s", got)
	}
}

func mysqlUpserts(t *testing.T, db *mariaDB) {
	db.sql("create table u (k int primary key, version int, id varchar(9) unique)")
	db.sql("insert into u values (9, null, 'seed')")
	checkUpserts(t, db.sink(t, "flotilla", "table: u, "+upsertKeys),
		func() []string { return db.sql("select id from u order by k") })
	db.sql("create table race (k int primary key, version int, id text)")
	raceUpserts(t, func() sink.Sink { return db.sink(t, "flotilla", "table: race, "+upsertKeys) }, db.sql)

	db.sql("create table latest (device varchar(9) primary key, at datetime(3), id char(36), temp double)")
	to := db.sink(t, "flotilla", "table: latest, conflict: [device], upsert: {version: [at, id]}, "+
		"row: {device: '=levels[1]', at: =time, id: =id, temp: =payload.temp}")
	storeTemperatures(t, to, 21, 23, 22)
	storeTemperatures(t, to, 20)
	if got := fmt.Sprint(db.sql("select temp from latest")); got != "[23]" {
		t.Errorf("the latest value is %s", got)
	}
}

// mysqlUpsertsWithoutDeadlocks lets four sessions write new keys, and old and new versions of shared keys.
func mysqlUpsertsWithoutDeadlocks(t *testing.T, db *mariaDB) {
	db.sql("create table busy (k int primary key, version int, id text)")
	db.sql("insert into busy (k) values (0), (1), (2), (3), (4), (5), (6), (7), (8), (9)")
	var sinks []sink.Sink
	for range 4 {
		sinks = append(sinks, db.sink(t, "flotilla", "table: busy, "+upsertKeys))
	}
	harness.Together(t, len(sinks), func(session int) error {
		for round := range 8 {
			var batch []string
			for _, n := range rand.Perm(10) {
				key := n
				if round < 4 {
					key = 100 + 40*round + 4*n + session
				}
				batch = append(batch, fmt.Sprintf("a=[%d,%d]", key, rand.IntN(9)))
			}
			if got := outcomes(t, sinks[session], strings.Join(batch, " ")); strings.Contains(got, "unknown") {
				return fmt.Errorf("round %d: %s", round, got)
			}
		}
		return nil
	})
	if got := fmt.Sprint(db.sql("select count(version) from busy")); got != "[170]" {
		t.Errorf("rows: %s", got)
	}
}

func mysqlChecks(t *testing.T, db *mariaDB) {
	db.sql("create table k (id varchar(9) primary key)")
	db.sql("create table old (id text) engine MyISAM")
	db.sql("create table typed (must int not null, at datetime, s char(5), d decimal(4,1))")
	db.sql("create user writer identified by 'secret'")
	db.sql("grant insert on k to writer")
	for _, c := range []struct{ user, keys, want string }{
		{"nobody", "table: k, row: {id: =id}", "Access denied"},
		{"writer", "table: k, row: {id: =id}", "SELECT command denied"},
		{"flotilla", "table: k, row: {id: =id}, tls: {}", "certificate"},
		{"flotilla", "table: absent, row: {id: =id}", "doesn't exist"},
		{"flotilla", "table: k, row: {other: =id}", "no column other"},
		{"flotilla", "table: old, row: {id: =id}", "no transactions"},
		{"flotilla", "table: typed, row: {s: =topic}", "'must' doesn't have a default"},
		{"flotilla", "table: typed, row: {must: 1, at: =time}", "column at (datetime)"},
		{"flotilla", "table: typed, row: {must: 1, s: abcdef}", "too long"},
		{"flotilla", "table: typed, row: {must: 1, d: 1000}", "out of range"},
		{"flotilla", "table: typed, row: {must: =time.UnixMilli()}", "out of range"},
		{"flotilla", "table: typed, row: {must: =fromUnix(payload)}", "not a number"},
	} {
		if err := db.sink(t, c.user, c.keys).Probe(t.Context()); !sink.IsRefusal(err) {
			t.Errorf("%+v: %v", c, err)
		} else {
			contains(t, err.Error(), c.want)
		}
	}

	var advice string
	advised := sink.OnAdvice(t.Context(), func(text string) { advice += text })
	must(t, db.sink(t, "flotilla", "table: typed, row: {must: null, s: =id}").Probe(advised))
	contains(t, advice, "NOT NULL", "too long")
	for _, at := range []string{`=time.Truncate(duration("1s"))`, "=fromUnix(payload)"} {
		must(t, db.sink(t, "flotilla", "table: typed, row: {must: -1, d: 999.5, at: '"+at+"'}").Probe(t.Context()))
	}

	const keys = "table: k, row: {id: =id}"
	db.sql("set global innodb_flush_log_at_trx_commit = 2")
	direct{db.sink(t, "flotilla", keys), t}.check(false, "set innodb_flush_log_at_trx_commit to 1").store("refused", "1")
	direct{db.sink(t, "flotilla", keys+", allow_no_fsync: true"), t}.check(true)
	db.sql("set global innodb_flush_log_at_trx_commit = 1")

	db.sql("grant select on k to writer")
	db.sql("set global read_only = 1")
	to := db.sink(t, "writer", keys)
	if err := to.Probe(t.Context()); !sink.IsOutage(err) {
		t.Errorf("a read-only server: %v", err)
	}
	db.sql("set global read_only = 0")
	if got := outcomes(t, to, "a=1 a=1"); got != "stored repeated" {
		t.Errorf("with INSERT and SELECT alone: %s", got)
	}
}

func mysqlExample(t *testing.T, db *mariaDB) {
	db.sql(tableOfExample(t, "mariadb"))
	text := example(t, "mariadb", "db:3306", db.addr, "/run/secrets", db.dir,
		"tls: {}", "tls: {ca: "+db.dir+"/ca.pem}")
	to := sinkOfFile(t, text)
	storeTemperatures(t, to, 20, 21)
	storeTemperatures(t, to, 21)
	got := fmt.Sprint(db.sql("select concat_ws(' ', at, site, temp, body) from telemetry order by id"))
	const want = `[2026-07-01 12:00:00.123000 7 20 {"temp":20} 2026-07-01 12:00:00.123000 7 21 {"temp":21}]`
	if got != want {
		t.Errorf("got %s", got)
	}

	node, s := oneNode(t)
	s.connector("mariadb", "%s", text)
	db.sql("set global innodb_flush_log_at_trx_commit = 0")
	contains(t, s.command(3, "check", "--online"), "commits are not durable")
	db.sql("set global innodb_flush_log_at_trx_commit = 1")
	contains(t, s.command(0, "check", "--online"), "mariadb: ok")
	in := s.start("a")
	publish(t, node.MQTTAddr(), "plant/8/telemetry", `{"temp":1}`, `{"temp":"n/a"}`, `{"temp":2}`)
	in.expect("mariadb", "running", 2, 1)
}
