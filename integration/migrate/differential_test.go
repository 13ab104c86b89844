package migrate

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// differential sends the same packets to Mosquitto and to its migrated copy.
type differential struct {
	t                            *testing.T
	random                       *rand.Rand
	dir                          string
	originalPorts, migratedPorts [listenerCount]int
	table                        string // of the differences in the manual

	prefix  string   // of the topics of this round
	history []string // of this round
	counts  map[string]int
}

// twin is one client with a connection to each broker.
type twin struct {
	original, migrated *wireClient
	login              mqtt.Connect
	listener           int
	filters            map[string]bool // No Local by filter
}

// difference is a pair of replies that a row of the manual explains.
type difference struct{ row, original, migrated string }

// TestSameBehaviorAsMosquitto fails on every difference that the table in docs/mosquitto.md does not list.
func TestSameBehaviorAsMosquitto(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	page, err := os.ReadFile("../../docs/mosquitto.md")
	if err != nil {
		t.Fatal(err)
	}
	d := &differential{t: t, random: rand.New(rand.NewPCG(harness.Seed(t), 0)), dir: t.TempDir(), counts: map[string]int{}}
	_, d.table, _ = strings.Cut(string(page), "\n## Differences in behavior\n")
	d.table, _, _ = strings.Cut(d.table, "\n## ")
	d.startOriginal()
	d.startMigrated()
	defer func() {
		if t.Logf("compared: %v", d.counts); t.Failed() {
			t.Logf("the last round:\n%s", strings.Join(d.history, "\n"))
		}
	}()
	for round := range harness.Sized(t, "FLOTILLA_MIGRATE_ROUNDS", 10, 200) {
		d.prefix, d.history = fmt.Sprintf("r%d/", round), nil
		d.round()
	}
	d.specialCases()
	d.changedOptions()
	if d.counts["deliveries"] == 0 {
		t.Error("no message was delivered")
	}
}

func oneOf[T any](random *rand.Rand, items ...T) T { return items[random.IntN(len(items))] }

func (d *differential) randomTopic() string {
	return oneOf(d.random, "a/", "b/") + oneOf(d.random, "ann", "bob", "cy", "dee", "c0", "c1", "x", "") + oneOf(d.random, "", "", "/t", "/ü s")
}

func (d *differential) randomFilter() string {
	return oneOf(d.random, "#", "a/#", "b/#", "+/+", "+/+/t", "a/+", "+/ann/#", "+/c1/#", "b/x", "a/bob/t")
}

// round changes subscriptions only while no message is in flight, so that the result does not depend on timing.
func (d *differential) round() {
	ops := d.newTwin("ops", "ops", mqtt.V5)
	d.connect(ops)
	d.subscribe(ops, mqtt.SubscribeFilter{Filter: "#", QoS: 2})
	clients := d.randomLogins()
	online, asleep := []*twin{ops}, []*twin{}
	for _, c := range clients {
		d.randomSubscriptions(c)
		if d.random.IntN(3) == 0 {
			d.disconnect(c)
			asleep = append(asleep, c)
		} else {
			online = append(online, c)
		}
	}
	for range 25 {
		d.randomPublish(oneOf(d.random, online...))
	}
	d.compareDeliveries(online...)
	if last := online[len(online)-1]; last != ops { // loses its connection, which fires its will
		last.original.hangUp()
		last.migrated.hangUp()
		online = online[:len(online)-1]
		d.compareDeliveries(online...)
	}
	for _, c := range asleep {
		d.connect(c)
		online = append(online, c)
	}
	d.compareDeliveries(online...)
	for _, c := range online {
		d.disconnect(c)
	}
	for _, c := range clients { // a clean session reads the retained messages, and leaves nothing to the next round
		c.login.CleanStart, c.login.SessionExpiry, c.filters = true, 0, map[string]bool{}
		d.connect(c)
		d.subscribe(c, mqtt.SubscribeFilter{Filter: d.randomFilter(), QoS: oneOf[byte](d.random, 0, 1, 2)})
		d.compareDeliveries(c)
		d.disconnect(c)
	}
}

func (d *differential) newTwin(id, user string, version mqtt.Version) *twin {
	c := &twin{login: mqtt.Connect{Version: version, ClientID: id, CleanStart: true, KeepAlive: 600}, filters: map[string]bool{}}
	if user != "" {
		c.login.HasUsername, c.login.Username, c.login.HasPassword, c.login.Password = true, user, true, []byte("secret")
	}
	return c
}

