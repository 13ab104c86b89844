package connect

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// check runs check --online for one connector, which must end with an exit code and print some texts.
func (s *setup) check(code int, connector string, texts ...string) {
	s.t.Helper()
	contains(s.t, s.command(code, "check", "--online", s.file("c.yaml", connector)), texts...)
}

func TestCheckOfTheCluster(t *testing.T) {
	node, s := oneNode(t)
	harness.MustCommand(t, node, "settings", "set", "mqtt.max_session_expiry", "1h", "-y")
	harness.MustCommand(t, node, "acl", "apply", "--default", "deny", s.file("acl.yaml", `rules:
  - {allow: all, topics: ["in/#", "out/#", "$dead/c/#", "$connect/c/#", "$dead/plain/#", "$connect/mute/#"]}
  - {allow: subscribe, topics: ["$share/#"]}
  - {allow: subscribe, topics: ["$dead/mute/#"]}
  - {allow: publish, topics: ["$dead/deaf/#"]}
`))
	const good = "{from: in/#, to: {cluster: {topic: out/1}}}"
	s.connector("c", good)
	in, out := s.start("a"), watch(t, at(node.MQTTAddr()), "out/#")
	s.check(0, good, "c: ok")
	s.check(3, "{from: secret, to: {cluster: {topic: closed}}}", "c: source: subscribe", "c: target: publish to closed")
	s.check(3, `{from: in/1, to: {cluster: {topic: '="x/" + topic'}}}`, "publish to x/in/1")
	s.check(0, `{from: [in/1, in/2], to: {cluster: {topic: '=topic == "in/1" ? "out/1" : "x"'}}}`, "in/2 would become")
	s.check(0, `{from: in/+, to: {cluster: {topic: '="x/" + topic'}}}`, "warning", "x/in/example")
	s.check(0, "{from: in/1, partitions: 2, to: {cluster: {topic: =payload.to, delay: 1m}}}",
		"c: not verified: target: the permission")
	s.check(3, "{from: in/1, to: {cluster: {topic: out/1, delay: 2h}}}", "max_session_expiry")
	s.check(0, "{name: mute, from: in/1, to: none}", "will block", "dead letters: publish")
	s.check(0, "{name: deaf, from: in/1, to: none}", "will block", "dead letters: subscribe")
	s.check(0, "{name: plain, from: in/1, to: none}", "warning", "$connect/plain/")
	s.check(1, "{from: in/1, dead_dir: acl.yaml, to: {file: {dir: ., path: acl.yaml}}}", "dead_dir:", "c: target:")
	site := startMosquitto(t, "retain_available false\n")
	s.check(0, fmt.Sprintf("{from: in/1, retained: true, to: {mqtt: {url: %q}}}", site), "does not support retained")
	s.check(3, fmt.Sprintf("{from: {mqtt: {url: %q, topics: [a], share: true}}, where: client != '', to: none}", site),
		"the rule uses id or client")

	publish(t, node.MQTTAddr(), "in/1", "1")
	eventually(t, "[out/1=1]", out)
	if r := in.expect("c", "running", 1, 0); r.Failures > 0 {
		t.Errorf("the checks have disturbed the connector: %+v", r)
	}
	eventually(t, "", func() any { return s.command(0, "dead", "ls", "c", "-o", "json") })
	leftover := regexp.MustCompile(`connector-\w+\.(check|[0-9a-f]{16})`)
	in.end(syscall.SIGTERM)
	for _, kind := range []string{"share", "session"} {
		eventually(t, "0", func() any {
			listed, code := harness.Command(t, node, kind, "ls")
			return fmt.Sprint(code, leftover.FindString(listed))
		})
	}
}

func TestCheckOfPostgres(t *testing.T) {
	_, s := oneNode(t)
	db := startPostgres(t)
	db.sql("create user writer password 'secret'")
	db.sql("create domain recent as timestamptz check (value between now() - interval '1 minute' and now())")
	db.sql("create schema hidden")
	db.sql("create domain hidden.amount as int")
	db.sql("create table fired (n int)")
	db.sql(`create function fire() returns trigger language plpgsql security definer
		as 'begin insert into fired values (1); return new; end'`)
	const trigger = "; create trigger f before insert on t for each "
	for _, c := range []struct {
		table, row string
		code       int
		want       string
	}{
		{"(id uuid unique, n int generated always as identity, v int)", "id: =id, v: =payload", 0, "values of v (integer)"},
		{"(v int, site text not null)", "v: 1", 3, "column site (text): it is NOT NULL"},
		{"(v int, site text not null)" + trigger + "row execute function fire()", "v: 1", 0, "the triggers"},
		{"(v int)" + trigger + "statement execute function fire()", "v: 1", 0, "no unique key"},
		{"(v int, n serial)", "v: 1", 3, "USAGE on the sequence t_n_seq"},
		{"(v bigint)", "v: =time", 3, "column v (bigint)"},
		{"(v varchar(20))", "v: =id", 0, "too long"},
		{"(v varchar(2))", "v: abc", 3, "too long"},
		{"(v recent)", "v: =time", 0, "the domain recent"},
		{"(v hidden.amount)", "v: 1", 0, "the domain hidden.amount"},
		{"(v int, site text not null) partition by range (v); create table part partition of t default; " +
			"create trigger f before insert on part for each row execute function fire()", "v: 1", 0, "the triggers"},
		{"(v int) partition by range (v)", "v: 1", 3, "no partition"},
		{"(v int); alter table t enable row level security", "v: 1", 3, "no policy"},
		{"(v int); alter table t enable row level security; create policy p on t using (true)", "v: 1", 0, "policies"},
		{"(v int); alter table t set unlogged", "v: 1", 0, "can lose acknowledged messages"},
		{"(v int); revoke select on pg_policy from public", "v: 1", 0, "the definition of the table"},
	} {
		db.sql("do $$ begin drop table if exists t; create table t " + c.table + "; grant insert on t to writer; end $$")
		s.check(c.code, fmt.Sprintf("{from: a, to: {postgres: {url: %q, table: t, row: {%s}}}}",
			strings.Replace(postgresURL(db.addr), "flotilla", "writer", 1), c.row), c.want)
	}
	if rows := db.sql("select n::text from fired"); len(rows) > 0 {
		t.Error("the check has committed the work of a trigger")
	}
}

func TestCheckOfInflux(t *testing.T) {
	_, s := oneNode(t)
	db := startInflux(t)
	connector := func(keys string) string {
		return fmt.Sprintf("{from: a, to: {influx: {url: 'http://%s', measurement: m, fields: {v: =payload.temp}, %s}}}",
			db.addr, keys)
	}
	s.check(0, connector("database: plant"), "come from the message")
	storeTemperatures(t, sinkOfFile(t, connector("database: plant, integers: [v]")), 20)
	s.check(0, connector("database: plant, integers: [v]"))
	s.check(0, connector("database: plant, retention_policy: autogen"), "warning", "v of m has the type integer")
	s.check(3, connector("database: plant, time: =time.Unix()"), "time is int")
	s.check(3, connector("database: absent"), "database not found")
	s.check(1, connector("database: plant, retention_policy: absent"), "retention policy not found")
}
