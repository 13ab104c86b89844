package connect

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/service"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// postgresSink returns the target of a connector, without a cluster.
func postgresSink(t *testing.T, url, keys string) sink.Sink {
	dir := t.TempDir()
	file := write(t, dir+"/c.yaml", fmt.Sprintf("{from: a, to: {postgres: {url: %q, %s}}}", url, keys))
	all, err := (&config.Loader{Path: write(t, dir+"/connect.yaml", ""), Files: []string{file}}).Load()
	must(t, err)
	to, err := service.NewSink(all.Connectors[0])
	must(t, err)
	t.Cleanup(to.Close)
	return to
}

// outcomes stores one batch of ID=PAYLOAD, and says what has become of each message.
func outcomes(t *testing.T, to sink.Sink, messages string) string {
	var records []*sink.Record
	for m := range strings.FieldsSeq(messages) {
		id, payload, _ := strings.Cut(m, "=")
		data, err := to.Render(rule.NewInput(&message.Message{ID: id, Payload: []byte(payload)}, rule.FormatJSON))
		must(t, err)
		records = append(records, &sink.Record{Data: data})
	}
	err := to.Store(t.Context(), records)
	var all []string
	for _, r := range records {
		switch {
		case r.Repeated:
			all = append(all, "repeated")
		case r.Stored:
			all = append(all, "stored")
		case r.Rejected != nil || sink.IsRejection(err):
			all = append(all, "dead")
		case sink.IsRefusal(err):
			all = append(all, "refused")
		default:
			t.Log(err)
			all = append(all, "unknown")
		}
	}
	return strings.Join(all, " ")
}

