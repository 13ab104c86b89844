package connect

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// fromEvents makes client events the source of a lane. The client e-N yields the number 2N when it connects,
// and 2N+1 when that connection ends. A CONNACK acknowledges both.
func (l *lane) fromEvents(t *testing.T) {
	const oneIn = 10 // of the numbers that are due, because a connection costs much more than a publish
	nodes, s := l.nodes, &stream{}
	s.send = func(ctx context.Context, _ int, numbers []int) {
		for _, n := range numbers {
			if n%oneIn != 0 || ctx.Err() != nil {
				continue
			}
			limited, cancel := context.WithTimeout(ctx, 2*time.Second)
			c, err := mqttc.Dial(limited, mqttc.Options{
				URL: nodes[n/oneIn%len(nodes)], ClientID: fmt.Sprint("e-", n), Clean: true,
			})
			cancel()
			if err == nil {
				s.acknowledged.add(2*n, 2*n+1)
				_ = c.Close() // it never fails
			}
		}
	}
	l.from, l.stream = "$SYS/clients/+\nwhere: payload.client startsWith 'e-'", s
	l.toHTTP(t)
}

// eventNumber is the number of fromEvents, 0 for another event.
func eventNumber(kind, client string) int {
	n, err := strconv.Atoi(strings.TrimPrefix(client, "e-"))
	if err != nil {
		return 0
	}
	return map[string]int{"client.connected": 2 * n, "client.disconnected": 2*n + 1}[kind]
}

// TestPresenceExample: the table stays right when a node dies, and no client can forge an event.
func TestPresenceExample(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	c, db := harness.Start(t, harness.Options{Nodes: 3}), startPostgres(t)
	harness.MustCommand(t, c.Nodes[0], "settings", "set", "mqtt.client_events", "true")
	db.sql(tableOfExample(t, "presence"))
	s := newSetup(t, addrs(c)...)
	s.file("pg", postgresURL(db.addr))
	s.connector("presence", "%s", example(t, "presence", "/run/secrets", s.dir))
	s.start("a")
	dial := func(node int, id string) *mqttc.Client {
		client, err := mqttc.Dial(t.Context(), mqttc.Options{URL: c.Nodes[node].MQTTAddr(), ClientID: id, Clean: true})
		must(t, err)
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	table := func() any {
		return db.sql(`select concat_ws(' ', client, online, node, reason) from presence
			where client like 'd/%' and now() - at between '-1 minute' and '1 hour' order by client`)
	}
	// Each shard applies the setting on its own, so try every client ID until its events arrive.
	eventually(t, "[4]", func() any {
		for _, id := range []string{"d/a+", "d/b#", "d/c", "d/d"} {
			must(t, dial(2, id).Disconnect(t.Context(), mqtt.Success))
		}
		return db.sql(`select count(*)::text from presence where client like 'd/%'`)
	})
	must(t, dial(1, "d/a+").Disconnect(t.Context(), mqtt.Success))
	dial(0, "d/b#")
	dial(0, "d/c")
	dial(1, "d/d")
	n1, n2, n3 := c.Nodes[0].ID, c.Nodes[1].ID, c.Nodes[2].ID
	eventually(t, fmt.Sprintf("[d/a+ f %[2]s client d/b# t %[1]s d/c t %[1]s d/d t %[2]s]", n1, n2), table)

	_, _ = dial(2, "forger").Publish(t.Context(), &mqtt.Publish{ // the table shows what came of it
		Topic: []byte("$SYS/clients/d%2Fd"), QoS: 1,
		Payload: []byte(`{"type":"client.disconnected","client":"d/d","epoch":99999}`),
	})
	dial(2, "d/c")
	must(t, c.Nodes[0].Kill())
	eventually(t, fmt.Sprintf("[d/a+ f %[2]s client d/b# f %[1]s node_lost d/c t %[3]s d/d t %[2]s]", n1, n2, n3), table)
}
