package checker

import (
	"fmt"
	"math"
	"slices"
	"sort"
)

// index is a history made searchable. Building it is one sort and one pass.
type index struct {
	timeline
	events []Event // sorted by T

	pubs  []publish
	pubOf map[msgKey]int32

	clients  []*client
	clientOf map[string]int32

	shares  map[string]*share // by filter, $share included
	faults  []*Event
	frozen  []*Event
	reads   []*Event
	dropped []*Event
	denials []*Event
	full    []*Event // of kind RetainedFull
	// tenures has the changes of each key, and observed the events of kind Observed.
	tenures  map[string][]tenure
	observed []*Event
	// streamEvents have an index of their own.
	streamEvents []*Event
	// commandEvents are those of command.go, which also reads backups.
	commandEvents, backups []*Event
	// matching caches the subscriptions of a client that match a topic, interest the clients that have any.
	matching map[matchKey][]*subscription
	interest map[string][]int32
}

type msgKey struct {
	publisher, topic string
	seq              uint64
}

type matchKey struct {
	client int32
	topic  string
}

// publish is one message.
type publish struct {
	*Event
	again  bool     // its publisher sent it more than once
	resent []*Event // each time
	wrong  bool     // and broke the protocol in doing so
	will   bool     // the server publishes it, if at all
	// owed is since when the subscribers are known to be owed the message, or forever.
	owed      int64
	delivered *Event // its first delivery without RETAIN to any client
	read      *Event // its first delivery with RETAIN
}

// answeredAt returns when a publish was acknowledged, or forever.
func (p *publish) answeredAt() int64 {
	if p.acked() {
		return p.End
	}
	return forever
}

// sendings counts how often the publisher had sent the message before a time.
func (p *publish) sendings(before int64) int {
	n := 1
	for _, e := range p.resent {
		if e.T < before {
			n += 1 + int(e.Count)
		}
	}
	return n
}

// overtakenBy reports whether the publisher itself sent q before p. A client that has just reconnected may send
// new messages before it resends old ones, and may resend in any order; eclipse/paho.mqtt.golang does both. The
// server keeps the order in which it receives them (v5:4.6).
func (p *publish) overtakenBy(q *publish) bool {
	if q.T < p.T { // the first write of p failed, so its resend is the first that the history has
		return true
	}
	for _, e := range append([]*Event{q.Event}, q.resent...) {
		before := func(s *Event) bool { return s.Conn == e.Conn && s.T < e.T }
		after := func(s *Event) bool { return s.T > e.T }
		if !before(p.Event) && !slices.ContainsFunc(p.resent, before) && slices.ContainsFunc(p.resent, after) {
			return true
		}
	}
	return false
}

// client is one session id over the whole run.
type client struct {
	name         string
	conns        []*connection // by invoke
	session      int32         // of the last connection
	limited      bool          // a connection has a Maximum Packet Size
	closed       map[int32]*Event
	subs         []*subscription
	fences       map[int32][]*Event // per connection: subscribes and unsubscribes that returned, by invoke
	unsubscribes []int64
	acks         bool // it records what it acknowledges
	drained      *Event
	model        sessionModel
}

// subscription is the life of one filter in one session. It may hold from born on and surely holds from sure
// on; it surely holds until ending and may hold until gone.
type subscription struct {
	ev         *Event
	filter     string
	topics     string // what filter matches: for a shared one the part after the share's name
	share      *share // nil: not shared
	client     int32
	qos        byte
	born, sure int64
	ending     int64
	gone       int64
	// discarded is when the session ended with whatever it had queued, and discardedBy says why.
	discarded   int64
	discardedBy row
}

const forever = math.MaxInt64

func newIndex(events []Event, standstill int64) (*index, error) {
	x := &index{events: slices.Clone(events), pubOf: map[msgKey]int32{}, clientOf: map[string]int32{}, matching: map[matchKey][]*subscription{}, interest: map[string][]int32{}, shares: map[string]*share{}}
	sort.SliceStable(x.events, func(i, j int) bool { return x.events[i].T < x.events[j].T })
	x.timeline = newTimeline(x.events, standstill)
	x.indexChanges()
	x.capExpiry()
	for i := range x.events {
		if err := x.add(&x.events[i]); err != nil {
			return nil, err
		}
	}
	for _, c := range x.clients {
		c.link()
	}
	return x, nil
}

