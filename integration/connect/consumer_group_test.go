package connect

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func TestConnectorReadsAConsumerGroup(t *testing.T) {
	node, s := oneNode(t)
	db := startPostgres(t)
	db.sql("create table readings (id text primary key, client text, v int)")
	harness.MustCommand(t, node, "stream", "create", "plant", "--filter", "plant/#", "--max-age", "1h")
	publish(t, node.MQTTAddr(), "plant/1/temp", numbers(0, 500)...)
	harness.MustCommand(t, node, "share", "create", "connector-db", "--stream", "plant", "--filter", "plant/+/temp",
		"--from", "earliest", "--strategy", "hash_topic", "--partitions", "2")
	s.connector("db", "{from: plant/+/temp, partitions: 2, to: {postgres: {url: %q, table: readings, "+
		"row: {id: =id, client: =client, v: =payload}}}}", postgresURL(db.addr))
	s.start("a").expect("db", "running", 500, 0)
	rows := func() any {
		return db.sql("select coalesce(md5(string_agg(r::text, '' order by id)), '') from readings r")
	}
	want := fmt.Sprint(rows())

	db.sql("truncate readings")
	harness.MustCommand(t, node, "share", "rewind", "connector-db", "--filter", "plant/+/temp", "--to", "1h", "-y")
	eventually(t, want, rows)
}
