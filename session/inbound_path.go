package session

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A retained QoS 0 message passes through the shard of its topic, and may then wait in a session queue. A
// non-retained one is forwarded directly. To keep their order (I4), a connection changes the path of a topic only
// once: from its first retained QoS 0 message on, all of them pass through the shard.

// maxShardTopics is the number of recently used topics for which a connection remembers that.
const maxShardTopics = 1024

// shardTopics holds the hashes of those topics. A collision only sends a message on the slower path.
type shardTopics struct {
	recent, older map[uint32]bool
}

func (s *shardTopics) has(hash uint32) bool { return s != nil && (s.recent[hash] || s.older[hash]) }

func (s *shardTopics) add(hash uint32) {
	if s.recent == nil || len(s.recent) >= maxShardTopics {
		s.recent, s.older = map[uint32]bool{}, s.recent
	}
	s.recent[hash] = true
}

// choosePath sets the fields of a message that select its path. It runs on the reader.
func (r *retaining) choosePath(m *command.Message) {
	if m.ViaShard, m.AfterDirect = false, false; m.QoS > 0 {
		return
	}
	hash := topicHash(m.Topic)
	known := r.viaShard.has(hash)
	if !known && !m.Retain {
		r.direct |= topicBit(hash)
		return
	}
	m.ViaShard, m.AfterDirect = true, !known && r.direct&topicBit(hash) != 0
	if r.viaShard == nil {
		r.viaShard = new(shardTopics)
	}
	r.viaShard.add(hash)
}

// follows reports whether a non-retained QoS 0 message passes through the shard of its topic.
func (r *retaining) follows(topic []byte) bool {
	return r.viaShard != nil && r.viaShard.has(topicHash(topic))
}
