package group

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// SlotShard returns the shard that holds a slot. The lanes must be open.
func (gs *Set) SlotShard(slot uint16) uint32 { return (*gs.slots.Load())[slot] }

// SessionShard returns the shard that holds a session.
func (gs *Set) SessionShard(k command.SessionKey) uint32 {
	return gs.SlotShard(router.Slot(k.Tenant, k.ClientID))
}

// TopicShard returns the shard that a topic belongs to.
func (gs *Set) TopicShard(tenant string, topic []byte) uint32 {
	return gs.SlotShard(router.SlotBytes(tenant, topic))
}
