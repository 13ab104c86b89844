package state

import (
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/router"
)

// partition is a queue that gets publishes by a route of its own: one of a shared subscription or of a stream.
type partition struct {
	queue
	name  string // as routes show it: marked with the partition
	part  router.Partition
	route *route
	nodes []router.ShareNode // where its members are, sorted
	dedup *dedupWindow       // nil until it has an ID
	feed  *feed              // nil unless it belongs to a consumer group
}

// addRoute adds a partition to the shard's queues and to the route of its filter.
func (p *partition) addRoute(s *Shard, filter string) {
	s.queues.byID[p.sid] = &p.queue
	p.route = s.routeOf(p.tenant, filter)
	s.touchRoute(p.tenant, p.route)
	l := p.route.makeLive()
	at, _ := slices.BinarySearchFunc(l.groups, p.name, func(o *partition, n string) int { return strings.Compare(o.name, n) })
	l.groups = slices.Insert(l.groups, at, p)
}

// deleteWithRoute is the opposite of addRoute, and deletes all that the partition has stored.
func (p *partition) deleteWithRoute(s *Shard) {
	s.touchRoute(p.tenant, p.route)
	l := p.route.makeLive()
	l.groups = slices.DeleteFunc(l.groups, func(o *partition) bool { return o == p })
	p.forgetIDs(s)
	p.delete(s)
}

// levelKeyedRoutes is the feature level from which routes have the order keys of queues.
const levelKeyedRoutes = 26

// group is the partition as routes show it.
func (p *partition) group(s *Shard) router.ShareGroup {
	g := router.ShareGroup{Name: p.name}
	sh, isShare := p.kind.(*share)
	if isShare && sh.keyOrder() != nil && s.settings.FeatureLevel >= levelKeyedRoutes {
		g.Keyed, g.KeyLevels = true, uint64(sh.keyOrder().levels)
	}
	switch {
	case p.feed != nil:
		g.Name = router.ConsumerGroupPrefix + p.name
	case isShare && sh.options().ExplicitAck: // a QoS 0 message would have no answer topic
	default:
		g.Nodes = append(g.Nodes, p.nodes...)
	}
	return g
}

// touchKeyedRoutes must precede a change of the feature level, which may add the order keys to the routes.
func (s *Shard) touchKeyedRoutes() {
	for sh := range s.shares.all {
		if sh.keyOrder() != nil {
			s.touchRoute(sh.tenant, sh.route)
		}
	}
}
