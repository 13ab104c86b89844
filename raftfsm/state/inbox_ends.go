package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// QueueEnd is a connection, and the sequence after the last entry of its session queue.
type QueueEnd struct {
	Ref     command.SessionRef
	End     uint64
	WeakEnd uint64 // see Page.WeakEnd
}

// QueueEnds returns the connections of a node whose session queues are not empty, in no particular order.
func (s *Shard) QueueEnds(node string) (ends []QueueEnd) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for key, o := range s.owners {
		if key.node != node {
			continue
		}
		for _, ss := range o.sessions {
			// A connected session has no open span, so next is the end of its whole queue.
			if b := ss.box; b != nil && b.size().Count > 0 {
				ends = append(ends, QueueEnd{command.SessionRef{SessionKey: ss.key, Epoch: ss.epoch}, b.next, b.weakEnd})
			}
		}
	}
	return ends
}
