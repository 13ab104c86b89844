package sim

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// conduct is what a consumer does during one round.
type conduct int

const (
	acknowledges conduct = iota
	ignores              // it is connected and acknowledges nothing
	rejects              // it acknowledges with a failure code
	staysOffline
	endsSession
	notYetSubscribed
)

func (c conduct) online() bool { return c <= rejects }

// consumer is a subscriber that notes each delivery and its own answer.
type consumer struct {
	name    string
	filters []string
	qos     byte
	clean   bool
	rounds  [2]conduct

	client *client
	leave  func() // disconnects and waits for that; nil while the consumer is offline

	// Guarded by historyRun.mu.
	conduct conduct
	conn    *consumerConn
	// broken is set from the failure of a connection until the next one is established, at intactSince. A node
	// may have sent messages from before that time that never arrived.
	broken      bool
	intactSince time.Time
}

type consumerConn struct {
	*mqttc.Client
	// readUntil is when the last answered PINGREQ was sent. The node has read all earlier acknowledgements.
	readUntil time.Time
}

// receipt is one PUBLISH that a consumer received.
type receipt struct {
	consumer *consumer
	// recipient is the shared subscription that the delivery serves, or else the client ID.
	recipient string
	conn      *consumerConn
	at        time.Time
	qos       byte
	answer    conduct
}

// recipientFor returns the name of the queue through which a filter of the consumer is served.
func (c *consumer) recipientFor(filter string) string {
	if strings.HasPrefix(filter, "$share/") {
		return filter
	}
	return c.name
}

// dial connects a client to a random node.
func (r *historyRun) dial(c *client, o mqttc.Options) (mc *mqttc.Client, node string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), dialLimit)
	defer cancel()
	node = c.anyNode()
	o.ClientID, o.KeepAlive = c.name, keepAlive
	o.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		return r.Hub.Node("host-"+c.name).Dial(ctx, node+":1883")
	}
	mc, err = mqttc.Dial(ctx, o)
	return mc, node, err
}

// attach connects a consumer, and subscribes if its session is new.
func (r *historyRun) attach(c *consumer) (*consumerConn, error) {
	conn := &consumerConn{}
	o := mqttc.Options{Clean: c.clean, ManualAck: true}
	o.OnMessage = func(mc *mqttc.Client, p *mqtt.Publish) { r.receive(c, conn, mc, p) }
	if !c.clean {
		o.SessionExpiry = checker.Never
	}
	var err error
	if conn.Client, _, err = r.dial(c.client, o); err != nil || conn.SessionPresent() {
		return conn, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), dialLimit)
	defer cancel()
	for _, filter := range c.filters {
		// The filters of one recipient share an identifier, so that it gets a single copy.
		i := slices.IndexFunc(c.filters, func(f string) bool { return c.recipientFor(f) == c.recipientFor(filter) })
		p := &mqtt.Subscribe{SubscriptionID: uint32(i + 1), Filters: []mqtt.SubscribeFilter{{Filter: filter, QoS: c.qos}}}
		if codes, err := conn.SubscribePacket(ctx, p); err != nil || codes[0].Failed() {
			_ = conn.Close()
			return nil, fmt.Errorf("subscribe to %s: codes %v: %w", filter, codes, err)
		}
	}
	return conn, nil
}

func (r *historyRun) receive(c *consumer, conn *consumerConn, mc *mqttc.Client, p *mqtt.Publish) {
	r.mu.Lock()
	m, answer := r.messages[messageKey{string(p.Topic), len(p.Payload)}], c.conduct
	m.receipts = append(m.receipts, receipt{c, c.recipientFor(c.filters[p.SubscriptionIDs[0]-1]), conn, time.Now(), p.QoS, answer})
	r.changedAt = time.Now()
	r.mu.Unlock()
	switch { // an answer that cannot be sent is never confirmed by a PINGRESP
	case p.QoS > 0 && answer == acknowledges:
		_ = mc.Ack(p.QoS, p.PacketID, mqtt.Success)
	case p.QoS > 0 && answer == rejects:
		_ = mc.Ack(p.QoS, p.PacketID, mqtt.UnspecifiedError)
	}
}

// stayConnected reconnects a consumer until stop is closed.
func (r *historyRun) stayConnected(c *consumer, stop <-chan struct{}) {
	for {
		if conn, err := r.attach(c); err == nil {
			r.locked(func() {
				if c.conn, r.changedAt = conn, time.Now(); c.broken {
					c.broken, c.intactSince = false, time.Now()
				}
			})
			select {
			case <-stop:
				c.client.goodbye(conn.Client)
				r.locked(func() { c.conn = nil })
				return
			case <-conn.Done():
			}
		}
		r.locked(func() { c.conn, c.broken, r.changedAt = nil, true, time.Now() })
		if !c.client.pause(stop, 100*time.Millisecond, 600*time.Millisecond) {
			return
		}
	}
}