func (x *index) client(name string) *client {
	i, ok := x.clientOf[name]
	if !ok {
		i = int32(len(x.clients))
		x.clientOf[name] = i
		x.clients = append(x.clients, &client{name: name, closed: map[int32]*Event{}, fences: map[int32][]*Event{}})
	}
	return x.clients[i]
}

func (x *index) add(e *Event) error {
	switch {
	case e.End != 0 && e.End < e.T:
		return fmt.Errorf("history: %s of %s returned at %d before it was invoked at %d", e.Kind, e.Client, e.End, e.T)
	case e.Stream != nil:
		x.streamEvents = append(x.streamEvents, e)
		return nil
	case e.Command != nil:
		x.commandEvents = append(x.commandEvents, e)
		return nil
	}
	switch e.Kind {
	case Publish:
		key := msgKey{e.Client, e.Topic, e.Seq}
		if _, twice := x.pubOf[key]; twice {
			return fmt.Errorf("history: publish %d of %s to %s stands there twice", e.Seq, e.Client, e.Topic)
		}
		x.pubOf[key] = int32(len(x.pubs))
		p := publish{Event: e}
		p.owed = p.answeredAt()
		x.pubs = append(x.pubs, p)
	case Resent:
		i, ok := x.pubOf[msgKey{e.Client, e.Topic, e.Seq}]
		if !ok {
			return fmt.Errorf("history: %s sent %d to %s again, which it never sent", e.Client, e.Seq, e.Topic)
		}
		x.pubs[i].again, x.pubs[i].wrong = true, x.pubs[i].wrong || e.Err != ""
		x.pubs[i].resent = append(x.pubs[i].resent, e)
		if p := &x.pubs[i]; p.QoS == 1 && p.Code >= refused {
			p.End, p.Code = 0, 0 // the original may still take effect (U1)
		}
	case Connect:
		x.client(e.Client).connect(e, &x.timeline)
		if e.WillTopic != "" {
			return x.addWill(e)
		}
	case Closed:
		x.client(e.Client).close(e)
	case Subscribe, Unsubscribe:
		if s := x.client(e.Client).subscribe(e); s != nil {
			x.enter(s, x.clientOf[e.Client])
		}
	case Deliver:
		x.client(e.Client)
	case Acked:
		x.client(e.Client).acks = true
	case Drained:
		x.client(e.Client).drained = e
	case RetainedRead:
		x.client(e.Client)
		x.reads = append(x.reads, e)
	case Fault:
		x.faults = append(x.faults, e)
	case Frozen:
		x.frozen = append(x.frozen, e)
	case Dropped:
		x.dropped = append(x.dropped, e)
	case Restore:
		for _, c := range x.clients {
			c.restore(x.rollbacks[x.era(e.T)])
		}
	case RetainedFull:
		x.full = append(x.full, e)
	case Deny:
		x.denials = append(x.denials, e)
	case Changed, Observed:
		if e.Change == nil {
			return fmt.Errorf("history: %s of %s names no key", e.Kind, e.Client)
		}
		if e.Kind == Observed {
			x.observed = append(x.observed, e)
		}
	case Backup:
		x.backups = append(x.backups, e)
	case NoQuorum:
	default:
		return fmt.Errorf("history: unknown kind %q", e.Kind)
	}
	return nil
}

