package migrate

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// publishWindow is Mosquitto's Receive Maximum.
const publishWindow = 20

// play is one run of a scenario against one broker. It uses one goroutine, so a subscriber reads and acknowledges
// only while the scenario waits for it.
type play struct {
	t      *testing.T
	broker *broker
	prefix string // of all topics and client IDs
	// random must be used in the same way whatever the broker does, so that all brokers get the same scenario.
	random *rand.Rand
	known  defects // which the play does not wait to see cured
	seen   defects // which the scenario has noticed itself
	nodes  int     // anyNode chooses among the first so many

	sent          []*message
	clients       []*client
	subscribers   []*subscriber
	subscriptions []*subscription
	control       *client // publishes the markers
}

func newPlay(t *testing.T, b *broker, prefix string, seed uint64, known defects) *play {
	p := &play{t: t, broker: b, prefix: prefix, random: rand.New(rand.NewPCG(seed, 0)), known: known, seen: defects{}, nodes: len(b.ports)}
	p.control = p.newClient("control", mqtt.V5).connect(0)
	return p
}

func (p *play) between(low, high int) int { return low + p.random.IntN(high-low+1) }
func (p *play) anyNode() int              { return p.random.IntN(p.nodes) }
func (p *play) anyVersion() mqtt.Version  { return oneOf(p.random, mqtt.V311, mqtt.V5) }
func (p *play) topic(name string) string  { return p.prefix + "/data/" + name }

// record numbers a message, and returns its payload.
func (p *play) record(m message) []byte {
	m.number, m.sentAt = len(p.sent), time.Now()
	p.sent = append(p.sent, &m)
	return []byte(strconv.Itoa(m.number) + strings.Repeat(" ", m.padding))
}

func (p *play) identify(packet *mqtt.Publish) *message {
	number, err := strconv.Atoi(string(bytes.TrimSpace(packet.Payload)))
	if err != nil || number >= len(p.sent) || p.topic(p.sent[number].topic) != string(packet.Topic) {
		p.t.Fatalf("%s delivers %.40q on %s, which nobody has published", p.broker.name, packet.Payload, packet.Topic)
	}
	return p.sent[number]
}

// await repeats a check until it finds no new defect that waiting could cure. Markers alone cannot prove a loss,
// because there is no order across topics.
func (p *play) await(check func(defects)) defects {
	var deadline time.Time
	for {
		expired := !deadline.IsZero() && time.Now().After(deadline)
		found := defects{}
		check(found)
		if expired || !found.without(p.known).curable() {
			return found
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(p.broker.wait)
		}
		harness.Pause(p.t.Context(), 100*time.Millisecond)
	}
}

// finish collects the remaining deliveries, and returns the defects of the play.
func (p *play) finish() defects {
	found := p.await(func(found defects) {
		for _, s := range p.subscribers {
			s.catchUp()
		}
		for _, s := range p.subscriptions {
			found.check(s, p.sent)
		}
		found.checkLastValues(&subscription{name: "new"}, p.sent, p.stored())
	})
	for _, c := range p.clients {
		_ = c.conn.Close()
	}
	maps.Copy(found, p.seen)
	return found
}

// stored returns the retained messages that a new subscriber receives.
func (p *play) stored() []*message {
	s := p.newSubscriber(&subscription{name: fmt.Sprint("new", len(p.clients)), qos: 1}, mqtt.V5)
	s.join(0)
	p.await(func(found defects) { // markers overtake retained messages, so wait for any value of each topic
		s.catchUp()
		seen := map[string]bool{}
		for _, m := range s.subscription.received[0] {
			seen[m.topic] = true
		}
		for _, m := range p.sent {
			if m.retain && !m.optional && !seen[m.topic] {
				found.add(defect{curable: true}, m)
			}
		}
	})
	s.leave()
	return s.subscription.received[0]
}

