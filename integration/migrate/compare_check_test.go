package migrate

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"
)

// message is a publish or a will. Each topic has one publisher, so the numbers give the order within a topic.
type message struct {
	number       int // the index in play.sent, and the start of the payload
	topic        string
	key          string // if set, the order holds across the topics that have this key
	qos          byte
	retain, will bool
	expiry       uint32 // in seconds
	padding      int    // in bytes
	optional     bool   // a broker may drop it
	expired      bool   // a broker must drop it
	// follows means that its connection has retained a QoS 0 message on its topic, whose route it takes at QoS 0.
	follows bool
	sentAt  time.Time
}

func (m *message) String() string {
	return fmt.Sprintf("message %d on %s (QoS %d, retain %t, will %t)", m.number, m.topic, m.qos, m.retain, m.will)
}

// subscription is what one subscriber, or all members of a shared subscription, have received.
type subscription struct {
	name     string
	qos      byte
	shared   bool
	answers  bool         // its members use MQTT 3.1.1, and answer each job of a queue
	wasAway  bool         // so it may have missed QoS 0 messages
	first    int          // the number of the first message that is published after it has subscribed
	received [][]*message // by member
	// queued means that its retained QoS 0 messages wait in the queue of a persistent session.
	queued   bool
	arrivals map[*message]time.Time
	yielding map[*message]bool // see findYielding
}

func (s *subscription) mustReceive(m *message) bool {
	return m.number >= s.first && !m.optional && !m.expired && !s.yielding[m] && (min(m.qos, s.qos) > 0 || !s.wasAway)
}

// findYielding notes the QoS 0 messages in a session queue that I14 lets give way to a later QoS 0 message of their
// topic: to one that bypasses the queue, or to a queued one if the subscriber was 2 s behind.
func (s *subscription) findYielding(sent []*message) {
	s.yielding = map[*message]bool{}
	passed, lastArrival := map[string]bool{}, map[string]time.Time{}
	for _, m := range slices.Backward(sent) {
		if !s.queued || m.qos > 0 {
			continue
		}
		inQueue := m.retain || m.follows
		s.yielding[m] = inQueue && (passed[m.topic] || lastArrival[m.topic].Sub(m.sentAt) >= 2*time.Second)
		passed[m.topic] = passed[m.topic] || !inQueue
		if at := s.arrivals[m]; at.After(lastArrival[m.topic]) {
			lastArrival[m.topic] = at
		}
	}
}

func (d defects) add(key defect, m *message) { d[key] = append(d[key], m) }

func (d defects) check(s *subscription, sent []*message) {
	s.findYielding(sent)
	copies := map[*message]int{}
	for _, received := range s.received {
		var firstCopies []*message
		for _, m := range received {
			if copies[m]++; copies[m] == 1 {
				firstCopies = append(firstCopies, m)
			}
		}
		d.checkOrder(s.name, firstCopies)
		if !s.shared {
			d.checkLastValues(s, sent, firstCopies)
		}
	}
	for _, m := range sent {
		switch qos := min(m.qos, s.qos); {
		case copies[m] == 0 && s.mustReceive(m):
			what := "messages"
			if m.will {
				what = "wills"
			}
			d.add(defect{subscriber: s.name, kind: fmt.Sprintf("lost QoS %d %s", qos, what), curable: true}, m)
		case copies[m] > 0 && m.expired:
			d.add(defect{subscriber: s.name, kind: "expired messages"}, m)
		case copies[m] > 1 && m.qos != 1 && qos != 1:
			d.add(defect{subscriber: s.name, kind: fmt.Sprintf("duplicates at QoS %d", qos)}, m)
		}
	}
}

// checkOrder expects the order of publication within each topic or key, and QoS.
func (d defects) checkOrder(subscriber string, received []*message) {
	type stream struct {
		topic string
		qos   byte
	}
	newest := map[stream]*message{}
	for _, m := range received {
		key := stream{cmp.Or(m.key, m.topic), m.qos}
		switch before := newest[key]; {
		case before == nil || before.number < m.number:
			newest[key] = m
		case before.will || m.will:
			d.add(defect{subscriber: subscriber, kind: "wills out of order"}, m)
		default:
			d.add(defect{subscriber: subscriber, kind: "messages out of order"}, m)
		}
	}
}

