package sim

import (
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// outcomes is the set of outcomes that agree with what the clients saw. It has several only where clients cannot
// know, as when a connection failed with a packet in transit.
type outcomes uint16

// The outcomes, from the worst to the best.
const (
	isRefused outcomes = 1 << iota
	isDropped
	isExpired
	isUnacknowledged
	isQueued
	isDelivered
	isAcknowledged
	isUnreached // an unanswered publish did not get as far as this recipient
	isUnmatched // the recipient had no subscription that takes the message
)

func outcomeNames() []string {
	return []string{
		view.OutcomeRefused, view.OutcomeDropped, view.OutcomeExpired, view.OutcomeUnacknowledged, view.OutcomeQueued,
		view.OutcomeDelivered, view.OutcomeAcknowledged, "unreached", view.OutcomeNoSubscriber,
	}
}

func outcomeNamed(name string) outcomes {
	if i := slices.Index(outcomeNames(), name); i >= 0 {
		return 1 << i
	}
	return 0
}

func (o outcomes) String() string {
	return strings.Join(slices.DeleteFunc(outcomeNames(), func(name string) bool { return o&outcomeNamed(name) == 0 }), " or ")
}

// truth is what had become of a message at one moment. It uses nothing but the clients' observations.
type truth struct {
	sentMessage
	// recipients has the sessions by client ID, and the shared subscriptions by filter.
	recipients map[string]outcomes
	// unsure has the consumers to which a node may have sent the message without its arriving.
	unsure map[string]bool
	// arrived means that the publisher's node is known to have processed the publish.
	arrived bool
	// inFullQueue is set for a stream that overflows the queue of an offline consumer.
	inFullQueue outcomes
}

// truthOf must be called with r.mu held, while no message is in transit.
func (r *historyRun) truthOf(m *sentMessage) *truth {
	t := &truth{sentMessage: *m, recipients: map[string]outcomes{}, unsure: map[string]bool{}}
	t.arrived = m.answered || m.qos == 0 && (len(m.receipts) > 0 || r.lastFault.Load() == 0)
	if m.stream.overflows() {
		t.inFullQueue = r.inFullQueue(m)
	}
	members := map[string][]*consumer{}
	for _, c := range m.stream.consumers {
		t.unsure[c.name] = c.broken || !m.at.After(c.intactSince)
		for _, f := range c.filters {
			members[c.recipientFor(f)] = append(members[c.recipientFor(f)], c)
		}
	}
	for name, list := range members {
		o := t.received(name)
		if o == 0 {
			o = t.notReceived(list)
		}
		t.recipients[name] = o
	}
	return t
}

// inFullQueue returns whether later messages have displaced m from a queue that nobody reads.
func (r *historyRun) inFullQueue(m *sentMessage) outcomes {
	later, unanswered := 0, 0
	for _, other := range r.messages {
		switch {
		case other.stream != m.stream:
		case !other.answered:
			unanswered++
		case other.size > m.size:
			later++
		}
	}
	switch {
	case later+unanswered < queueLimit:
		return isQueued
	case later >= queueLimit && m.answered:
		return isDropped
	}
	return isQueued | isDropped
}

// received returns the outcomes for a recipient that got the message, and otherwise none.
func (t *truth) received(recipient string) (o outcomes) {
	got, confirmed := false, false
	for _, r := range t.receipts {
		if r.recipient != recipient {
			continue
		}
		switch {
		case r.qos == 0:
			return isDelivered
		case r.answer == acknowledges:
			o |= isAcknowledged
		case r.answer == rejects:
			o |= isDropped
		}
		// A persistent session gets the message again if its acknowledgement was lost.
		read := r.at.Before(r.conn.readUntil) || !r.consumer.clean
		got, confirmed = true, confirmed || r.answer != ignores && read
	}
	if got && !confirmed {
		o |= isUnacknowledged
	}
	return o
}

// notReceived returns the outcomes for a session, or the members of a shared subscription, that did not get the
// message.
func (t *truth) notReceived(members []*consumer) (o outcomes) {
	for _, c := range members {
		qos := min(t.qos, c.qos)
		o |= t.withheld(c, qos)
		switch {
		case !t.unsure[c.name]:
		case qos == 0:
			o |= isDelivered | isUnmatched
		case c.clean:
			o |= isUnacknowledged | isUnmatched
		}
	}
	if !t.arrived {
		o |= isUnreached
	}
	return o
}

// withheld returns the reasons why the cluster may not have sent the message to a consumer.
func (t *truth) withheld(c *consumer, qos byte) outcomes {
	then := c.rounds[t.round]
	waits := c.conduct == staysOffline && qos > 0
	switch {
	case c.rounds[0] == notYetSubscribed || then == endsSession:
		return isUnmatched
	case qos == 0 && then == staysOffline:
		return isUnmatched
	case waits && t.stream.overflows():
		return t.inFullQueue
	case waits && t.stream.expires:
		return isQueued | isExpired // a shard need not remove an expired message at once
	case waits:
		return isQueued
	case t.stream.expires:
		return isExpired
	}
	return isDropped
}

// overall returns the outcomes of the message: each one that can be the worst among its recipients.
func (t *truth) overall() (o outcomes) {
	if t.answered && t.code.Failed() {
		return isRefused
	}
	o = isUnmatched
	for _, possible := range t.recipients {
		o |= possible
	}
	for _, possible := range t.recipients {
		for better := isUnmatched; better > possible; better >>= 1 {
			o &^= better
		}
	}
	if !t.arrived && len(t.receipts) == 0 {
		o |= isRefused
		if t.stream.retain && t.qos == 0 {
			o |= isDropped // the cluster may have failed to retain it
		}
	}
	return o
}
