package publish

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Match answers the questions about a topic's subscribers that precede a Plan.
type Match struct{ routes *router.Match }

// MatchOf returns the Match for the routes of a topic.
func MatchOf(routes *router.Match) Match { return Match{routes} }

// HasShares reports whether a shared subscription or a stream matches.
func (m Match) HasShares() bool { return len(m.routes.Shares) > 0 }

// HasStream reports whether a stream matches. Its route is a shared subscription without members.
func (m Match) HasStream() bool { return slices.ContainsFunc(m.routes.Groups, isStream) }

func isStream(g router.ShareRoute) bool { return router.IsStream(g.Name) }

// SessionShards returns the shards with a matching session queue.
func (m Match) SessionShards() []uint32 { return m.routes.Durable }

// ShareShards returns the shards with a matching shared subscription or stream.
func (m Match) ShareShards() []uint32 { return m.routes.Shares }

// AnyShard reports whether a shard with a matching queue or stream passes a test.
func (m Match) AnyShard(test func(shard uint32) bool) bool {
	return slices.ContainsFunc(m.routes.Durable, test) || slices.ContainsFunc(m.routes.Shares, test)
}

// Targets are the shards and nodes that get a message. The methods with a yield function are iterators.
type Targets struct {
	plan   Plan
	routes *router.Match
}

// Targets returns where a message with this plan goes.
func (p Plan) Targets(m Match) Targets {
	if !p.has(command.OnlyStreams) {
		return Targets{p, m.routes}
	}
	// The message has expired. Only the shard of a shared queue knows whether it keeps it as a dead letter.
	kept := &router.Match{Groups: m.routes.Groups, Shares: m.routes.Shares}
	if p.qos == 0 {
		kept.Groups = slices.DeleteFunc(slices.Clone(kept.Groups), func(g router.ShareRoute) bool { return !isStream(g) })
	}
	return Targets{p, kept}
}

func (t Targets) sessionShards() []uint32 {
	if t.plan.qos > 0 || t.plan.has(command.ToInboxesQoS0) || t.plan.has(command.ToConnected) && len(t.routes.Nodes) > 0 {
		return t.routes.Durable
	}
	return nil
}

// Shards yields each shard whose commit the outcome waits for, with the flags of its command. A shard gets only one
// command, because it applies an origin key only once.
func (t Targets) Shards(yield func(uint32, command.PublishFlags) bool) {
	sessions, shared := t.sessionShards(), t.routes.Shares
	if t.plan.qos == 0 {
		shared = t.streams(nil, true)
	}
	for len(sessions)+len(shared) > 0 { // both lists are sorted
		shard, flags := uint32(0), t.plan.to&command.OnlyStreams
		if len(sessions) > 0 && (len(shared) == 0 || sessions[0] <= shared[0]) {
			shard, sessions = sessions[0], sessions[1:]
			flags |= command.ToInboxes | t.plan.to&(command.ToInboxesQoS0|command.ToConnected)
		}
		if len(shared) > 0 && (shard == 0 || shared[0] == shard) {
			shard, shared, flags = shared[0], shared[1:], flags|command.ToShares
		}
		if !yield(shard, withDropRules(flags)) {
			return
		}
	}
}

// Offers yields the shards of the streams that get a client's QoS 0 message. The outcome does not wait for them, so
// that a shard without a leader does not hold up the subscribers.
func (t Targets) Offers(yield func(uint32, command.PublishFlags) bool) {
	for _, shard := range t.streams(make([]uint32, 0, 8), false) {
		if !yield(shard, withDropRules(command.ToShares)) {
			return
		}
	}
}

// streams appends the shards of a QoS 0 message's streams: those for which its outcome waits, or the others.
func (t Targets) streams(shards []uint32, awaited bool) []uint32 {
	for _, g := range t.routes.Groups {
		if t.plan.qos == 0 && isStream(g) && !t.plan.has(command.Unstreamed) &&
			awaited == (t.plan.source != Client || g.Filter == router.DelayedFilter) {
			shards = append(shards, g.Shard)
		}
	}
	return slices.Compact(shards)
}

// Nodes yields the nodes that get a forward for their non-shared subscribers. To a session that gets a relayed QoS 0
// message from its queue, the forward announces it.
func (t Targets) Nodes(yield func(router.NodeRoute) bool) {
	for _, r := range t.routes.Nodes {
		if (r.Transient || t.plan.qos == 0 && r.Any) && !yield(r) {
			return
		}
	}
}

// Groups yields the shared subscriptions of which one connected member gets a forward. Only QoS 0 bypasses their queues.
func (t Targets) Groups(yield func(*router.ShareRoute) bool) {
	for i := range t.routes.Groups {
		if g := &t.routes.Groups[i]; t.plan.qos == 0 && len(g.Nodes) > 0 && !yield(g) {
			return
		}
	}
}

// Target is a shard, or else the process of a node.
type Target struct {
	Shard       uint32
	Node        string
	Incarnation uint64
}

// All yields Shards and Nodes.
func (t Targets) All(yield func(Target) bool) {
	for shard := range t.Shards {
		if !yield(Target{Shard: shard}) {
			return
		}
	}
	t.Nodes(func(r router.NodeRoute) bool { return yield(Target{Node: r.Node, Incarnation: r.Incarnation}) })
}

// HasNode reports whether Nodes has a node.
func (t Targets) HasNode(node string) bool {
	for r := range t.Nodes {
		if r.Node == node {
			return true
		}
	}
	return false
}

// Outcome returns the outcome of a message that has reached all its targets. Its NoTargets is NoSubscription if no
// route matches, although an offline session may have a QoS 0 subscription, which has no route.
func (t Targets) Outcome(stored Stored) session.Outcome {
	switch full := stored.Code == command.Full; {
	case stored.Repeat != nil:
		return session.Outcome{Err: stored.Repeat}
	case stored.Path != Relay:
	case full && t.plan.AtMostOnce():
		return session.Outcome{Code: mqtt.QuotaExceeded, Reason: "no_leader"}
	case full:
		return session.Outcome{Code: mqtt.QuotaExceeded}
	case len(t.routes.Groups) == 0 && Targets{Plan{qos: 1}, t.routes}.count() == 0:
		return session.Outcome{Code: mqtt.NoMatchingSubscribers, NoTargets: session.NoSubscription}
	default: // the leader of the topic's shard reports the targets
		return session.Outcome{}
	}
	out := session.Outcome{Routed: true, Targets: t.count()}
	switch {
	case out.Targets > 0:
	case Match{t.routes}.HasStream():
		out.NoTargets = session.OnlyStreams
	case t.plan.qos > 0:
		out.Code, out.NoTargets = mqtt.NoMatchingSubscribers, session.NoSubscription
	case t.routes.Empty():
		out.NoTargets = session.NoSubscription
	default:
		out.NoTargets = session.SubscribersOffline
	}
	if stored.Code == command.Full && t.plan.qos > 0 {
		out.Code = mqtt.QuotaExceeded
	}
	return out
}

// count returns the number of targets that write a record to the journal. It does not follow a message into a stream.
func (t Targets) count() uint32 {
	n, last := len(t.sessionShards()), uint32(0)
	for range t.Nodes {
		n++
	}
	for range t.Groups {
		n++
	}
	for _, g := range t.routes.Groups {
		if t.plan.qos > 0 && g.Shard != last && !isStream(g) {
			n, last = n+1, g.Shard
		}
	}
	return uint32(n)
}
