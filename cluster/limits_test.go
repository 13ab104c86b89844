package cluster_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// probe tries limits on one node. Each attempt has a connection of its own.
type probe struct {
	*testing.T
	node *cluster.Node
	tls  *tls.Config
}

func (p probe) dial(transport string, v mqtt.Version) *sessiontest.Client {
	var nc net.Conn
	var err error
	switch transport {
	case "tcp":
		nc, err = clustertest.Network(p).Dial(p.Context(), p.node.Addrs().MQTT)
	case "wss":
		var ws *websocket.Conn
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: p.tls}}
		opt := &websocket.DialOptions{Subprotocols: []string{"mqtt"}, HTTPClient: client}
		if ws, _, err = websocket.Dial(p.Context(), "wss://"+p.node.Addrs().MQTTS+"/mqtt", opt); err == nil {
			nc = websocket.NetConn(context.Background(), ws, websocket.MessageBinary)
		}
	}
	if err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { _ = nc.Close() })
	return sessiontest.NewClient(nc, v)
}

func (p probe) open(v mqtt.Version, id string) *sessiontest.Client {
	c := p.dial("tcp", v)
	c.Connect(p.T, &mqtt.Connect{ClientID: id, CleanStart: id == ""})
	return c
}

// accepted sends packets and reports whether all are answered with success. A closed connection is a refusal.
func (p probe) accepted(c *sessiontest.Client, packets ...mqtt.Packet) bool {
	go func() { _ = c.Send(packets...) }() // the node may close the connection meanwhile
	for range packets {
		answer, err := c.RecvWithin(time.Minute)
		if err != nil || refuses(answer) {
			return false
		}
	}
	return true
}

func refuses(answer mqtt.Packet) bool {
	switch a := answer.(type) {
	case *mqtt.Connack:
		return a.Code.Failed()
	case *mqtt.Puback:
		return a.Code.Failed()
	case *mqtt.Pubrec:
		return a.Code.Failed()
	case *mqtt.Suback:
		return a.Codes[len(a.Codes)-1].Failed()
	}
	return answer.Type() == mqtt.TypeDisconnect
}

func (p probe) connect(transport string, c *mqtt.Connect) bool {
	c.Version, c.CleanStart = mqtt.V5, true
	return p.accepted(p.dial(transport, mqtt.V5), c)
}

func (p probe) publish(m *mqtt.Publish) bool {
	m.QoS, m.PacketID = 1, 1
	return p.accepted(p.open(mqtt.V5, ""), m)
}

// subscribe reports whether the last of n filters is granted. All others must be.
func (p probe) subscribe(n int, filter func(int) string) bool {
	c, s := p.open(mqtt.V5, ""), &mqtt.Subscribe{PacketID: 1}
	for i := range n {
		s.Filters = append(s.Filters, mqtt.SubscribeFilter{Filter: filter(i), RetainHandling: 2})
	}
	c.MustSend(p.T, s)
	codes := sessiontest.Expect[*mqtt.Suback](p.T, c).Codes
	for i, code := range codes[:n-1] {
		if code.Failed() {
			p.Fatalf("filter %d of %d: %s", i+1, n, code)
		}
	}
	return !codes[n-1].Failed()
}

// padded adds user properties to a packet until it has size bytes.
func (p probe) padded(packet mqtt.Packet, props *[]mqtt.UserProperty, size int) {
	for {
		b, err := mqtt.Append(nil, mqtt.V5, packet)
		switch lack := size - len(b); {
		case err != nil:
			p.Fatal(err)
		case lack == 0:
			return
		case lack > 60_000:
			for range max(1, lack/50_000-1) {
				*props = append(*props, mqtt.UserProperty{Value: text(30_000)}, mqtt.UserProperty{Value: text(19_000)})
			}
		default:
			last := &(*props)[len(*props)-1]
			last.Key = text(len(last.Key) + lack)
		}
	}
}

func text(n int) string { return strings.Repeat("x", n) }

func levels(n int) string { return strings.Repeat("x/", n-1) + "x" }

// boundary is a limit of docs/configuration.md, and how to try a value.
type boundary struct {
	what  string
	limit int
	try   func(p probe, n int) bool
}

