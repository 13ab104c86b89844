package gateway_test

import (
	"fmt"
	"slices"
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
	nc, err := clustertest.Network(t).Dial(t.Context(), n.Addrs().MQTT)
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
		filter := view.HistoryFilter{Client: client, NoMessages: true}
		if h, err := n.Timeline.ClientHistory(t.Context(), filter); !strings.Contains(fmt.Sprint(h.Records), setting) {
			return fmt.Sprint("history: ", h.Records, err)
		}
		return ""
	})
}

func TestStaleAliasNamesItsSetting(t *testing.T) {
	clustertest.Simulate(t, testStaleAliasNamesItsSetting)
}

func testStaleAliasNamesItsSetting(t *testing.T) {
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
	c, _ = connectRaw(t, gateway, mqtt.V5, &mqtt.Connect{ClientID: "java2"}) // it has stored the message that set an alias
	c.MustSend(t, &mqtt.Publish{Topic: []byte("t"), TopicAlias: 1, QoS: 1, PacketID: 1, Dup: true})
	c.ExpectDisconnect(t, mqtt.TopicAliasInvalid)
	awaitHint(t, store, "java2", "without its stored messages")
}

func TestHistoryExplainsAnInvalidTopic(t *testing.T) {
	clustertest.Simulate(t, testHistoryExplainsAnInvalidTopic)
}

func testHistoryExplainsAnInvalidTopic(t *testing.T) {
	_, n := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	const connect = "\x00\x04MQTT\x04"
	for id, c := range map[string]struct{ sent, want string }{
		"p": {"\x10\x0d" + connect + "\x02\x00\x00\x00\x01p" + "\x30\x09\x00\x07lamp #1", `"lamp #1"`},
		"e": {"\x10\x11" + connect + "\x06\x00\x00\x00\x01e\x00\x00\x00\x00", "will: empty topic name"},
		"w": {"\x10\x14" + connect + "\x06\x00\x00\x00\x01w\x00\x03a/+\x00\x00", `"a/+"`},
	} {
		nc, err := clustertest.Network(t).Dial(t.Context(), n.Addrs().MQTT)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = nc.Close() })
		if _, err := nc.Write([]byte(c.sent)); err != nil {
			t.Fatal(err)
		}
		clustertest.WaitFor(t, 20*time.Second, c.want+" in the history of "+id, func() string {
			h, err := n.Timeline.ClientHistory(t.Context(), view.HistoryFilter{Client: id, NoMessages: true})
			if !strings.Contains(fmt.Sprint(h.Records), c.want) {
				return fmt.Sprint("history: ", h.Records, err)
			}
			return ""
		})
	}
}

func TestMaxInflightRaisesAMembersWindow(t *testing.T) {
	clustertest.Simulate(t, testMaxInflightRaisesAMembersWindow)
}

func testMaxInflightRaisesAMembersWindow(t *testing.T) {
	_, n := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	setForClients(t, "mqtt.max_inflight", "600", n)
	join := func(v mqtt.Version, id string, receiveMax uint16) *sessiontest.Client {
		c, ack := connectRaw(t, n, v, &mqtt.Connect{ClientID: id, ReceiveMaximum: receiveMax})
		if !ack.SessionPresent {
			c.Subscribe(t, 1, "$share/"+id+"/t")
		}
		return c
	}
	join(mqtt.V311, "resumed", 0).Close()
	windows := map[*sessiontest.Client]int{
		join(mqtt.V311, "new", 0): 600, join(mqtt.V311, "resumed", 0): 600, join(mqtt.V5, "v5", 0): 512, join(mqtt.V5, "batch", 1000): 600,
	}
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
	awaitHint(t, n, "v5", "mqtt.max_inflight")
}

func expectCopy(t *testing.T, c *sessiontest.Client, ids ...uint32) *mqtt.Publish {
	t.Helper()
	p := c.ExpectPublish(t, "a/b", "x")
	if slices.Sort(p.SubscriptionIDs); !slices.Equal(p.SubscriptionIDs, ids) || p.QoS != 2 {
		t.Fatalf("got the identifiers %v with QoS %d, want %v", p.SubscriptionIDs, p.QoS, ids)
	}
	return p
}

