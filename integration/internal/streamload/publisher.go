package streamload

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The second level of a topic. The long stream takes all three, and the short one only readings.
const readings, jobs, reminders = "reading", "job", "reminder"

// publisher sends bursts of messages with a persistent session, and resends until each has an answer.
type publisher struct {
	*client
	qos byte
	// repeats makes it set a flotilla-id, and publish each burst again.
	repeats bool
	// tasks makes it publish only to the queue with explicit answers.
	tasks bool
	pace  time.Duration

	bursts, seq uint64
	session     *mqttc.Session
	conn        *connection
	acks        chan mqttc.Ack // has room for a whole burst
}

const maxBurst = 5

// run begins bursts until publishing is cancelled, and completes the last one unless ctx is cancelled too.
func (p *publisher) run(ctx, publishing context.Context) {
	p.session, p.conn, p.acks = mqttc.NewSession(), nil, make(chan mqttc.Ack, maxBurst)
	for more := true; more; more = p.pause(publishing, p.pace) {
		burst := p.nextBurst()
		p.publish(ctx, burst)
		if p.repeats {
			for i := range burst {
				burst[i].Count++
			}
			p.pause(publishing, p.pace)
			p.publish(ctx, burst)
		}
		for _, e := range burst {
			p.record(e)
		}
	}
	if p.conn != nil {
		p.conn.drop()
	}
}

func (p *publisher) nextBurst() (burst []checker.Event) {
	add := func(topic string, delay uint32) {
		p.seq++
		e := checker.Event{
			Kind: checker.Produced, T: p.opt.Now(), Publisher: p.id, Topic: topic, Seq: p.seq, QoS: p.qos,
			Props: fmt.Sprint("type-", p.seq), Stream: &checker.StreamFields{Delay: delay},
		}
		if p.repeats {
			e.Stream.ID = fmt.Sprint(p.id, "-", p.seq)
		}
		burst = append(burst, e)
	}
	if p.tasks {
		for _, topic := range p.taskTopics() {
			add(topic, 0)
		}
		if p.opt.AcrossTopics {
			burst[0].Retain, burst[1].Retain = p.rng.IntN(2) == 0, p.rng.IntN(4) == 0
		}
		p.bursts++
		return burst
	}
	sensor := p.rng.IntN(4)
	add(p.topic(readings, sensor), 0)
	add(p.topic(readings, sensor), 0)
	burst[0].Retain = sensor == 0
	if bad := p.badJob(); bad != "" {
		add(p.topic(jobs, fmt.Sprint(p.bursts, "/", bad)), 0)
		if bad == perishable {
			burst[len(burst)-1].Lifetime = 1
		}
	}
	add(p.topic(jobs, sensor), 0)
	if !p.repeats {
		add(p.topic(reminders, sensor), 1+p.rng.Uint32N(2))
	}
	p.bursts++
	return burst
}

// badJob returns the kind of job in the next burst that workers do not finish, or "".
func (p *publisher) badJob() string {
	switch {
	case p.qos == 2 && p.bursts%6 == 0:
		return poison
	case p.repeats && p.bursts%6 == 0:
		return perishable
	case p.qos == 1 && p.bursts%2 == 1:
		return invalid
	}
	return ""
}

// publish returns when all messages have their answers, or ctx is cancelled.
func (p *publisher) publish(ctx context.Context, burst []checker.Event) {
	for sent, answered := 0, 0; answered < len(burst) && p.resume(ctx, burst); {
		for ; sent < len(burst); sent++ {
			if _, err := p.conn.Send(ctx, packetOf(&burst[sent]), uint64(sent)); err != nil {
				break // the connection has ended
			}
		}
		select {
		case a := <-p.acks:
			answered++
			// A repeated PUBREL can find its packet ID released.
			if e := &burst[a.Token]; a.Code.Failed() && a.Code != mqtt.PacketIdentifierNotFound {
				e.Code = byte(a.Code)
			} else if e.End == 0 {
				e.End = p.opt.Now()
			}
		case <-p.conn.Done():
			p.conn.drop()
			p.conn = nil
		case <-ctx.Done():
			return
		}
	}
}

// resume connects if necessary, and then resends the unanswered messages of a burst.
func (p *publisher) resume(ctx context.Context, burst []checker.Event) bool {
	if p.conn != nil {
		return true
	}
	opt := mqttc.Options{Session: p.session, OnAck: func(_ *mqttc.Client, a mqttc.Ack) { p.acks <- a }}
	if p.conn = p.connect(ctx, opt, nil); p.conn == nil {
		return false
	}
	for _, f := range p.session.InFlight() {
		burst[f.Token].Count++
	}
	_, _ = p.conn.Resend(ctx) // the caller notices that the connection has ended
	return true
}

func packetOf(e *checker.Event) *mqtt.Publish {
	p := &mqtt.Publish{Topic: []byte(e.Topic), QoS: e.QoS, Retain: e.Retain, HasExpiry: e.Lifetime != 0, Expiry: e.Lifetime}
	p.Payload = checker.AppendPayload(nil, checker.ID{Publisher: e.Publisher, Topic: e.Topic, Seq: e.Seq}, 0)
	if e.Stream.Delay != 0 {
		p.Topic = fmt.Appendf(nil, "$delayed/%d/%s", e.Stream.Delay, e.Topic)
	}
	props := mqtt.MessageProps{ContentType: e.Props}
	if e.Stream.ID != "" {
		props.UserProperties = []mqtt.UserProperty{{Key: "flotilla-id", Value: e.Stream.ID}}
	}
	p.Props, _ = props.Append(nil) // they are valid
	return p
}
