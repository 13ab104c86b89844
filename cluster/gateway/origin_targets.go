package gateway

import (
	"context"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// originTargets remembers the targets of the originated messages that a later leader may send again.
//
// A shard or node can get its first subscriber between two messages of a topic. It then has only the second
// message, and would accept the first from the next leader, out of order (I4, I14). A new target therefore
// first receives the origin keys of the earlier messages, without their content.
type originTargets struct {
	mu      sync.Mutex
	sources map[uint32]*routedOrigins
}

// maxRoutedOrigins limits routedOrigins while an unavailable target keeps a shard's Low from rising. The oldest
// message is then forgotten.
const maxRoutedOrigins = 128 << 10

// routedOrigins lists the messages of one shard from its Low upwards, in the order in which they were routed. That
// is not their sequence order, because a message can wait for its topic's shard or for its payload.
type routedOrigins struct {
	byTopic map[topicKey][]routedOrigin
	order   []topicKey      // one element for each message, oldest first
	listed  map[uint64]bool // by sequence
}

type routedOrigin struct {
	seq    uint64
	shards uint32 // identifies the slot map to which match refers
	match  *router.Match
	// unqueued means that the message has gone to no persistent session, and qos0 that it has gone to no shared queue.
	unqueued, qos0 bool
}

// fencedShards returns the shards whose sessions get a relayed QoS 0 message, from their queues or directly.
func (o *outgoing) fencedShards() []uint32 {
	if o.relaying && len(o.match.Nodes) > 0 {
		return o.match.Durable
	}
	return o.queueShards()
}

// covers reports whether the message is known to have gone to every target of o.
func (e routedOrigin) covers(o *outgoing) bool {
	return e.match == o.match && (!e.qos0 || o.msg.QoS == 0 && e.unqueued == (o.fencedShards() == nil))
}

// note records a message, and returns the earlier ones of its topic. The caller must not change them.
func (t *originTargets) note(o *outgoing, shards uint32) []routedOrigin {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sources == nil {
		t.sources = map[uint32]*routedOrigins{}
	}
	r := t.sources[o.origin.Shard]
	if r == nil {
		r = &routedOrigins{byTopic: map[topicKey][]routedOrigin{}, listed: map[uint64]bool{}}
		t.sources[o.origin.Shard] = r
	}
	r.dropBelow(o.origin.Low)
	key := topicKey{tenant: o.tenant, topic: string(o.msg.Topic)}
	earlier := r.byTopic[key]
	if r.listed[o.origin.Seq] {
		return nil // a resend, which follows those of the earlier messages
	}
	qos0 := o.msg.QoS == 0
	r.byTopic[key] = append(earlier, routedOrigin{o.origin.Seq, shards, o.match, qos0 && o.fencedShards() == nil, qos0})
	r.order, r.listed[o.origin.Seq] = append(r.order, key), true
	return earlier
}

// reset forgets all messages, because a restore may bring others with the same sequence numbers.
func (t *originTargets) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sources = nil
}

func (r *routedOrigins) dropBelow(low uint64) {
	for ; len(r.order) > 0; r.order = r.order[1:] {
		list := r.byTopic[r.order[0]]
		switch {
		case list[0].seq >= low && len(r.order) < maxRoutedOrigins:
			return
		case len(list) == 1:
			delete(r.byTopic, r.order[0])
		default:
			r.byTopic[r.order[0]] = list[1:]
		}
		delete(r.listed, list[0].seq)
	}
}

// fenceNewTargets makes each new target of an originated message discard the earlier messages of the topic
// that were not meant for it.
func (gw *Gateway) fenceNewTargets(ctx context.Context, o *outgoing, p *pendingPublish) {
	earlier := gw.order.targets.note(o, o.routing.Shards())
	if len(earlier) == 0 || earlier[len(earlier)-1].covers(o) {
		return
	}
	shards := o.fencedShards()
	if o.msg.QoS > 0 {
		shards = slices.Concat(o.match.Durable, o.match.Shares)
	}
	for _, shard := range shards {
		missed := func(e routedOrigin) bool {
			return e.shards == o.routing.Shards() && !o.storedIn(shard) &&
				(e.unqueued || !slices.Contains(e.match.Durable, shard)) && (e.qos0 || !slices.Contains(e.match.Shares, shard))
		}
		for _, fence := range o.fences(earlier, missed) {
			gw.routeToShard(ctx, shard, fence, 0, p)
		}
	}
	anyQoS0 := slices.ContainsFunc(earlier, func(e routedOrigin) bool { return e.qos0 }) // it is forwarded to persistent sessions too
	for _, r := range o.match.Nodes {
		same := func(n router.NodeRoute) bool {
			return (n.Transient || !r.Transient) && n.Node == r.Node && n.Incarnation == r.Incarnation
		}
		missed := func(e routedOrigin) bool {
			return (r.Transient || anyQoS0) && !slices.ContainsFunc(e.match.Nodes, same)
		}
		for _, fence := range o.fences(earlier, missed) {
			gw.routeToNode(ctx, r, fence, p)
		}
	}
}

// fences returns an empty message for each earlier one that a target has missed since the last one it was sent.
func (o *outgoing) fences(earlier []routedOrigin, missed func(routedOrigin) bool) []*outgoing {
	var fences []*outgoing
	for _, e := range slices.Backward(earlier) {
		if !missed(e) {
			break
		}
		m := &command.Message{Topic: o.msg.Topic}
		fences = append(fences, &outgoing{
			tenant: o.tenant, msg: m, raw: m.Append(nil), routing: o.routing, inc: o.inc, keyOnly: true,
			origin: command.OriginKey{Shard: o.origin.Shard, Seq: e.seq, Low: o.origin.Low},
		})
	}
	return fences
}
