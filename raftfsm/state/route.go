package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/router"
)

// route counts the subscribers of one filter in this shard: what the gateways'
// route tables are fed with.
//
// Devices often have filters of their own, so there may be a route for every subscription. It fits in 48 bytes.
type route struct {
	filter    string
	live      *liveRoute // nil while only offline sessions have the filter
	exact     *sub       // see tenant.startMatching
	subs      int32      // all subscriptions
	queueing  int32      // of durable sessions, with QoS above 0
	indexHash uint32     // belongs to routeIndex
	touched   bool       // in the list of the entry that is being applied
	left      bool       // empty, and counted in tenant.leftRoutes
	// shared marks the placeholder that holds the filter and the fence of one member of a shared subscription.
	// It is in no index and counts nothing, because the share has the real route.
	shared bool
}

// liveRoute is the part of a route that the plain subscriptions of offline sessions do not need.
type liveRoute struct {
	nodes  []routeNode
	first  [1]routeNode // saves an allocation for nodes
	groups []*partition // sorted by name
	fence  uint64       // see sub.fence
}

// makeLive returns r.live, which it creates if necessary. routeChanges releases it once it is empty.
func (r *route) makeLive() *liveRoute {
	if r.live == nil {
		r.live = new(liveRoute)
		r.live.nodes = r.live.first[:0]
	}
	return r.live
}

func (r *route) unused() bool { return r.subs == 0 && (r.live == nil || len(r.live.groups) == 0) }

// routeNode counts the connected subscribers on a process of a node.
type routeNode struct {
	owner          *owner
	any, transient int32
}

// touchedRoute is a route as it was before the entry that is being applied.
type touchedRoute struct {
	tenant *tenant
	r      *route
	was    router.RouteChange
}

// keptTouchedRoutes bounds the scratch space that stays allocated after an entry has touched many routes.
const keptTouchedRoutes = 4096

// routeOf finds or makes the record of a filter.
func (s *Shard) routeOf(t *tenant, filter string) *route {
	r := t.routes.get(filter)
	if r == nil {
		r = &route{filter: strings.Clone(filter)}
		t.routes.add(r)
	}
	if r.left {
		r.left = false
		t.leftRoutes--
	}
	return r
}

func (s *Shard) touchRoute(t *tenant, r *route) {
	if r.touched {
		return
	}
	r.touched = true
	s.touchedRoutes = append(s.touchedRoutes, touchedRoute{tenant: t, r: r, was: r.record(s, t)})
}

// count adds (n = 1) or takes away (n = -1) a subscription of its session as it is now.
func (s *Shard) countRoute(u *sub, n int32) {
	r := u.route
	if r.shared { // the share has the route
		return
	}
	s.touchRoute(u.sess.tenant, r)
	if u.sess.durable && u.bits.queues() {
		r.queueing += n
	}
	o := u.sess.owner
	if o == nil {
		return
	}
	l := r.makeLive()
	i := slices.IndexFunc(l.nodes, func(rn routeNode) bool { return rn.owner == o })
	if i < 0 {
		i = len(l.nodes)
		l.nodes = append(l.nodes, routeNode{owner: o})
	}
	rn := &l.nodes[i]
	rn.any += n
	if !u.sess.durable || !u.bits.queues() {
		rn.transient += n
	}
	if rn.any == 0 {
		l.nodes = slices.Delete(l.nodes, i, i+1)
	}
}

// countRoutes does countRoute for all subscriptions of a session.
func (s *Shard) countRoutes(ss *session, n int32) {
	for _, u := range ss.subs {
		s.countRoute(u, n)
	}
}

// view is the record's list of nodes, sorted.
func (l *liveRoute) view() []router.NodeRoute {
	if len(l.nodes) == 0 {
		return nil
	}
	out := make([]router.NodeRoute, 0, len(l.nodes))
	for _, rn := range l.nodes {
		out = append(out, router.NodeRoute{Node: rn.owner.key.node, Incarnation: rn.owner.key.incarnation, Any: rn.any > 0, Transient: rn.transient > 0})
	}
	slices.SortFunc(out, func(a, b router.NodeRoute) int {
		if c := strings.Compare(a.Node, b.Node); c != 0 {
			return c
		}
		return cmp.Compare(a.Incarnation, b.Incarnation)
	})
	return out
}

func (r *route) record(s *Shard, t *tenant) router.RouteChange {
	c := router.RouteChange{Tenant: t.name, Filter: r.filter, Durable: r.queueing > 0}
	l := r.live
	if l == nil {
		return c
	}
	c.Nodes = l.view()
	var connected int32
	for _, rn := range l.nodes {
		connected += rn.any - rn.transient
	}
	c.FanOut = router.RoundFanOut(uint32(connected))
	for _, p := range l.groups {
		c.Groups = append(c.Groups, p.group(s))
	}
	return c
}

// routeChanges ends the routes' part of an entry: the records that differ from
// what they were before it, sorted.
func (s *Shard) routeChanges() []router.RouteChange {
	if len(s.touchedRoutes) == 0 {
		return nil
	}
	var out []router.RouteChange
	for _, t := range s.touchedRoutes {
		t.r.touched = false
		now := t.r.record(s, t.tenant)
		if len(now.Nodes) == 0 && len(now.Groups) == 0 {
			t.r.live = nil
		}
		if t.r.unused() {
			t.tenant.routes.remove(t.r)
		}
		if now.Durable != t.was.Durable || now.FanOut != t.was.FanOut ||
			!slices.Equal(now.Nodes, t.was.Nodes) || !slices.EqualFunc(now.Groups, t.was.Groups, router.ShareGroup.Equal) {
			out = append(out, now)
		}
	}
	clear(s.touchedRoutes)
	if s.touchedRoutes = s.touchedRoutes[:0]; cap(s.touchedRoutes) > keptTouchedRoutes {
		s.touchedRoutes = nil
	}
	sortRoutes(out)
	return out
}

func sortRoutes(rs []router.RouteChange) {
	slices.SortFunc(rs, func(a, b router.RouteChange) int {
		if c := strings.Compare(a.Tenant, b.Tenant); c != 0 {
			return c
		}
		return strings.Compare(a.Filter, b.Filter)
	})
}
