package session

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// refusedAnswer is the label in publish_refused_total of an answer that cannot be read.
const refusedAnswer = "answer_invalid"

// answerToken is part of the answer topics of one connection, so that they mean nothing on any other.
func (d *deps) answerToken() uint64 { return d.answerBase + d.params.id }

// awaitedAnswer returns the answer in a PUBLISH if that acknowledges an open job of the connection. An answer needs no
// permission, because it can only name a job that this connection was sent.
func (c *Conn) awaitedAnswer(p *mqtt.Publish) (a command.Answer, awaited bool) {
	if !terms.IsAnswer(p.Topic) {
		return a, false
	}
	seq, own := terms.AnsweredEntry(p.Topic, c.deps.answerToken())
	a, err := terms.ParseAnswer(p.Payload)
	a.Ref, a.Seq = c.params.ref, seq
	return a, own && err == nil && c.sender.awaitsAnswer(&a)
}

// onAnswer handles an awaited answer. Like a PUBREL, it waits only for a client that exceeds its Receive Maximum or does not
// read. It returns false if the reader must stop.
func (c *Conn) onAnswer(p *mqtt.Publish, a command.Answer) bool {
	if p.QoS == 0 {
		c.proposeAnswer(a, func(Outcome) {})
		return true
	}
	if c.inbound.waiting != nil {
		return c.answerAhead(p, a)
	}
	done, ok := c.reserveAnswer(p)
	if done != nil {
		c.proposeAnswer(a, done)
	}
	return ok
}

// reserveAnswer is inbound.reserveAck for an awaited answer.
func (c *Conn) reserveAnswer(p *mqtt.Publish) (done func(Outcome), ok bool) {
	in, isNew := &c.inbound, false
	if ok = in.waitAnswers(); ok {
		isNew, ok = in.isNew(p)
	}
	if isNew {
		done, ok = in.reserveAck(p, publishWork{bytes: notAdmitted}, nil)
	}
	if !ok {
		c.handleBacklog(p)
	}
	return done, ok
}

// proposeAnswer passes an awaited answer to the cluster. Only "working" can be repeated, so the open jobs bound the others.
func (c *Conn) proposeAnswer(a command.Answer, done func(Outcome)) {
	c.srv.be.Inbox.Answer(c.life.ctx, a, a.Verb == command.AnswerWorking, done)
	c.sender.answered(&a)
}

// unexpectedAnswer handles any other PUBLISH to an answer topic, after it has passed the limits on publishes. The shard
// decides whether it counts. It returns false if the reader must stop.
func (in *inbound) unexpectedAnswer(p *mqtt.Publish, size int) bool {
	seq, own := terms.AnsweredEntry(p.Topic, in.answerToken())
	a, err := terms.ParseAnswer(p.Payload)
	if own && err != nil {
		return in.refuse(p, &refusal{code: mqtt.PayloadFormatInvalid, label: refusedAnswer, closes: closeRefused, msg: err.Error()})
	}
	var done func(Outcome)
	if work := newPublishWork(size, 0); p.QoS == 0 {
		done = in.chargeQoS0(work, true)
	} else {
		var ok bool
		if done, ok = in.reserveAck(p, work, nil); done == nil {
			return ok
		}
	}
	if a.Ref, a.Seq = in.params.ref, seq; own {
		in.be.Inbox.Answer(in.life.ctx, a, true, done)
	} else {
		done(Outcome{Code: mqtt.NoMatchingSubscribers})
	}
	return true
}

// addAnswerTopic tells a worker where to answer a job: in a property, or else in the first line of the payload.
func (sc *scheduler) addAnswerTopic(o *outgoing) {
	topic := terms.AnswerTopic(sc.answerToken(), o.entry.Seq)
	if sc.params.version != mqtt.V5 || sc.params.meta.device != nil {
		o.Payload = slices.Concat([]byte(topic+"\n"), o.Payload)
		return
	}
	m := *o.msg
	m.Props = terms.WithAnswer(m.Props, topic)
	o.Props = terms.OfJob(m)
}

// IsDevice reports whether the connection of a session uses MQTT-SN.
func (s *Server) IsDevice(key command.SessionKey) bool {
	c := s.reg.find(key)
	return c != nil && c.params.meta.device != nil
}