func packetBoundaries() []boundary {
	connectOf := func(transport string) func(probe, int) bool {
		return func(p probe, n int) bool {
			c := &mqtt.Connect{Version: mqtt.V5, ClientID: "will", Will: &mqtt.Will{Topic: "w", Payload: make([]byte, 65535)}}
			p.padded(c, &c.UserProps, n)
			return p.connect(transport, c)
		}
	}
	return []boundary{
		{"CONNECT with the largest will", 128 << 10, connectOf("tcp")},
		{"the same over TLS and WebSocket", 128 << 10, connectOf("wss")},
		{"client id", 256, func(p probe, n int) bool { return p.connect("tcp", &mqtt.Connect{ClientID: text(n)}) }},
		{"user name", 1024, func(p probe, n int) bool {
			return p.connect("tcp", &mqtt.Connect{HasUsername: true, Username: text(n)})
		}},
		{"topic of a will", 1024, func(p probe, n int) bool {
			return p.connect("tcp", &mqtt.Connect{Will: &mqtt.Will{Topic: text(n)}})
		}},
		{"packet", 16 << 20, func(p probe, n int) bool {
			const header = 1 + 4 + 3 + 2 + 1 // type, length, topic, packet id, properties
			return p.publish(&mqtt.Publish{Topic: []byte("t"), Payload: make([]byte, n-header)})
		}},
		{"packet other than PUBLISH", 3 << 20, func(p probe, n int) bool {
			s := &mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: "large"}}}
			p.padded(s, &s.UserProps, n)
			return p.accepted(p.open(mqtt.V5, ""), s)
		}},
		{"topic length", 1024, func(p probe, n int) bool { return p.publish(&mqtt.Publish{Topic: []byte(text(n))}) }},
		{"topic levels", 128, func(p probe, n int) bool { return p.publish(&mqtt.Publish{Topic: []byte(levels(n))}) }},
		{"topic alias", 32, func(p probe, n int) bool {
			return p.publish(&mqtt.Publish{Topic: []byte("t"), TopicAlias: uint16(n)})
		}},
		{"topic length in the HTTP API", 1024, func(p probe, n int) bool {
			_, err := p.node.BeginPublish(p.Context(), &view.Message{Topic: text(n), QoS: 1})()
			return err == nil
		}},
	}
}

func filterBoundaries() []boundary {
	one := func(filter func(int) string) func(probe, int) bool {
		return func(p probe, n int) bool { return p.subscribe(1, func(int) string { return filter(n) }) }
	}
	many := func(filter func(int) string) func(probe, int) bool {
		return func(p probe, n int) bool { return p.subscribe(n, filter) }
	}
	queued := func(n int) string { return "$queue/" + text(n-len("$queue/")) }
	return []boundary{
		{"filter length", 1024, one(text)},
		{"filter length with $queue/", 1024, one(queued)},
		{"filter levels", 128, one(levels)},
		{"filters of a session", 10_000, many(func(i int) string { return fmt.Sprint("f/", i) })},
		{"shares of one filter", 500, many(func(i int) string { return fmt.Sprintf("$share/g%d/jobs", i) })},
		{"sets of + places", 1024, many(func(i int) string {
			return "p" + strings.NewReplacer("0", "/x", "1", "/+").Replace(fmt.Sprintf("%011b", i+1))
		})},
	}
}

// storeBoundaries are tried with the small settings of TestEveryLimitHoldsAtItsBoundary.
func storeBoundaries() []boundary {
	messages := func(n int, each func(i int) mqtt.Publish) (out []mqtt.Packet) {
		for i := range n {
			m := each(i)
			m.PacketID = uint16(i + 1)
			out = append(out, &m)
		}
		return out
	}
	fill := func(prefix string) func(probe, int) bool {
		return func(p probe, n int) bool {
			topic := fmt.Sprint("full/", len(prefix), "/", n)
			away := p.open(mqtt.V311, topic)
			away.Subscribe(p.T, 1, prefix+topic)
			away.MustSend(p.T, &mqtt.Disconnect{})
			away.ExpectClosed(p.T)
			for range n - 1 {
				if !p.publish(&mqtt.Publish{Topic: []byte(topic)}) {
					return false
				}
			}
			return p.publish(&mqtt.Publish{Topic: []byte(topic)})
		}
	}
	return []boundary{
		{"retained payload", 1 << 20, func(p probe, n int) bool {
			return p.publish(&mqtt.Publish{Topic: []byte("r/0"), Payload: make([]byte, n), Retain: true})
		}},
		{"retained messages", 5, func(p probe, n int) bool {
			return p.accepted(p.open(mqtt.V5, ""), messages(n, func(i int) mqtt.Publish {
				return mqtt.Publish{Topic: fmt.Append(nil, "r/", i), Payload: []byte("x"), QoS: 1, Retain: true}
			})...)
		}},
		{"messages for one session", 6, fill("")},
		{"messages in one share", 7, fill("$queue/")},
		{"QoS 2 without PUBREL, above 16 MiB", 1024, func(p probe, n int) bool {
			payload := make([]byte, 16<<10)
			return p.accepted(p.open(mqtt.V311, fmt.Sprint("qos2-", n)), messages(n, func(int) mqtt.Publish {
				return mqtt.Publish{Topic: []byte("t"), Payload: payload, QoS: 2}
			})...)
		}},
	}
}

