package group

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// SlotShard, SessionShard and TopicShard say where things live.
func (gs *Set) SlotShard(slot uint16) uint32 { return (*gs.slots.Load())[slot] }

func (gs *Set) SessionShard(k command.SessionKey) uint32 {
	return gs.SlotShard(router.Slot(k.Tenant, k.ClientID))
}

func (gs *Set) TopicShard(tenant string, topic []byte) uint32 {
	return gs.SlotShard(router.SlotBytes(tenant, topic))
}