// completeCopy also shows that no other copy exceeds a Receive Maximum of 1, because it would precede the PUBREL.
func completeCopy(t *testing.T, c *sessiontest.Client, p *mqtt.Publish) {
	t.Helper()
	c.MustSend(t, &mqtt.Pubrec{PacketID: p.PacketID})
	c.MustSend(t, &mqtt.Pubcomp{PacketID: sessiontest.Expect[*mqtt.Pubrel](t, c).PacketID})
}

func TestOnlyDifferentIdentifiersGetCopiesByDefault(t *testing.T) {
	clustertest.Simulate(t, testOnlyDifferentIdentifiersGetCopiesByDefault)
}

func testOnlyDifferentIdentifiersGetCopiesByDefault(t *testing.T) {
	_, n := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	source := clustertest.Dial(t, n, "source", true, nil)
	defer source.Abort()
	for _, expiry := range []uint32{0, 600} {
		open := func(id string, ids ...uint32) *sessiontest.Client {
			c, _ := connectRaw(t, n, mqtt.V5, &mqtt.Connect{ClientID: fmt.Sprint(id, expiry), HasSessionExpiry: true, SessionExpiry: expiry})
			for i, filter := range []string{"a/b", "a/#"} {
				c.MustSend(t, &mqtt.Subscribe{PacketID: 1, SubscriptionID: ids[i], Filters: []mqtt.SubscribeFilter{{Filter: filter, QoS: 2}}})
				sessiontest.Expect[*mqtt.Suback](t, c)
			}
			return c
		}
		flows, plain := open("flows", 1, 2), open("plain", 0, 0)
		clustertest.Publish(t, source, "a/b", "x", 2)
		expectCopy(t, flows, 1)
		expectCopy(t, flows, 2)
		expectCopy(t, plain)
		plain.ExpectNothing(t, 100*time.Millisecond)
	}
}

func TestSeparateCopiesArriveOnceAcrossAFailover(t *testing.T) {
	clustertest.Simulate(t, testSeparateCopiesArriveOnceAcrossAFailover)
}

func testSeparateCopiesArriveOnceAcrossAFailover(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, func(c *cluster.Config) { c.Settings.Shards = 1 })
	setForClients(t, "mqtt.copy_per_subscription", "red-*", nodes...)
	leader := max(0, slices.IndexFunc(nodes, func(n *cluster.Node) bool { return len(n.Groups.LedShards()) > 0 }))
	first, second := nodes[leader], nodes[(leader+1)%3]
	open := func(n *cluster.Node, id string, expiry uint32) *sessiontest.Client {
		c, ack := connectRaw(t, n, mqtt.V5, &mqtt.Connect{ClientID: id, HasSessionExpiry: true, SessionExpiry: expiry, ReceiveMaximum: 1})
		for i, filter := range []string{"a/b", "#", "a/+"} {
			if !ack.SessionPresent {
				c.MustSend(t, &mqtt.Subscribe{PacketID: 1, SubscriptionID: uint32(i + 1), Filters: []mqtt.SubscribeFilter{{Filter: filter, QoS: 2}}})
				sessiontest.Expect[*mqtt.Suback](t, c)
			}
		}
		return c
	}
	other, clean, c := open(first, "other", 600), open(first, "red-clean", 0), open(first, "red-kept", 600)
	source := clustertest.Dial(t, second, "source", true, nil)
	defer source.Abort()
	clustertest.Publish(t, source, "a/b", "x", 2)
	expectCopy(t, other, 1, 2, 3)
	awaitHint(t, second, "other", "mqtt.copy_per_subscription")
	for id := range uint32(3) {
		completeCopy(t, clean, expectCopy(t, clean, id+1))
	}

	completeCopy(t, c, expectCopy(t, c, 1))
	pid := expectCopy(t, c, 2).PacketID
	c.MustSend(t, &mqtt.Pubrec{PacketID: pid})
	sessiontest.Expect[*mqtt.Pubrel](t, c)
	first.Kill()
	clustertest.WaitFor(t, time.Minute, "the failover", func() string {
		if second.Groups.View().Nodes[first.NodeID].Up {
			return "the node still counts as up"
		}
		return ""
	})
	clustertest.WaitReady(t, second)
	c = open(second, "red-kept", 600)
	if got := sessiontest.Expect[*mqtt.Pubrel](t, c).PacketID; got != pid {
		t.Fatalf("PUBREL %d, want %d", got, pid)
	}
	c.MustSend(t, &mqtt.Pubcomp{PacketID: pid})
	completeCopy(t, c, expectCopy(t, c, 3))
	c.ExpectNothing(t, 100*time.Millisecond)
}
