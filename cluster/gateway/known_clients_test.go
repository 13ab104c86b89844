package gateway_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func connectRaw(t *testing.T, n *cluster.Node, v mqtt.Version, cn *mqtt.Connect) (*sessiontest.Client, *mqtt.Connack) {
	t.Helper()
	nc, err := new(net.Dialer).DialContext(t.Context(), "tcp", n.Addrs().MQTT)
	if err != nil {
		t.Fatal(err)
	}
	c := sessiontest.NewClient(nc, v)
	t.Cleanup(c.Close)
	return c, c.Connect(t, cn)
}

// setForClients changes a setting, and waits until CONNACKs show a second change that was committed with it.
func setForClients(t *testing.T, key, value string, nodes ...*cluster.Node) {
	t.Helper()
	if _, err := nodes[0].ChangeSettings(t.Context(), map[string]string{key: value, "mqtt.receive_maximum": "999"}, false); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		clustertest.WaitFor(t, time.Minute, "the setting", func() string {
			c, ack := connectRaw(t, n, mqtt.V5, &mqtt.Connect{CleanStart: true})
			if c.Close(); ack.ReceiveMaximum != 999 {
				return "it is not in force"
			}
			return ""
		})
	}
}

func awaitHint(t *testing.T, n *cluster.Node, client, setting string) {
	t.Helper()
	clustertest.WaitFor(t, 20*time.Second, "a hint that names "+setting, func() string {
		if e, err := n.ExplainClient(t.Context(), client); !strings.Contains(fmt.Sprint(e.Reasons), setting) {
			return fmt.Sprint("explanation: ", e.Reasons, err)
		}
		if h, err := n.Timeline.ClientHistory(t.Context(), view.HistoryFilter{Client: client}); !strings.Contains(fmt.Sprint(h.Records), setting) {
			return fmt.Sprint("history: ", h.Records, err)
		}
		return ""
	})
}

func TestStaleAliasNamesItsSetting(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	c, _ := connectRaw(t, gateway, mqtt.V5, &mqtt.Connect{ClientID: "java1"})
	c.MustSend(t, &mqtt.Publish{TopicAlias: 1, QoS: 1, PacketID: 1, Dup: true})
	c.ExpectDisconnect(t, mqtt.ProtocolError)
	awaitHint(t, store, "java1", "mqtt.no_topic_aliases")
	setForClients(t, "mqtt.no_topic_aliases", "java*", gateway)
	for _, id := range []string{"java1", "other"} {
		if _, ack := connectRaw(t, gateway, mqtt.V5, &mqtt.Connect{ClientID: id}); (ack.TopicAliasMaximum == 0) != (id == "java1") {
			t.Errorf("%s is offered %d aliases", id, ack.TopicAliasMaximum)
		}
	}
}

func TestMaxInflightRaisesAMembersWindow(t *testing.T) {
	_, n := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	setForClients(t, "mqtt.max_inflight", "600", n)
	join := func(v mqtt.Version, id string) *sessiontest.Client {
		c, ack := connectRaw(t, n, v, &mqtt.Connect{ClientID: id})
		if !ack.SessionPresent {
			c.Subscribe(t, 1, "$share/"+id+"/t")
		}
		return c
	}
	join(mqtt.V311, "resumed").Close()
	windows := map[*sessiontest.Client]int{join(mqtt.V311, "new"): 600, join(mqtt.V311, "resumed"): 600, join(mqtt.V5, "v5"): 512}
	source, _ := connectRaw(t, n, mqtt.V5, &mqtt.Connect{CleanStart: true})
	for i := range uint16(700) {
		source.MustSend(t, &mqtt.Publish{Topic: []byte("t"), QoS: 1, PacketID: i + 1})
	}
	for c, window := range windows {
		for range window {
			c.ExpectPublish(t, "t", "")
		}
		c.ExpectNothing(t, 100*time.Millisecond)
	}
}