func TestEveryLimitHoldsAtItsBoundary(t *testing.T) {
	t.Parallel()
	issuer := httptest.NewTLSServer(nil) // for its certificate
	issuer.Close()
	roots := x509.NewCertPool()
	roots.AddCert(issuer.Certificate())
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Logger = zap.NewNop()
	cfg.MQTTSAddr, cfg.MQTTTLS = "127.0.0.1:0", &tls.Config{Certificates: issuer.TLS.Certificates}
	s := &cfg.Settings
	s.Shards, s.RetainedMaxPayload, s.RetainedMaxMessages = 1, 1<<20, 5
	s.InboxOverflow, s.InboxMaxMessages, s.ShareMaxMessages = "refuse", 6, 7
	node, _ := clustertest.StartCounted(t, cfg)
	clustertest.WaitFor(t, time.Minute, "the settings to reach the shard", func() string {
		if node.Limits().MaxPacketSize != 16<<20 || node.Groups.Replica(1).State.Settings().ShareMaxMessages != 7 {
			return "they have not"
		}
		return ""
	})
	for _, b := range append(append(packetBoundaries(), storeBoundaries()...), filterBoundaries()...) {
		t.Run(b.what, func(t *testing.T) {
			p := probe{t, node, &tls.Config{RootCAs: roots}}
			if !b.try(p, b.limit) {
				t.Errorf("%d is refused", b.limit)
			}
			if b.try(p, b.limit+1) {
				t.Errorf("%d is accepted", b.limit+1)
			}
		})
	}
}

// A member that acknowledges nothing is given exactly its limit. The other member gets all the rest.
func TestAShareGivesAMemberExactlyItsLimit(t *testing.T) {
	t.Parallel()
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Logger, cfg.Settings.Shards, cfg.Session.MaxInflight = zap.NewNop(), 1, 20
	node, _ := clustertest.StartCounted(t, cfg)
	for what, c := range map[string]struct {
		version        mqtt.Version
		receiveMaximum uint16
		limit          int
	}{
		"default":           {mqtt.V5, 0, 512},
		"Receive Maximum":   {mqtt.V5, 30, 30},
		"mqtt.max_inflight": {mqtt.V311, 0, 20},
	} {
		t.Run(what, func(t *testing.T) {
			const rest = 5
			p := probe{T: t, node: node}
			stalled, source := p.dial("tcp", c.version), p.open(mqtt.V5, "")
			stalled.Connect(t, &mqtt.Connect{CleanStart: true, ReceiveMaximum: c.receiveMaximum})
			stalled.Subscribe(t, 1, "$queue/"+what)
			var messages []mqtt.Packet
			for i := range c.limit + rest {
				messages = append(messages, &mqtt.Publish{Topic: []byte(what), QoS: 1, PacketID: uint16(i + 1)})
			}
			if !p.accepted(source, messages...) {
				t.Fatal("a publish is refused")
			}
			for range c.limit {
				stalled.ExpectPublish(t, what, "")
			}
			other := p.open(mqtt.V5, "")
			filters := []mqtt.SubscribeFilter{{Filter: "$queue/" + what, QoS: 1}}
			other.MustSend(t, &mqtt.Subscribe{PacketID: 1, Filters: filters})
			for range rest { // the SUBACK may come among them
				other.Until(t, func(m mqtt.Packet) bool { return m.Type() == mqtt.TypePublish })
			}
		})
	}
}