func TestPostgresStoresWhatWasSent(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	db := startPostgres(t)
	db.sql("create role writer login password 'secret'")
	const policy = "id text, v int); alter table T enable row level security; " +
		"create policy p on T for insert with check (v > 0"
	for n, c := range []struct{ columns, keys, user, messages, want string }{
		{"id text primary key, v int", "", "writer", "a=1 b=1 a=1", "stored stored dead"},
		{"id text primary key deferrable, v int", "", "flotilla", "a=1 a=1 b=1", "stored repeated stored"},
		{"id text, v int, unique (id) include (v)", "conflict: [id]", "writer", "a=1 a=2", "stored repeated"},
		{"id text primary key, v int", "", "flotilla", "a=1 a=2 b=1 a=1", "stored dead stored repeated"},
		{"id text primary key, v int", "", "writer", "a=1 a=2", "stored dead"},
		// A sequence that lags after an import.
		{"n serial primary key, id text unique, v int); insert into T select generate_series(1, 2", "", "flotilla",
			"a=1 b=1 b=1", "dead stored repeated"},
		// A key that is not made from the id: only an equal row is a repetition.
		{"id text, v int primary key", "", "flotilla", "a=1 a=1 b=1 c=2", "stored repeated dead stored"},
		{"id text, v int primary key", "", "writer", "a=1 a=1", "stored dead"},
		{"id text, v int primary key", "conflict: [v]", "writer", "a=1 b=1", "stored repeated"},
		{"id text unique, v int); create unique index on T (abs(v)", "", "flotilla", "a=1 b=-1", "stored dead"},
		{"id text primary key, v int", "conflict: [v]", "flotilla", "a=1", "refused"},
		{policy, "", "writer", "a=1", "stored"},
		{policy, "", "writer", "a=0", "unknown"},
	} {
		table := fmt.Sprint("t", n)
		script := "create table T (" + c.columns + "); grant insert on T to writer;"
		db.sql("do $$ begin " + strings.ReplaceAll(script, "T", table) + " end $$")
		to := postgresSink(t, strings.Replace(postgresURL(db.addr), "flotilla", c.user, 1),
			fmt.Sprintf("table: %s, row: {id: =id, v: =payload}, %s", table, c.keys))
		got := outcomes(t, to, c.messages)
		rows := db.sql("select id from " + table + " where id is not null")
		if got != c.want || len(rows) != strings.Count(got, "stored") {
			t.Errorf("%+v: %s, rows %s", c, got, rows)
		}
	}

	checkOnlyEqualRowsRepeat(t, db.sql, func(keys string) sink.Sink { return postgresSink(t, postgresURL(db.addr), keys) },
		[][3]string{
			{"int", "null", "0"}, {"numeric(5,2)", "1.005", "1.02"}, {"real", "0.1", "0.2"}, {"char(4)", `"a "`, `"A"`},
			{"json", `{"a":1}`, `{"a":2}`}, {"numeric(3,1)[]", "[1]", "[2]"}, {"bytea", `"a"`, "null"},
			{"timestamptz(0)", `"2026-07-01T12:00:00.7Z"`, `"2026-07-01T12:00:00Z"`},
		})
	direct{postgresSink(t, strings.Replace(postgresURL(db.addr), "flotilla", "writer", 1), "table: t0, row: {id: =id}"), t}.
		check(true, "without SELECT")

	postgresRedeliveries(t, db.sql, postgresURL(db.addr))

	db.sql("create table exact (n numeric, version varchar(9), j jsonb)")
	to := postgresSink(t, postgresURL(db.addr), "table: exact, row: {n: =payload.n, version: 2.10, j: =payload}")
	outcomes(t, to, `a={"n":12118257989336576001.000000001,"s":"\u0000","x":nan}`)
	const want = "[12118257989336576001.000000001 2.10 \ufffd null]"
	if got := fmt.Sprint(db.sql("select concat_ws(' ', n, version, j->>'s', j->'x') from exact")); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// TestPostgresBehindPgBouncer has one server session for all clients, which is reset after each transaction.
func TestPostgresBehindPgBouncer(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	program, db := tool(t, "pgbouncer", "pgbouncer"), startPostgres(t)
	db.sql("create table t (v int, sync text default current_setting('synchronous_commit'))")
	db.sql("alter role flotilla set synchronous_commit = off")
	dir, err := os.MkdirTemp("", "flotilla-pgbouncer-") // another user cannot enter t.TempDir
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	must(t, os.Chmod(dir, 0o755))
	addr, port := freeAddr(t)
	file := write(t, dir+"/pgbouncer.ini", fmt.Sprintf(`[databases]
postgres = host=%s
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_type = trust
auth_file = %s
pool_mode = transaction
default_pool_size = 1
server_reset_query = reset all
server_reset_query_always = 1
`, strings.Replace(db.addr, ":", " port=", 1), port, write(t, dir+"/users", `"flotilla" "secret"`+"\n")))
	ready := func(ctx context.Context) error {
		_, err := query(ctx, addr, "select ''", pgx.RowTo[string])
		return err
	}
	(&process{argv: []string{program, file}, user: db.user, ready: ready}).run(t)
	for range 2 {
		to := postgresSink(t, postgresURL(addr), "table: t, row: {v: =payload}")
		if got := outcomes(t, to, "a=1") + " " + outcomes(t, to, "b=2"); got != "stored stored" {
			t.Errorf("got %s", got)
		}
	}
	if got := fmt.Sprint(db.sql("select sync from t")); got != "[on on on on]" {
		t.Errorf("synchronous_commit was %s", got)
	}
}

func postgresRedeliveries(t *testing.T, sql func(string) []string, url string) {
	sql("create function negate() returns trigger language plpgsql as 'begin new.v = -new.v; return new; end'")
	const secured = "grant select on T to writer; alter table T enable row level security; " +
		"create policy i on T for insert with check (true)"
	for n, c := range []struct{ setup, warning, want string }{
		{"null", "without SELECT", "collision collision"},
		{"grant select (id) on T to writer", "without SELECT", "collision collision"},
		{secured, "without SELECT", "collision collision"},
		{secured + "; create policy s on T for select using (v = 0)", "", "repeated collision"},
		{"grant select on T to writer; create trigger n before insert on T for each row execute function negate()",
			"", "repeated collision"},
	} {
		table := fmt.Sprint("again", n)
		script := "create table T (id uuid primary key, v int); grant insert on T to writer; " + c.setup
		sql("do $$ begin " + strings.ReplaceAll(script, "T", table) + "; end $$")
		d := direct{postgresSink(t, strings.Replace(url, "flotilla", "writer", 1), "table: "+table+", row: {id: =id, v: =payload}"), t}
		d.check(true, c.warning).store("stored stored", "0", "1")
		d.store(c.want, "0", "1")
	}

	// The sequence counts the attempts to insert a row.
	sql("create table tried (n serial, id varchar(3) primary key)")
	to := postgresSink(t, url, "table: tried, row: {id: =id}")
	var batch strings.Builder
	for id := 100; id < 600; id++ {
		fmt.Fprint(&batch, id, "=1 ")
	}
	outcomes(t, to, batch.String())
	got := outcomes(t, to, batch.String()+"new=1") + fmt.Sprint(sql("select max(n)::text from tried"))
	if got != strings.Repeat("repeated ", 500)+"stored[502]" {
		t.Errorf("a redelivered batch ends with %s", got[len(got)-30:])
	}
	if got := outcomes(t, to, "100=1 1000=1"); got != "repeated dead" {
		t.Errorf("an ID that a cast would cut: %s", got)
	}
}
