package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

const (
	// namedLimit is the documented fan-out up to which the journal follows each recipient.
	namedLimit = 16
	// queueLimit is inbox.max_messages. Only one stream has enough messages to exceed it.
	queueLimit = 50
)

// stream is a publisher's messages on the topics below its name, and their consumers.
type stream struct {
	name   string
	qos    []byte // each message has one of these
	counts [2]int // messages in each round
	retain bool
	// expires gives the messages an expiry interval of 1 s.
	expires bool
	// retransmits makes the publisher break its connection once in each round, and resume its session.
	retransmits bool
	// burst sends the messages at once, which exceeds the journal's rate for one topic.
	burst     bool
	consumers []*consumer
}

func (s *stream) overflows() bool { return !s.burst && s.counts[0]+s.counts[1] > queueLimit }

func (s *stream) withinLimits() bool { return !s.burst && len(s.consumers) <= namedLimit }

// add adds a persistent session. In its filters, "~" stands for the name of the stream; the default is "~/#".
func (s *stream) add(qos byte, first, second conduct, filters ...string) *consumer {
	c := &consumer{
		name: fmt.Sprintf("%s-%d", s.name, len(s.consumers)), qos: qos, rounds: [2]conduct{first, second},
		conduct: notYetSubscribed,
	}
	if len(filters) == 0 {
		filters = []string{"~/#"}
	}
	for _, f := range filters {
		c.filters = append(c.filters, strings.ReplaceAll(f, "~", s.name))
	}
	s.consumers = append(s.consumers, c)
	return c
}

// addReader adds a persistent session that is always online and acknowledges everything.
func (s *stream) addReader(qos byte, filters ...string) *consumer {
	return s.add(qos, acknowledges, acknowledges, filters...)
}

// streamSet draws the workload of a run.
type streamSet struct {
	rng *rand.Rand
	all []*stream
}

func drawStreams(rng *rand.Rand) []*stream {
	set := &streamSet{rng: rng}
	set.addSessions()
	set.addShares()
	set.addLosses()
	set.addBroadcasts()
	return set.all
}

func (set *streamSet) stream(name string, qos ...byte) *stream {
	s := &stream{name: name, qos: qos, counts: [2]int{16, 14}}
	set.all = append(set.all, s)
	return s
}

func (set *streamSet) oneOf(list ...conduct) conduct { return list[set.rng.IntN(len(list))] }

// qos returns 1 or 2.
func (set *streamSet) qos() byte { return byte(1 + set.rng.IntN(2)) }

func (set *streamSet) addSessions() {
	s := set.stream("plain", 0, 1, 2)
	s.addReader(set.qos())
	s.addReader(set.qos()).clean = true

	s = set.stream("overlap", 1, 2)
	s.addReader(set.qos(), "~/#", "~/+")
	s.addReader(set.qos(), "~/#", "~/+").clean = true

	s = set.stream("offline", 1, 2)
	s.addReader(1)
	s.add(set.qos(), staysOffline, set.oneOf(staysOffline, acknowledges, ignores))

	s = set.stream("redelivery", 1, 2)
	s.addReader(1)
	s.add(set.qos(), ignores, set.oneOf(acknowledges, acknowledges, staysOffline, endsSession))

	s = set.stream("stuck", 1, 2)
	s.addReader(1)
	s.add(set.qos(), ignores, ignores).clean = set.rng.IntN(2) == 0

	s = set.stream("retransmitted", 2)
	s.retransmits, s.counts = true, [2]int{7, 7}
	s.addReader(set.qos())

	set.stream("downgrade", 0, 1, 2).add(0, staysOffline, acknowledges)

	s = set.stream("retained", 0, 1, 2)
	s.retain = true
	s.add(set.qos(), notYetSubscribed, set.oneOf(acknowledges, ignores), "~/0/#").clean = set.rng.IntN(2) == 0

	s = set.stream("random", 0, 1, 1, 2)
	for range 1 + set.rng.IntN(4) {
		first := set.oneOf(acknowledges, acknowledges, ignores, staysOffline)
		s.add(byte(set.rng.IntN(3)), first, set.oneOf(first, acknowledges, staysOffline, endsSession))
	}
}

func (set *streamSet) addShares() {
	const a, b = "$share/a/~/#", "$share/b/~/#"
	s := set.stream("workers", 0, 1, 2)
	s.counts = [2]int{8, 8} // the first session can get three copies of each
	s.addReader(set.qos(), a, b, "~/#")
	s.addReader(set.qos(), a)
	s.addReader(1, b).clean = true

	s = set.stream("failover", 1, 2)
	s.add(set.qos(), ignores, endsSession, a)
	s.addReader(1, a)
	s.add(1, staysOffline, set.oneOf(staysOffline, acknowledges), b)

	s = set.stream("waiting", 1, 2)
	s.retain = true
	s.add(1, staysOffline, set.oneOf(staysOffline, staysOffline, acknowledges, endsSession), a)
	s.add(1, notYetSubscribed, acknowledges, "~/0/#")
}

func (set *streamSet) addLosses() {
	set.stream("unmatched", 0, 1, 2)
	set.stream("$queue", 1, 2).counts = [2]int{3, 3} // the broker refuses these topics

	s := set.stream("lost", 1, 2)
	s.addReader(1)
	s.add(set.qos(), staysOffline, set.oneOf(endsSession, rejects))

	s = set.stream("expiry", 1, 2)
	s.expires, s.counts[1] = true, 0
	s.add(1, staysOffline, acknowledges)

	s = set.stream("overflow", 1)
	s.counts = [2]int{queueLimit + 10, 0}
	s.add(1, staysOffline, acknowledges)
}

func (set *streamSet) addBroadcasts() {
	s := set.stream("fleet", 0, 1, 1, 2)
	s.counts = [2]int{4, 4}
	cleanPercent := 50 * set.rng.IntN(3)
	for range []int{namedLimit - 2, namedLimit, 24, 36, 56}[set.rng.IntN(5)] {
		s.addReader(1).clean = set.rng.IntN(100) < cleanPercent
	}
	s.add(1, set.oneOf(acknowledges, ignores, staysOffline), acknowledges)
	s.add(1, set.oneOf(acknowledges, staysOffline), acknowledges, "$share/a/~/#")

	s = set.stream("burst", 0, 1)
	s.burst, s.counts = true, [2]int{0, 120}
	s.addReader(1).clean = true
}