// randomLogins returns the clients that the brokers admit.
func (d *differential) randomLogins() (admitted []*twin) {
	for i, user := range []string{"ann", "", "bob", "cy", "dee", "", "nobody"} {
		c := d.newTwin(fmt.Sprintf("c%d", i), user, oneOf(d.random, mqtt.V31, mqtt.V311, mqtt.V5, mqtt.V5))
		// An anonymous client keeps its own ID, because Mosquitto 2.0.11 loses the session whose ID it refuses here.
		if c.listener = d.random.IntN(listenerCount); c.listener == userAsIDListener && user != "" {
			c.login.ClientID = oneOf(d.random, "firmware", "ann", "ops")
		}
		if user != "" && d.random.IntN(8) == 0 {
			c.login.Password = oneOf(d.random, nil, []byte("wrong"))
			c.login.HasPassword = c.login.Password != nil
		}
		if oneOf(d.random, true, true, false) {
			c.login.CleanStart, c.login.HasSessionExpiry, c.login.SessionExpiry = false, true, 3600
		}
		if oneOf(d.random, true, false) {
			c.login.Will = &mqtt.Will{Topic: d.prefix + d.randomTopic(), Payload: []byte("will"), QoS: 1}
		}
		if d.connect(c, difference{"A wrong user name or password", "CONNACK 87 false", "CONNACK 86 false"}) {
			admitted = append(admitted, c)
		}
	}
	return admitted
}

func (d *differential) randomSubscriptions(c *twin) {
	for range 1 + d.random.IntN(3) {
		f := mqtt.SubscribeFilter{Filter: d.randomFilter(), QoS: oneOf[byte](d.random, 0, 1, 2)}
		f.NoLocal = c.login.Version == mqtt.V5 && d.random.IntN(4) == 0
		if noLocal, again := c.filters[d.prefix+f.Filter]; again { // changedOptions covers a change
			f.NoLocal = noLocal
		}
		d.subscribe(c, f)
	}
	filter := d.prefix + d.randomFilter()
	d.request(c, "unsubscribes from "+filter, &mqtt.Unsubscribe{PacketID: 1, Filters: []string{filter}})
	delete(c.filters, filter)
}

func (d *differential) randomPublish(c *twin) {
	p := &mqtt.Publish{Topic: []byte(d.prefix + d.randomTopic()), Payload: fmt.Append(nil, len(d.history)), QoS: oneOf[byte](d.random, 0, 1, 2)}
	if p.QoS > 0 { // without an acknowledgement, two retained messages would have no order
		p.PacketID, p.Retain = uint16(len(d.history)), d.random.IntN(3) == 0
	}
	what := fmt.Sprintf("publishes %s to %s, QoS %d, retain %t", p.Payload, p.Topic, p.QoS, p.Retain)
	if p.QoS > 0 {
		d.request(c, what, p)
		return
	}
	c.original.send(p)
	c.migrated.send(p)
	d.request(c, what, &mqtt.Pingreq{})
}

// specialCases come last, because some leave the brokers in different states.
func (d *differential) specialCases() {
	publish := func(id, topic string, version mqtt.Version, known ...difference) {
		c := d.newTwin(id, "ops", version)
		d.connect(c)
		d.request(c, fmt.Sprintf("publishes to %q", topic), &mqtt.Publish{Topic: []byte(topic), QoS: 1, PacketID: 1}, known...)
	}
	for _, version := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		for _, topic := range []string{"line\r", "$SYS/x", "$other", "nobody/listens", strings.Repeat("long level/", 150)} {
			publish(fmt.Sprint("special", len(d.history)), topic, version)
		}
	}
	publish("site/7", "$own/site/7", mqtt.V5, difference{"A user name or client ID with a slash", "ACK 10", "ACK 87"})

	c := d.newTwin("alone", "ops", mqtt.V5)
	d.connect(c)
	d.request(c, "publishes with QoS 2", &mqtt.Publish{Topic: []byte("nobody/listens"), QoS: 2, PacketID: 1},
		difference{"A QoS 2 message without subscribers", "ACK 00", "ACK 10"})

	c = d.newTwin("taken", "dee", mqtt.V5)
	d.connect(c)
	d.request(c, "joins a shared subscription", &mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: "$share/g/#"}}},
		difference{"A shared subscription that is wider than the ACL", "SUBACK 00", "SUBACK 87"})
	d.connect(d.newTwin("taken", "bob", mqtt.V5), difference{"The client ID of another user", "CONNACK 00 false", "CONNACK 85 false"})
}

