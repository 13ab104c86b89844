package publish

import (
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Fence is a marker without content. It makes a target discard an originated message that was not meant for it.
//
// A shard or node can get its first subscriber between two messages of a topic. It then has only the second
// message, and would accept the first from the next leader, out of order (I4, I14).
type Fence struct {
	Target
	Origin command.OriginKey
}

// Fences remembers the targets of the originated messages that a later leader may send again.
type Fences struct {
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
	seq     uint64
	slotMap uint32 // identifies the slot map to which match refers
	plan    Plan
	match   Match
}

// Before records a message, and returns the fences that must precede it: one for each target that an earlier message
// of the topic would gain if it were sent again now.
func (f *Fences) Before(m *Message, key command.OriginKey, slotMap uint32, match Match) (fences []Fence) {
	if m.Plan.source == Client || m.Plan.source == Shard && m.QoS == 0 {
		return nil
	}
	earlier := f.note(topicKey{tenant: m.Tenant, topic: string(m.Topic)}, key, routedOrigin{key.Seq, slotMap, m.Plan, match})
	if len(earlier) == 0 {
		return nil
	}
	fenced := earlier[len(earlier)-1].match // the previous message has sent the fences for its own match
	if match == fenced || len(Plan{qos: 0}.gains(match, fenced))+len(Plan{qos: 1}.gains(match, fenced)) == 0 {
		return nil
	}
	for _, e := range earlier {
		for _, t := range e.plan.gains(match, fenced, e.match) {
			if t.Shard == 0 || e.slotMap == slotMap {
				fences = append(fences, Fence{t, command.OriginKey{Shard: key.Shard, Seq: e.seq, Low: key.Low}})
			}
		}
	}
	return fences
}

// gains returns the targets that a message has with one match, but with none of the others.
func (p Plan) gains(with Match, others ...Match) []Target {
	gained := slices.Collect(p.Targets(with).All)
	for _, other := range others {
		for had := range p.Targets(other).All {
			gained = slices.DeleteFunc(gained, func(t Target) bool { return t == had })
		}
	}
	return gained
}

// note records a message, and returns the earlier ones of its topic. The caller must not change them.
func (f *Fences) note(topic topicKey, key command.OriginKey, e routedOrigin) []routedOrigin {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.sources == nil {
		f.sources = map[uint32]*routedOrigins{}
	}
	r := f.sources[key.Shard]
	if r == nil {
		r = &routedOrigins{byTopic: map[topicKey][]routedOrigin{}, listed: map[uint64]bool{}}
		f.sources[key.Shard] = r
	}
	if r.dropBelow(key.Low); r.listed[key.Seq] {
		return nil // a resend, which follows those of the earlier messages
	}
	earlier := r.byTopic[topic]
	r.byTopic[topic], r.order, r.listed[key.Seq] = append(earlier, e), append(r.order, topic), true
	return earlier
}

// Reset forgets all messages, because a restore may bring others with the same sequence numbers.
func (f *Fences) Reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sources = nil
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
