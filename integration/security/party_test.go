package security

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// party is a client that writes into a history what it does and gets.
type party struct {
	*mqttc.Client
	history *checker.Recorder
	node    *harness.Node
	opt     mqttc.Options
	qos     byte
	filters []string

	conn int32
	seq  uint64
	got  sync.Map // the words of the messages that it got
}

func (p *party) has(word string) bool { _, ok := p.got.Load(word); return ok }

// payload ties a message to its publish. The word is what the test waits for.
func (p *party) payload(word string) []byte {
	p.seq++
	return fmt.Appendln(nil, p.opt.ClientID, p.seq, word)
}

func (p *party) begin(kind checker.Kind, topic string) checker.Event {
	return checker.Event{
		Kind: kind, T: p.history.Now(), Client: p.opt.ClientID, Conn: p.conn, Node: p.node.ID, Topic: topic,
	}
}

// end records the outcome of an operation. A refusal is an error, too.
func (p *party) end(e checker.Event, code mqtt.ReasonCode, err error) error {
	e.End, e.Code = p.history.Now(), byte(code)
	if err != nil {
		e.Err = err.Error()
	} else if code.Failed() {
		err = fmt.Errorf("%s %s: %v", e.Kind, e.Topic, code)
	}
	p.history.Add(e)
	return err
}

// connect makes a connection that has all of the party's filters.
func (p *party) connect(ctx context.Context) error {
	p.conn++
	o, e, seen := p.opt, p.begin(checker.Connect, ""), p.begin(checker.Deliver, "")
	o.URL, e.User, e.Expiry = p.node.MQTTAddr(), o.Username, o.SessionExpiry
	if o.Will != nil {
		o.Will.Payload = p.payload("will")
		e.WillTopic, e.WillSeq, e.WillDelay = o.Will.Topic, p.seq, o.Will.Delay
	}
	o.OnMessage = func(_ *mqttc.Client, m *mqtt.Publish) {
		d, word := seen, ""
		d.T, d.Topic, d.Retain = p.history.Now(), string(m.Topic), m.Retain
		_, _ = fmt.Sscan(string(m.Payload), &d.Publisher, &d.Seq, &word) // the checker names what is unknown
		p.history.Add(d)
		p.got.Store(word, true)
	}
	o.OnClose = func(*mqttc.Client, error) {
		p.history.Add(checker.Event{Kind: checker.Closed, Client: seen.Client, Conn: seen.Conn})
	}
	c, err := mqttc.Dial(ctx, o)
	if p.end(e, 0, err) != nil {
		return err
	}
	p.Client = c
	for _, f := range p.filters {
		if err := p.subscribe(ctx, f); err != nil {
			return errors.Join(err, c.Close())
		}
	}
	return nil
}

func (p *party) subscribe(ctx context.Context, filter string) error {
	e := p.begin(checker.Subscribe, filter)
	codes, err := p.Subscribe(ctx, mqtt.SubscribeFilter{Filter: filter, QoS: p.qos})
	if err != nil {
		return p.end(e, 0, err)
	}
	return p.end(e, codes[0], nil)
}

func (p *party) publish(ctx context.Context, topic, word string, retain bool) error {
	m := &mqtt.Publish{Topic: []byte(topic), Payload: p.payload(word), QoS: 1, Retain: retain}
	e := p.begin(checker.Publish, topic)
	e.Seq, e.QoS, e.Retain = p.seq, m.QoS, retain
	ack, err := p.Publish(ctx, m)
	return p.end(e, ack.Code, err)
}