func (d *differential) changedOptions() {
	c := d.newTwin("again", "ops", mqtt.V5)
	d.connect(c)
	d.subscribe(c, mqtt.SubscribeFilter{Filter: "again", QoS: 1, NoLocal: true})
	d.subscribe(c, mqtt.SubscribeFilter{Filter: "again", QoS: 1})
	d.request(c, "publishes to itself", &mqtt.Publish{Topic: []byte(d.prefix + "again"), QoS: 1, PacketID: 1})
	if c.original.drain(); len(c.original.got) == 0 {
		d.tolerate("Subscribing to the same filter again")
		c.original.got[delivered{topic: d.prefix + "again"}] = []byte{1}
	}
	d.compareDeliveries(c)
}

func (d *differential) connect(c *twin, known ...difference) (admitted bool) {
	l := &c.login
	c.original, c.migrated = dialWire(d.t, d.originalPorts[c.listener], l.Version), dialWire(d.t, d.migratedPorts[c.listener], l.Version)
	what := fmt.Sprintf("connects to listener %d, version %d, password %q, clean %t, will %v", c.listener, l.Version, l.Password, l.CleanStart, l.Will)
	return strings.HasPrefix(d.request(c, what, l, known...), "CONNACK 00")
}

func (d *differential) subscribe(c *twin, f mqtt.SubscribeFilter) {
	f.Filter = d.prefix + f.Filter
	d.request(c, fmt.Sprintf("subscribes to %+v", f), &mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{f}})
	c.filters[f.Filter] = f.NoLocal
}

func (d *differential) disconnect(c *twin) {
	d.history = append(d.history, c.String()+" disconnects")
	c.original.hangUp(&mqtt.Disconnect{})
	c.migrated.hangUp(&mqtt.Disconnect{})
	d.compareReceived(c)
}

func (c *twin) String() string { return c.login.Username + "@" + c.login.ClientID }

// request sends a packet to both brokers, compares the replies, and returns that of the copy.
func (d *differential) request(c *twin, what string, p mqtt.Packet, known ...difference) string {
	want, got := c.original.request(p), c.migrated.request(p)
	d.history = append(d.history, fmt.Sprintf("%s %s: %s", c, what, want))
	d.counts[want]++
	if i := slices.IndexFunc(known, func(k difference) bool { return k.original == want && k.migrated == got }); i >= 0 {
		d.tolerate(known[i].row)
	} else if got != want {
		d.t.Fatalf("%s %s: Mosquitto replies %s, and Flotilla %s", c, what, want, got)
	}
	return got
}

// tolerate is the only way to accept a difference.
func (d *differential) tolerate(row string) {
	if d.counts[row]++; !strings.Contains(d.table, "\n| "+row+" |") {
		d.t.Fatalf("the table of differences in docs/mosquitto.md has no row %q", row)
	}
}

// compareDeliveries waits until the copy has delivered what Mosquitto has, and compares them.
func (d *differential) compareDeliveries(clients ...*twin) {
	for _, c := range clients {
		c.original.drain()
		for m := range c.original.got {
			for c.migrated.got[m] == nil {
				if reply := c.migrated.read(); reply != "" {
					d.t.Fatalf("%s: only Mosquitto delivers %+v: %s", c, m, reply)
				}
			}
		}
		c.migrated.drain()
		d.compareReceived(c)
	}
}

func (d *differential) compareReceived(c *twin) {
	all := maps.Clone(c.original.got)
	maps.Copy(all, c.migrated.got)
	for m := range all {
		d.counts["deliveries"]++
		matching := 0
		for filter := range c.filters {
			if router.Matches(filter, []byte(m.topic)) {
				matching++
			}
		}
		switch want, got := c.original.got[m], c.migrated.got[m]; {
		case slices.Equal(want, got):
		case matching > 1 && len(want) > 0 && len(got) == 1 && got[0] >= slices.Max(want):
			d.tolerate("Overlapping subscriptions")
		default:
			d.t.Fatalf("%s gets %+v with QoS %v from Mosquitto, and %v from Flotilla", c, m, want, got)
		}
	}
	clear(c.original.got)
	clear(c.migrated.got)
}
