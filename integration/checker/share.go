package checker

import (
	"fmt"
	"slices"
	"sort"
	"time"
)

// share is one shared subscription: its members come and go. It is named by its whole filter, as the server
// does.
type share struct {
	filter  string
	topics  string
	members []*subscription
	clients []int32 // of members, each once
	facts   []fact
	// The queue certainly existed from since until a member drained it.
	since   int64
	drained *Event
}

// Stall is a time in which a share had a new message and a connected member, and no member received anything.
type Stall struct {
	Share string
	For   time.Duration
	// Fault tells that something was done to a node shortly before or meanwhile.
	Fault bool
}

// String is the stall in one line.
func (s Stall) String() string {
	text := s.For.Round(time.Millisecond).String()
	if s.Fault {
		text += " (fault)"
	}
	return text
}

const (
	// stallLimit is how long a share with a live member may stand still (I16), stallFault the same when a
	// node failed: its lease and 2 s.
	stallLimit = int64(5e9)
	stallFault = int64(7e9)
	// stallsKept is how many of the longest a report keeps.
	stallsKept = 5
)

// enter makes a subscription a member if its filter is a shared one.
func (x *index) enter(s *subscription, ci int32) {
	s.client = ci
	inner, shared := splitShare(s.filter)
	if !shared {
		return
	}
	s.topics = inner
	g := x.shares[s.filter]
	if g == nil {
		g = &share{filter: s.filter, topics: inner}
		x.shares[s.filter] = g
	}
	s.share = g
	g.members = append(g.members, s)
	if !slices.Contains(g.clients, ci) {
		g.clients = append(g.clients, ci)
	}
}

// own tells whether a client gets a topic by a subscription of its own, for which the order is promised.
func (x *index) own(ci int32, topic string) bool {
	list := x.candidates(ci, topic)
	return len(list) == 0 || slices.ContainsFunc(list, func(s *subscription) bool { return s.share == nil })
}

// fact is one message as a share saw it.
type fact struct {
	pub       *publish
	first     int64 // first reception by any member, 0: none
	receivers []receiver
}

// checkShares holds I16.
func (x *index) checkShares(r *Report, seen map[receptionKey]*reception) {
	names := make([]string, 0, len(x.shares))
	for name := range x.shares {
		names = append(names, name)
	}
	sort.Strings(names)
	for _, name := range names {
		g := x.shares[name]
		x.findLifetime(g)
		for pi := range x.pubs {
			p := &x.pubs[pi]
			if !matches(g.topics, p.Topic) {
				continue
			}
			list := x.receivers(g, seen, int32(pi))
			x.shareTwice(r, g, p, list)
			if p.QoS == 0 {
				continue // it enters no queue, and may be lost (E2)
			}
			f := fact{pub: p, receivers: list}
			if len(list) > 0 {
				f.first = list[0].rec.first.T
			}
			g.facts = append(g.facts, f)
		}
		for _, f := range g.facts {
			x.shareLost(r, g, f)
		}
		x.shareStalls(r, g)
	}
}

// receiver is a member that received a message by its share.
type receiver struct {
	client *client
	rec    *reception
}

// receivers lists them by the time of the first reception. A member that also has a subscription of its own
// to the topic is left out: nobody can tell which of the two a delivery follows from.
func (x *index) receivers(g *share, seen map[receptionKey]*reception, pi int32) []receiver {
	var list []receiver
	for _, ci := range g.clients {
		rec := seen[receptionKey{ci, pi}]
		if rec != nil && !x.own(ci, x.pubs[pi].Topic) {
			list = append(list, receiver{x.clients[ci], rec})
		}
	}
	slices.SortFunc(list, func(a, b receiver) int { return int(min(max(a.rec.first.T-b.rec.first.T, -1), 1)) })
	return list
}

// shareTwice checks that each further member that received a message has a reason.
func (x *index) shareTwice(r *Report, g *share, p *publish, list []receiver) {
	copies := 1 // that the publisher's sendings must explain
	for i := 1; i < len(list); i++ {
		before, now := list[i-1], list[i]
		first, d := before.rec.first, now.rec.first
		k, fence := before.client.conn(first.Conn), x.fenceAfter(before.client, before.rec, d.T)
		switch {
		case p.wrong:
			r.duplicate(publisherAtFault)
		case x.revived(before.client, p, before.rec, d):
			r.duplicate(restored)
		case slices.ContainsFunc(list[:i], func(v receiver) bool { return x.returned(v, d) }) && (fence == nil && first.QoS == 1 || p.again && p.QoS == 1):
			r.duplicate(subscriberLeft)
		case d.QoS < 2 && !onlyOnce(p) && x.heldUp(now.client, d, first.T):
			r.duplicate(inTransit)
		case p.QoS == 1 && copies < p.sendings(d.T):
			copies++
			r.duplicate(publisherResent)
		case fence == nil && x.rerouted(p, d):
			r.duplicate(failover)
			r.Rerouted++
		default:
			text := fmt.Sprintf("%s of %s went to %s and then to %s without a reason", message(d), g.filter, before.client.name, now.client.name)
			r.add("I16", text, p.Event, first, before.rec.ack, fence, k.closed, d)
		}
	}
}

