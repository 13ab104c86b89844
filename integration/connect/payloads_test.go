package connect

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// TestDevicePayloads runs the examples that decode payloads, and each with several targets, on real servers.
func TestDevicePayloads(t *testing.T) {
	node, s := oneNode(t)
	addr, db, influx := node.MQTTAddr(), startPostgres(t), startInflux(t)
	lake := startKafka(t, kfake.AllowAutoTopicCreation(), kfake.DefaultNumPartitions(1)).Addr()
	s.file("pg", postgresURL(db.addr))
	for name, pairs := range map[string][]string{"lorawan": nil, "sparkplug": {"127.0.0.1:1883", addr}} {
		db.sql(tableOfExample(t, name))
		s.connector(name, "%s", example(t, name, append(pairs, "/run/secrets", s.dir)...))
	}
	s.connector("home", "%s", strings.NewReplacer("influx:8086", influx.addr, "database: home", "database: plant").
		Replace(example(t, "home")))
	s.connector("split", `{from: list, each: =payload, to: {cluster: {topic: '="item/" + string(index)'}}}`)
	s.connector("lake", `{from: list, each: =payload, to: {kafka: {brokers: [%q], topic: items}}}`, lake)
	in, items := s.start("a"), watch(t, at(addr), "item/+")

	publish(t, addr, "application/1/device/a84041000181c2d1/event/up",
		`{"deviceInfo":{"devEui":"a84041000181c2d1"},"fCnt":7,"fPort":2,"data":"y/b1xgN2AQrdf/8="}`)
	publish(t, addr, "tele/plug/SENSOR", `{"Time":"2026-07-01T12:00:00","ENERGY":{"Total":12.345,"Power":[5,7]}}`)
	publish(t, addr, "zigbee2mqtt/Front door", `{"battery":97,"contact":true,"action":null,"color":{"x":0.31}}`)
	publish(t, addr, "list", `["a",{"b":1}]`)
	sparkplugAfterRestart(t, in, addr, db)

	eventually(t, `[a84041000181c2d1 3.062 -26.18 88.6 \xcbf6f5c60376010add7fff]`, func() any {
		return db.sql("select concat_ws(' ', device, battery, temp, humidity, frame) from uplinks")
	})
	for name, want := range map[string]string{"tasmota": "Z 5 7 12.345 plug]]", "zigbee": "Z 97 0.31 true Front door]]"} {
		in.expect(name, "running", 1, 0)
		points, err := influx.query(t.Context(), "select * from "+name)
		must(t, err)
		contains(t, fmt.Sprint(points), want)
	}
	eventually(t, `[item/0=a item/1={"b":1}]`, items)
	var records []string
	consumer := kafkaClient(t, lake, kgo.ConsumeTopics("items"))
	eventually(t, `[a {"b":1}]`, func() any {
		poll(t.Context(), consumer, func(r *kgo.Record) { records = append(records, string(r.Value)) })
		return records
	})
	eachWithKeys(t, db.sql, func(keys string) string {
		return fmt.Sprintf("{postgres: {url_file: %s/pg, %s}}", s.dir, keys)
	})
}

// sparkplugAfterRestart plays an edge node whose birth the connector has missed.
func sparkplugAfterRestart(t *testing.T, in *instance, addr string, db *postgresServer) {
	node := func(kind, encoded string) {
		payload, err := base64.StdEncoding.DecodeString(encoded)
		must(t, err)
		publish(t, addr, "spBv1.0/plant/"+kind+"/n1", string(payload))
	}
	// Encoded by sparkplug-payload (npm). The data has only the alias of temp.
	const birth = "CI6ZpuW3MxILCgViZFNlcSAIWAASDwoEdGVtcBABIAllZmaqQRISCgZvZmZzZXQQAiACUPv///8PGAA="
	const data = "CI6ZpuW3MxIJEAEgCWWambVBGAE="
	commands := watch(t, at(addr), "spBv1.0/plant/NCMD/n1")
	node("NDATA", data)
	eventually(t, "true", func() any { return strings.Contains(fmt.Sprint(commands()), "Node Control/Rebirth") })
	node("NBIRTH", birth)
	node("NCMD", data) // a write by alias is no dead letter
	node("NDATA", data)
	in.expect("sparkplug", "running", 2, 1)
	eventually(t, "[plant/n1 bdSeq 0 plant/n1 offset -5 plant/n1 temp 21.3 plant/n1 temp 22.7]", func() any {
		return db.sql("select concat_ws(' ', node, name, value->'value') from metrics order by 1")
	})
}

// eachWithKeys combines each with conflict and with upsert. An item is [k, v].
func eachWithKeys(t *testing.T, sql func(string) []string, target func(keys string) string) {
	for n, c := range []struct{ keys, messages, want string }{
		{"", "[[1,1],[2,1]] [[2,2],[3,2]] [[1,3]]", "[stored stored repeated] [1=1 2=1 3=2]"},
		{"", "[[1,1],[2,-1],[3,1]] [[4,1]]", "[dead stored] [1=1 3=1 4=1]"},
		{", upsert: {version: [v]}", "[[1,1],[1,3],[2,1]] [[1,2],[2,2]] [[2,1]]", "[stored stored repeated] [1=3 2=2]"},
	} {
		table := fmt.Sprint("items", n)
		sql("create table " + table + " (k int primary key, v int check (v > 0))")
		to := sinkOfFile(t, "{from: a, each: =payload, to: "+
			target("table: "+table+", row: {k: '=item[0]', v: '=item[1]'}, conflict: [k]"+c.keys)+"}")
		var results []string
		for payload := range strings.FieldsSeq(c.messages) {
			data, err := to.Render(rule.NewInput(&message.Message{Payload: []byte(payload)}, rule.FormatJSON))
			must(t, err)
			r := &sink.Record{Data: data}
			must(t, to.Store(t.Context(), []*sink.Record{r}))
			switch {
			case r.Repeated:
				results = append(results, "repeated")
			case r.Stored:
				results = append(results, "stored")
			case r.Rejected != nil:
				results = append(results, "dead")
			}
		}
		rows := slices.Sorted(slices.Values(sql("select concat(k, '=', v) from " + table)))
		if got := fmt.Sprint(results, rows); got != c.want {
			t.Errorf("%s%s gives %s, want %s", c.messages, c.keys, got, c.want)
		}
	}
}
