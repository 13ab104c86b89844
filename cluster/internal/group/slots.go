package group

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// These methods use the current Routing, so the lanes must be open. A split can outdate their result at any
// time. A caller that also needs a lane or reads the shard must use one Routing for both.

// SlotShard returns the shard that holds a slot.
func (gs *Set) SlotShard(slot uint16) uint32 { return gs.Routing().SlotShard(slot) }

// SessionShard returns the shard that holds a session.
func (gs *Set) SessionShard(k command.SessionKey) uint32 { return gs.Routing().SessionShard(k) }

// TopicShard returns the shard that a topic belongs to.
func (gs *Set) TopicShard(tenant string, topic []byte) uint32 {
	return gs.Routing().TopicShard(tenant, topic)
}