// checkLastValues expects a subscriber to end with each topic's newest retained message, whatever its QoS.
func (d defects) checkLastValues(s *subscription, sent, received []*message) {
	want, got := map[string]*message{}, map[string]*message{}
	for _, m := range sent {
		if m.retain && s.mustReceive(m) {
			want[m.topic] = m
		}
	}
	for _, m := range received {
		if m.retain {
			got[m.topic] = m
		}
	}
	for _, m := range sent {
		if last := got[m.topic]; want[m.topic] == m && (last == nil || last.number < m.number) {
			d.add(defect{subscriber: s.name, kind: "missing last values", curable: true}, m)
		}
	}
}

// TestComparisonSeesDefects guards the checks, because the comparison would pass if they found nothing.
func TestComparisonSeesDefects(t *testing.T) {
	for _, c := range []struct {
		first, second message
		received      []int
		want          []string
	}{
		{message{qos: 1}, message{qos: 1}, []int{0, 1, 0}, nil},
		{message{qos: 1}, message{}, []int{1, 0}, nil},
		{message{optional: true}, message{expired: true}, nil, nil},
		{message{qos: 1}, message{will: true}, nil, []string{"lost QoS 0 wills", "lost QoS 1 messages"}},
		{message{}, message{qos: 2}, []int{0, 0, 1, 1}, []string{"duplicates at QoS 0", "duplicates at QoS 2"}},
		{message{}, message{expired: true}, []int{0, 1}, []string{"expired messages"}},
		{message{retain: true}, message{}, []int{1, 0}, []string{"messages out of order"}},
		{message{topic: "a", key: "k"}, message{topic: "b", key: "k"}, []int{1, 0}, []string{"messages out of order"}},
		{message{}, message{will: true}, []int{1, 0}, []string{"wills out of order"}},
		{message{qos: 1, retain: true}, message{retain: true}, []int{1, 0}, []string{"missing last values"}},
	} {
		c.second.number = 1
		sent, s := []*message{&c.first, &c.second}, &subscription{qos: 2, received: make([][]*message, 1)}
		for _, number := range c.received {
			s.received[0] = append(s.received[0], sent[number])
		}
		found := defects{}
		found.check(s, sent)
		var got []string
		for key := range found {
			got = append(got, key.kind)
		}
		if slices.Sort(got); !slices.Equal(got, c.want) {
			t.Errorf("%v, received as %v: got %q, want %q", sent, c.received, got, c.want)
		}
	}
}

func TestComparisonExcusesOnlyWhatGivesWay(t *testing.T) {
	for _, c := range []struct {
		name          string
		first, second message
		behind        time.Duration
		direct, lost  bool
	}{
		{name: "a plain message passes", first: message{retain: true}},
		{name: "a newer value is late", first: message{retain: true}, second: message{retain: true}, behind: 2 * time.Second},
		{name: "a newer value is on time", first: message{retain: true}, second: message{retain: true}, behind: time.Second, lost: true},
		{name: "another topic", first: message{retain: true}, second: message{topic: "other"}, lost: true},
		{name: "QoS 1 follows", first: message{retain: true}, second: message{qos: 1}, lost: true},
		{name: "not retained", lost: true},
		{name: "on the route of a retained message", first: message{follows: true}},
		{name: "a plain message is on time in the queue", first: message{retain: true}, second: message{follows: true}, lost: true},
		{name: "no queue", first: message{retain: true}, direct: true, lost: true},
	} {
		c.first.sentAt, c.second.number = time.Now(), 1
		found := defects{}
		found.check(&subscription{
			qos: 1, queued: !c.direct, received: [][]*message{{&c.second}}, arrivals: map[*message]time.Time{&c.second: c.first.sentAt.Add(c.behind)},
		}, []*message{&c.first, &c.second})
		if lost := len(found) > 0; lost != c.lost {
			t.Errorf("%s: got %q, want a loss: %t", c.name, found.lines(), c.lost)
		}
	}
}
