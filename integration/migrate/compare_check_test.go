package migrate

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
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
}

func (s *subscription) mustReceive(m *message) bool {
	return m.number >= s.first && !m.optional && !m.expired && (min(m.qos, s.qos) > 0 || !s.wasAway)
}

func (d defects) add(key defect, m *message) { d[key] = append(d[key], m) }

func (d defects) check(s *subscription, sent []*message) {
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
