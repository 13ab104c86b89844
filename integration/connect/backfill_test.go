package connect

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func TestBackfillRebuildsAnEmptiedTable(t *testing.T) {
	node, s := oneNode(t)
	db := startPostgres(t)
	db.sql("create table readings (id text primary key, topic text, client text, v int)")
	harness.MustCommand(t, node, "stream", "create", "plant", "--filter", "plant/#", "--max-age", "1h", "--partitions", "3")
	s.connector("db", "{from: plant/+/temp, to: {postgres: {url: %q, table: readings, "+
		"row: {id: =id, topic: =topic, client: =client, v: =payload}}}}", postgresURL(db.addr))
	in := s.start("a")
	for _, topic := range []string{"plant/1/temp", "plant/1/other", "plant/2/temp"} {
		publish(t, node.MQTTAddr(), topic, numbers(0, 1500)...)
	}
	in.expect("db", "running", 3000, 0)
	rows := func() any {
		return db.sql("select count(*) || ' ' || coalesce(md5(string_agg(r::text, '' order by id)), '') from readings r")
	}
	want := fmt.Sprint(rows())

	db.sql("truncate readings")
	harness.MustCommand(t, node, "stream", "backfill", "plant", "--share", "connector-db", "--filter", "plant/+/temp")
	eventually(t, want, rows)
}