// returned reports whether the broker may have lost a member's connection before d, while a QoS 1 copy was
// unacknowledged.
func (x *index) returned(v receiver, d *Event) bool {
	for rec := v.rec; rec != nil; rec = rec.next {
		k := v.client.conn(rec.first.Conn)
		if rec.first.QoS == 1 && x.fenceAfter(v.client, rec, d.T) == nil && (k.ended() <= d.T || x.impaired(k.Node, rec.first.T, d.T)) {
			return true
		}
	}
	return false
}

// reassigned reports whether a message may have been assigned to a member that did not take it before a time.
func (x *index) reassigned(g *share, p *publish, before int64) bool {
	if x.disturbed(p.T, before) {
		return true
	}
	meanwhile := func(at int64) bool { return at >= p.T-x.slack() && at <= before+x.slack() }
	return slices.ContainsFunc(g.clients, func(ci int32) bool {
		c := x.clients[ci]
		return c.cannotTake(p) || slices.ContainsFunc(c.unsubscribes, meanwhile) ||
			slices.ContainsFunc(c.conns, func(k *connection) bool { return meanwhile(k.ended()) })
	})
}

// heldUp tells whether d is a copy that a network held up: with QoS 1 to a member whose session the server
// took for ended before it gave the message to another, at since. The connection is older than that, a fault
// explains why its end was not seen, and nothing that the server said since came on it: no answer, and no
// message that was published later.
func (x *index) heldUp(c *client, d *Event, since int64) bool {
	if k := c.conn(d.Conn); k.End > since || !x.impaired(k.Node, k.T, d.T) {
		return false
	}
	if slices.ContainsFunc(c.fences[d.Conn], func(e *Event) bool { return e.T > since }) {
		return false
	}
	for i := sort.Search(len(x.events), func(i int) bool { return x.events[i].T >= since }); i < len(x.events); i++ {
		e := &x.events[i]
		if e.Kind != Deliver || e.Client != c.name || e.Conn != d.Conn {
			continue
		}
		if pi, known := x.pubOf[msgKey{e.Publisher, e.Topic, e.Seq}]; known && x.pubs[pi].T > since {
			return false
		}
	}
	return true
}

// message0 names a publish as message names its deliveries.
func message0(p *publish) string { return fmt.Sprintf("%s/%s#%d", p.Client, p.Topic, p.Seq) }

// shareStalls checks each period in which no member received a new message although one was waiting. An older
// message does not count if it may have been assigned to a member that is away, as I16 says.
func (x *index) shareStalls(r *Report, g *share) {
	facts, received := slices.Clone(g.facts), []int64{0}
	for _, f := range facts {
		if f.first != 0 {
			received = append(received, f.first)
		}
	}
	slices.Sort(received)
	waiting := slices.DeleteFunc(facts, func(f fact) bool { return f.first == 0 || !f.pub.acked() || f.first < f.pub.End })
	slices.SortFunc(waiting, func(a, b fact) int { return int(min(max(a.pub.End-b.pub.End, -1), 1)) })
	next := 0
	for i := 0; i+1 < len(received); i++ {
		from, to := received[i], received[i+1]
		for next < len(waiting) && waiting[next].pub.End < from {
			next++
		}
		if next < len(waiting) && waiting[next].pub.End < to {
			p := waiting[next].pub
			before := r.Count["I16"]
			if x.stall(r, g, p, max(p.End, x.liveSince(g, to)), to); r.Count["I16"] > before {
				continue
			}
		}
		if to-from <= stallLimit {
			continue
		}
		at := slices.IndexFunc(waiting[:next], func(f fact) bool { return f.first >= to && !x.reassigned(g, f.pub, to) })
		if at >= 0 {
			x.stall(r, g, waiting[at].pub, max(from, x.liveSince(g, to)), to)
		}
	}
}

// liveSince is since when one and the same member has been connected at a time; that time itself if there is
// none.
func (x *index) liveSince(g *share, at int64) int64 {
	since := at
	for _, s := range g.members {
		if s.sure > at || s.gone < at {
			continue
		}
		c := x.clients[s.client]
		for _, e := range c.conns {
			if !answered(e.Event) || e.End > at {
				continue
			}
			if end := c.closed[e.Conn]; end == nil || end.T >= at {
				since = min(since, max(e.End, s.sure))
			}
		}
	}
	return since
}

func (x *index) stall(r *Report, g *share, p *publish, from, to int64) {
	if to <= from {
		return
	}
	frozen := x.frozenIn(from, to)
	// Clients that did not run were disconnected for their silence, which is as good as a fault.
	s := Stall{Share: g.filter, For: time.Duration(to - from - frozen), Fault: x.disturbed(from, to)}
	limit := stallLimit
	if s.Fault {
		limit = stallFault
	}
	if int64(s.For) > limit+x.standstill {
		r.add("I16", fmt.Sprintf("%s stood still for %v although a member was connected and %s waited", g.filter, s.For.Round(time.Millisecond), message0(p)), p.Event)
	}
	r.Stalls = append(r.Stalls, s)
	slices.SortFunc(r.Stalls, func(a, b Stall) int { return int(min(max(b.For-a.For, -1), 1)) })
	r.Stalls = r.Stalls[:min(len(r.Stalls), stallsKept)]
}
