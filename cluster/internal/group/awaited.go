package group

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// AwaitedOn tells the Raft group which followers should apply an entry at once. That is all of them, unless the entry
// only moves messages on their way to connected clients.
func (m *shardMachine) AwaitedOn(entry []byte) (nodes []string, all bool) {
	others := m.effects
	others.Wakes, others.Origins = nil, false
	e, err := command.DecodeEntry(entry)
	if err != nil || !others.Empty() {
		return nil, true
	}
	add := func(node string) {
		if !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	var b command.Batch
	for ok, err := e.Next(&b); ok && err == nil; ok, err = e.Next(&b) {
		var c command.Command
		commands := b.Commands()
		for ok, err := commands.Next(&c); ok && err == nil; ok, err = commands.Next(&c) {
			if c.Kind == command.KindAck {
				add(b.Node) // its connection reads the result from the local replica
			} else if !m.isInTransit(&c) {
				return nil, true
			}
		}
	}
	for i := range m.effects.Wakes {
		add(m.effects.Wakes[i].Node)
	}
	return nodes, false
}

// isInTransit reports whether a command is one step of a delivery. A message that stays in the shard is not: every
// node checks limits and answers lists from its own replica.
func (m *shardMachine) isInTransit(c *command.Command) bool {
	switch c.Kind {
	case command.KindShareDeliver, command.KindShareSettle, command.KindOriginDone, command.KindReceive, command.KindRelease:
		return true
	case command.KindPublish:
		var p command.Publish
		return !m.effects.Empty() && p.Decode(c.Payload) == nil && p.Flags&command.ToRetained == 0
	default:
		return false
	}
}
