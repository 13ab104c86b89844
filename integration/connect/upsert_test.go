package connect

import (
	"errors"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/service"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// sinkOfFile returns the target of a connector file, without a cluster.
func sinkOfFile(t *testing.T, text string) sink.Sink {
	dir := t.TempDir()
	files := []string{write(t, dir+"/c.yaml", text)}
	all, err := (&config.Loader{Path: write(t, dir+"/connect.yaml", ""), Files: files}).Load()
	must(t, err)
	to, err := service.NewSink(all.Connectors[0])
	must(t, err)
	t.Cleanup(to.Close)
	return to
}

func tableOfExample(t *testing.T, name string) string {
	return regexp.MustCompile(`create table[^;]*`).FindString(example(t, name, "#", ""))
}

// storeTemperatures stores a batch of device 7. A higher temperature is a later message of one millisecond.
func storeTemperatures(t *testing.T, to sink.Sink, temperatures ...int64) {
	var batch []*sink.Record
	for _, n := range temperatures {
		m := &message.Message{Topic: "plant/7/telemetry", Payload: fmt.Appendf(nil, `{"temp":%d}`, n)}
		m.SetID(message.FixedID(time.UnixMilli(1782907200123), "", n))
		data, err := to.Render(rule.NewInput(m, rule.FormatJSON))
		must(t, err)
		batch = append(batch, &sink.Record{Data: data})
	}
	must(t, to.Store(t.Context(), batch))
}

// upsertKeys fit a table with the columns k, version and id. A payload is [k, version].
const upsertKeys = "row: {k: '=payload[0]', version: '=payload[1]', id: =id}, conflict: [k], " +
	"upsert: {version: [version]}"

// checkUpserts needs a table with the key k, a unique id, and the row (9, NULL, 'seed').
func checkUpserts(t *testing.T, to sink.Sink, ids func() []string) {
	must(t, to.Probe(t.Context()))
	for _, step := range []struct{ messages, want, ids string }{
		{"a=[1,9] b=[2,9]", "stored stored", "[a b seed]"},
		{"a=[1,9] c=[2,8]", "repeated repeated", "[a b seed]"},
		{"d=[1,10] e=[1,10] f=[1,2]", "stored repeated repeated", "[d b seed]"},
		{"g=[9,1]", "stored", "[d b g]"},
		{"b=[3,1] h=[4,1]", "dead stored", "[d b h g]"}, // a conflict on another key
		{"b=[1,11]", "dead", "[d b h g]"},
	} {
		if got, rows := outcomes(t, to, step.messages), fmt.Sprint(ids()); got != step.want || rows != step.ids {
			t.Errorf("%+v: %s, rows %s", step, got, rows)
		}
	}
	for _, payload := range []string{"[null,1]", "[1,null]"} {
		_, err := to.Render(rule.NewInput(&message.Message{Payload: []byte(payload)}, rule.FormatJSON))
		contains(t, fmt.Sprint(err), "an upsert needs its key and its version")
	}
}

// raceUpserts lets each of four sessions write its own version of the same new keys to the table race.
func raceUpserts(t *testing.T, newSink func() sink.Sink, sql func(string) []string) {
	sinks := []sink.Sink{newSink(), newSink(), newSink(), newSink()}
	harness.Together(t, len(sinks), func(version int) error {
		for key := range 25 {
			m := &message.Message{Payload: fmt.Appendf(nil, "[%d,%d]", key, version)}
			data, err := sinks[version].Render(rule.NewInput(m, rule.FormatJSON))
			for again := err == nil; again; again = errors.As(err, new(*sink.BusyError)) { // a deadlock
				err = sinks[version].Store(t.Context(), []*sink.Record{{Data: data}})
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if got := fmt.Sprint(sql("select concat(count(*), ' ', min(version)) from race")); got != "[25 3]" {
		t.Errorf("rows, and their oldest version: %s", got)
	}
}

func TestPostgresUpsert(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	db := startPostgres(t)
	db.sql("create table u (k int primary key, version int, id text unique)")
	db.sql("insert into u values (9, null, 'seed')")
	checkUpserts(t, postgresSink(t, postgresURL(db.addr), "table: u, "+upsertKeys),
		func() []string { return db.sql("select id from u order by k") })
	db.sql("create table race (k int primary key, version int, id text)")
	raceUpserts(t, func() sink.Sink { return postgresSink(t, postgresURL(db.addr), "table: race, "+upsertKeys) },
		db.sql)

	db.sql("create table late (k int primary key deferrable, version int, id text)")
	late := postgresSink(t, postgresURL(db.addr), "table: late, "+upsertKeys)
	if err := late.Probe(t.Context()); !sink.IsRefusal(err) {
		t.Errorf("a deferrable key: %v", err)
	}

	db.sql(tableOfExample(t, "latest"))
	secret := write(t, t.TempDir()+"/pg", postgresURL(db.addr))
	to := sinkOfFile(t, example(t, "latest", "/run/secrets/pg", secret))
	storeTemperatures(t, to, 20)
	storeTemperatures(t, to, 21, 23, 22)
	storeTemperatures(t, to, 20)
	if got := fmt.Sprint(db.sql("select device || ' ' || temp from latest")); got != "[7 23]" {
		t.Errorf("the example has left %s", got)
	}
}
