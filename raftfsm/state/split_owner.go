package state

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// slotOf is the slot of a client id, the key of a share, or the topic of a retained message.
func slotOf(tenant, key string) uint16 { return router.KeySlot(tenant, key) }

// owns reports whether a key is in the shard's range.
func (s *Shard) owns(tenant, key string) bool {
	return s.split.Slots.To == 0 || s.split.Slots.Contains(slotOf(tenant, key))
}

func (s *Shard) ownsSlot(slot uint16) bool {
	return s.split.Slots.To == 0 || s.split.Slots.Contains(slot)
}

// answersFor reports whether the shard is the one to say that a session exists or has ended.
func (s *Shard) answersFor(key command.SessionKey) bool {
	return !s.split.Phase.Child() && s.owns(key.Tenant, key.ClientID)
}

// refuseForeign reports whether a command is for a key outside the range. If so, it frees the upload that the
// command names: a forked lane has sent the parts to both halves.
func (s *Shard) refuseForeign(c *command.Command) bool {
	if s.split.Slots.To == 0 {
		return false
	}
	key, keyed := s.cmd.keys.Key(c) // the handler of a malformed command reports it
	if !keyed || s.split.Slots.Contains(slotOfKey(&key)) {
		return false
	}
	if m := &s.cmd.message; m.Decode(key.Message) == nil && !m.Body.Shared() {
		s.embody(m, key.Message)
	}
	return true
}

func slotOfKey(key *command.Key) uint16 {
	if key.IsTopic {
		return router.Slot(key.Tenant, key.Name)
	}
	return slotOf(key.Tenant, key.Name)
}