// subscribe begins or ends subscriptions and returns the one that it begins. A new SUBSCRIBE to a filter
// replaces the granted QoS and leaves no gap.
func (c *client) subscribe(e *Event) *subscription {
	ok := e.End != 0 && e.Err == ""
	if ok {
		c.fences[e.Conn] = append(c.fences[e.Conn], e)
	}
	if e.Kind == Unsubscribe {
		c.unsubscribes = append(c.unsubscribes, e.T)
		for _, s := range c.subs {
			if s.filter == e.Topic && s.gone == forever {
				s.ending = min(s.ending, e.T)
				if ok {
					s.gone = e.End
				}
			}
		}
		return nil
	}
	if ok && e.Code >= refused {
		return nil
	}
	s := &subscription{ev: e, filter: e.Topic, topics: e.Topic, qos: e.Code, born: e.T, sure: forever, ending: forever, gone: forever, discarded: forever}
	if ok {
		s.sure = e.End
	} else {
		s.qos = e.QoS
	}
	for _, old := range c.subs {
		if !ok || old.filter != s.filter || old.ending != forever {
			continue
		}
		old.ending, old.gone = e.T, e.End
		if old.qos > 0 {
			s.sure = min(s.sure, old.sure)
		}
	}
	c.subs = append(c.subs, s)
	return s
}

// connect ends the subscriptions of a session that this CONNECT found gone or discarded.
func (c *client) connect(e *Event, t *timeline) {
	verdict, surely := c.model.connect(e, t)
	if verdict != mustBePresent && !answered(e) || answered(e) && !e.Present {
		c.session++
	}
	c.conns = append(c.conns, &connection{Event: e, verdict: verdict, session: c.session})
	c.limited = c.limited || e.MaxPacket != 0
	switch {
	case !answered(e) && verdict != mustBePresent && (e.Clean || surely != forever):
		c.end(min(e.T, surely), forever, sessionEnded)
	case answered(e) && (verdict == mustBeAbsent || verdict == mayBePresent && !e.Present):
		c.end(min(e.T, surely), e.End, sessionEnded)
	}
}

// close ends the subscriptions of a clean session with its connection.
func (c *client) close(e *Event) {
	c.closed[e.Conn] = e
	if c.model.close(e) {
		c.end(e.T, e.T, cleanSession)
	}
}

// end ends the session. Its subscriptions certainly held until surely, and are gone from gone on.
func (c *client) end(surely, gone int64, why row) {
	for _, s := range c.subs {
		s.ending, s.gone = min(s.ending, surely), min(s.gone, gone)
		if s.discarded == forever {
			s.discarded, s.discardedBy = surely, why
		}
	}
}

// restore makes everything uncertain that the session has changed since the backup began. Packet IDs and the
// order of deliveries start anew.
func (c *client) restore(b rollback) {
	c.session++
	c.model.restore(b)
	for _, s := range c.subs {
		if s.gone > b.backup && c.conn(s.ev.Conn).Expiry != 0 {
			s.gone = forever
		}
		if s.sure > b.backup && s.discarded == forever {
			s.ending, s.discarded, s.discardedBy = min(s.ending, b.at), b.at, restored
		}
	}
}

func answered(e *Event) bool { return e.End != 0 && e.Err == "" }

// candidates returns the subscriptions of a client that match a topic.
func (x *index) candidates(ci int32, topic string) []*subscription {
	key := matchKey{ci, topic}
	if list, ok := x.matching[key]; ok {
		return list
	}
	var list []*subscription
	for _, s := range x.clients[ci].subs {
		if matches(s.topics, topic) {
			list = append(list, s)
		}
	}
	x.matching[key] = list
	return list
}

// interested returns the clients that ever had a subscription that matches a topic.
func (x *index) interested(topic string) []int32 {
	if list, ok := x.interest[topic]; ok {
		return list
	}
	var list []int32
	for ci := range x.clients {
		if len(x.candidates(int32(ci), topic)) > 0 {
			list = append(list, int32(ci))
		}
	}
	x.interest[topic] = list
	return list
}

// denial returns the row by which the ACL keeps the messages of a topic from all subscribers, or "".
func (x *index) denial(topic string) row {
	for _, e := range x.denials {
		switch {
		case !matches(e.Topic, topic):
		case row(e.Exception) == deniedSilently:
			return deniedSilently
		default:
			return denied
		}
	}
	return ""
}

// frozenIn is for how many ns the clients could do nothing between two times.
func (x *index) frozenIn(from, to int64) (ns int64) {
	for _, e := range x.frozen {
		ns += max(min(e.End, to)-max(e.T, from), 0)
	}
	return ns
}