// behave changes the conduct of a consumer. It does so on a new connection, which causes redeliveries.
func (r *historyRun) behave(c *consumer, next conduct) {
	if c.conduct == next {
		return
	}
	if c.leave != nil {
		c.leave()
		c.leave = nil
	}
	r.locked(func() { c.conduct = next })
	switch {
	case next.online():
		stop, done := make(chan struct{}), make(chan struct{})
		c.leave = func() { close(stop); <-done }
		go func() { defer close(done); r.stayConnected(c, stop) }()
	case next == endsSession:
		r.await("end the session of "+c.name, func() error {
			mc, _, err := r.dial(c.client, mqttc.Options{Clean: true})
			if err == nil {
				c.client.goodbye(mc)
			}
			return err
		})
	}
}

// ping returns an error unless all consumers that should be online are. It confirms their acknowledgements.
func (r *historyRun) ping() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for _, c := range r.consumers {
		if !c.conduct.online() {
			continue
		}
		var conn *consumerConn
		r.locked(func() { conn = c.conn })
		sent := time.Now()
		if conn == nil || conn.Ping(ctx) != nil {
			return fmt.Errorf("%s is not connected", c.name)
		}
		r.locked(func() { conn.readUntil = sent })
	}
	return nil
}

// messageKey identifies a message by what the journal keeps of it. The messages of a topic differ in size.
type messageKey struct {
	topic string
	size  int
}

// sentMessage is one publish, and what the clients saw of it.
type sentMessage struct {
	messageKey
	stream *stream
	round  int
	qos    byte
	node   string
	at     time.Time
	// nodeTime is at by the clock of the node.
	nodeTime time.Time

	// Guarded by historyRun.mu.
	resentTo []string // nodes
	answered bool
	code     mqtt.ReasonCode
	receipts []receipt
}

// awaitWave waits for the next moment at which the publishers send. Messages that are sent together share their
// commits, which saves CPU time.
func awaitWave() { time.Sleep(time.Until(time.Now().Truncate(waveInterval).Add(waveInterval))) }

// publish sends the messages of a stream for one round. It never retransmits with QoS 1, because the broker would
// rightly treat the copy as another message.
func (r *historyRun) publish(s *stream, round int) {
	c := r.newClient(fmt.Sprintf("publisher-%s-%d", s.name, round))
	var sent []*sentMessage // guarded by r.mu
	o := mqttc.Options{Clean: true, Window: 1000, SessionExpiry: uint32(c.rng.IntN(2)) * checker.Never}
	if s.retransmits {
		o.Clean, o.SessionExpiry, o.Session = false, checker.Never, mqttc.NewSession()
	}
	o.OnAck = func(_ *mqttc.Client, a mqttc.Ack) {
		if s.retransmits && a.Code == mqtt.PacketIdentifierNotFound {
			a.Code = mqtt.Success // the PUBCOMP for a repeated PUBREL; the PUBREC has accepted the message
		}
		r.locked(func() { sent[a.Token].answered, sent[a.Token].code = true, a.Code })
	}
	var mc *mqttc.Client
	var node string
	for i := range s.counts[round] {
		if !s.burst && c.rng.IntN(s.counts[round]) < int(roundTime/waveInterval) {
			for range max(1, int(roundTime/waveInterval)/s.counts[round]) {
				awaitWave()
			}
		}
		for end := time.Now().Add(readyLimit); mc == nil || mc.Err() != nil; {
			var err error
			if mc, node, err = r.dial(c, o); err != nil && time.Now().After(end) {
				r.Failf("%s cannot connect: %v", c.name, err)
				return
			}
			if err == nil {
				for _, f := range mc.Session().InFlight() {
					r.locked(func() { sent[f.Token].resentTo = append(sent[f.Token].resentTo, node) })
				}
				_, _ = mc.Resend(context.Background()) // a failure closes the connection
			}
			awaitWave()
		}
		m := &sentMessage{
			messageKey: messageKey{fmt.Sprintf("%s/%d", s.name, round), i + 1},
			stream:     s, round: round, qos: s.qos[c.rng.IntN(len(s.qos))], node: node, at: time.Now(),
		}
		skew := r.nodes[slices.IndexFunc(r.nodes, func(m *machine) bool { return m.id == node })].skew.Load()
		m.nodeTime = m.at.Add(time.Duration(skew))
		if s.retain {
			m.topic += fmt.Sprint("/", c.rng.IntN(s.counts[round])) // some replace an earlier one
		}
		r.locked(func() { r.messages[m.messageKey], sent = m, append(sent, m) })
		p := &mqtt.Publish{Topic: []byte(m.topic), Payload: make([]byte, m.size), QoS: m.qos, Retain: s.retain, HasExpiry: s.expires, Expiry: 1}
		_, _ = mc.Send(context.Background(), p, uint64(i)) // a failure leaves the message unanswered
		if s.retransmits && i == 2 {
			c.pause(nil, time.Millisecond, 4*time.Millisecond)
			_ = mc.Close()
		}
	}
	if mc != nil {
		for end := time.Now().Add(readyLimit); mc.Err() == nil && mc.Session().Len() > 0 && time.Now().Before(end); {
			time.Sleep(50 * time.Millisecond)
		}
		c.goodbye(mc)
	}
}