// client is a client ID and its latest connection.
type client struct {
	*wireClient
	play     *play
	login    mqtt.Connect
	packetID uint16
	inFlight []message
	window   int // the limit of inFlight
	// retainedQoS0 has the topics on which the connection has retained a QoS 0 message.
	retainedQoS0 map[string]bool
}

func (p *play) newClient(name string, version mqtt.Version) *client {
	c := &client{play: p, window: publishWindow, login: mqtt.Connect{Version: version, ClientID: p.prefix + "-" + name, CleanStart: true, KeepAlive: 600}}
	p.clients = append(p.clients, c)
	return c
}

func (c *client) keepSession() {
	c.login.CleanStart, c.login.HasSessionExpiry, c.login.SessionExpiry = false, true, 3600
}

func (c *client) expect(reply string, want ...string) {
	c.t.Helper()
	if !slices.Contains(want, reply) {
		c.t.Fatalf("%s: client %s got %q, want one of %q", c.play.broker.name, c.login.ClientID, reply, want)
	}
}

func (c *client) connect(node int) *client {
	c.wireClient, c.retainedQoS0 = dialWire(c.play.t, c.play.broker.ports[node], c.login.Version), map[string]bool{}
	c.expect(c.request(&c.login), "CONNACK 00 false", "CONNACK 00 true")
	return c
}

// publish waits for acknowledgements when the window is full. It also waits before it replaces a retained QoS 2
// message at a lower QoS, because a broker may store that message as late as at its PUBREL.
func (c *client) publish(m message) {
	replaced := func(old message) bool { return old.retain && old.qos == 2 && old.topic == m.topic }
	if m.retain && m.qos < 2 && slices.ContainsFunc(c.inFlight, replaced) {
		c.flush()
	}
	m.follows = c.retainedQoS0[m.topic]
	c.retainedQoS0[m.topic] = m.follows || m.retain && m.qos == 0
	packet := &mqtt.Publish{
		Topic: []byte(c.play.topic(m.topic)), Payload: c.play.record(m),
		QoS: m.qos, Retain: m.retain, HasExpiry: m.expiry > 0, Expiry: m.expiry,
	}
	if m.qos > 0 {
		c.packetID++
		c.inFlight = append(c.inFlight, m)
		packet.PacketID = c.packetID
	}
	if c.send(packet); len(c.inFlight) == c.window {
		c.flush()
	}
}

// publishAll publishes n messages that differ only in their numbers, and flushes them.
func (c *client) publishAll(n int, m message) {
	for range n {
		c.publish(m)
	}
	c.flush()
}

// flush waits until the broker has read all publishes, and has acknowledged those above QoS 0.
func (c *client) flush() {
	for ; len(c.inFlight) > 0; c.inFlight = c.inFlight[1:] {
		c.expect(c.request(), "ACK 00", "ACK 10")
	}
	c.expect(c.request(&mqtt.Pingreq{}), "PINGRESP")
}

// subscriber receives all topics of a play, and markers on a topic of its own.
type subscriber struct {
	*client
	subscription   *subscription
	member         int
	retainHandling byte
	packetIDs      map[*message]uint16
	// These are the numbers of the latest markers.
	markerSent, markerSeen int
}

func (p *play) newSubscriber(of *subscription, version mqtt.Version) *subscriber {
	member := len(of.received)
	if of.received = append(of.received, nil); member == 0 {
		of.arrivals = map[*message]time.Time{}
	}
	return &subscriber{
		client: p.newClient(fmt.Sprint(of.name, "-", member), version), subscription: of, member: member, packetIDs: map[*message]uint16{},
	}
}

// addSubscriber returns a subscriber whose deliveries finish checks. It has yet to join.
func (p *play) addSubscriber(of *subscription, version mqtt.Version) *subscriber {
	s := p.newSubscriber(of, version)
	if p.subscribers = append(p.subscribers, s); s.member == 0 {
		p.subscriptions = append(p.subscriptions, of)
	}
	return s
}

func (s *subscriber) markerTopic() string { return "markers/" + s.login.ClientID }
func (s *subscriber) count() int          { return len(s.subscription.received[s.member]) }

// join connects and subscribes.
func (s *subscriber) join(node int) {
	s.resume(node)
	s.subscription.queued = !s.login.CleanStart && s.subscription.qos > 0 && !s.subscription.shared
	data := mqtt.SubscribeFilter{Filter: s.play.topic("#"), QoS: s.subscription.qos, RetainHandling: s.retainHandling}
	if s.subscription.shared {
		data.Filter = "$share/" + s.subscription.name + "/" + data.Filter
		if s.version == mqtt.V5 {
			data.RetainHandling = 2 // Mosquitto 2.0.11 would send the retained messages to each new member
		}
	}
	filters := []mqtt.SubscribeFilter{data, {Filter: s.markerTopic(), QoS: 1}}
	s.expect(s.request(&mqtt.Subscribe{PacketID: 1, Filters: filters}), fmt.Sprintf("SUBACK %02x", data.QoS))
}

func (s *subscriber) resume(node int) {
	s.connect(node)
	s.onPublish = s.receive
}

// leave disconnects. It discards the unread messages without acknowledging them.
func (s *subscriber) leave() {
	s.onPublish, s.subscription.wasAway = nil, true
	s.hangUp(&mqtt.Disconnect{})
}

func (s *subscriber) receive(packet *mqtt.Publish) {
	if string(packet.Topic) == s.markerTopic() {
		number, err := strconv.Atoi(string(packet.Payload))
		noError(s.t, err)
		s.markerSeen = max(s.markerSeen, number)
		return
	}
	if s.subscription.answers {
		topic, payload, _ := bytes.Cut(packet.Payload, []byte("\n"))
		s.send(&mqtt.Publish{Topic: topic, Payload: []byte("done")})
		packet.Payload = payload
	}
	m := s.play.identify(packet)
	if packet.Dup && s.packetIDs[m] == packet.PacketID {
		return // a retransmission
	}
	s.packetIDs[m], s.subscription.arrivals[m] = packet.PacketID, time.Now()
	s.subscription.received[s.member] = append(s.subscription.received[s.member], m)
}

func (s *subscriber) sendMarker() {
	s.markerSent++
	marker := &mqtt.Publish{Topic: []byte(s.markerTopic()), Payload: fmt.Append(nil, s.markerSent), QoS: 1, PacketID: 1}
	s.play.control.expect(s.play.control.request(marker), "ACK 00")
}

// catchUp reads until a marker arrives with no message before it.
func (s *subscriber) catchUp() {
	s.drain() // Mosquitto would drop a marker for a full queue
	for before := -1; before != s.count(); {
		before = s.count()
		for s.sendMarker(); s.markerSeen < s.markerSent; {
			s.expect(s.read(), "")
		}
	}
}

// moveLeaders makes a node the leader of all groups from the given one on. Group 0 is not a shard.
func (p *play) moveLeaders(firstGroup, node int) {
	if p.broker.cluster == nil {
		return
	}
	to := p.broker.cluster.Nodes[node]
	for group := firstGroup; group <= shardCount; group++ {
		harness.WaitSlowly(p.t, harness.Patience, "a leadership transfer", func(context.Context) error {
			if out, code := harness.Command(p.t, to, "group", "transfer", strconv.Itoa(group), "--to", to.ID); code != 0 {
				return fmt.Errorf("exit code %d: %s", code, out)
			}
			return nil
		})
	}
}

// whileFrozen stops the process of a node for the duration of a function.
func (p *play) whileFrozen(node int, do func()) {
	if c := p.broker.cluster; c != nil {
		noError(p.t, c.Nodes[node].Pause())
		defer func() {
			noError(p.t, c.Nodes[node].Resume())
			c.Nodes[node].WaitReady(p.t)
			c.WaitHealthy(p.t, harness.Patience)
		}()
	}
	do()
}
