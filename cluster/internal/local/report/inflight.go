package report

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// inflightPage is how many messages Inflight reads at a time.
const inflightPage = 256

// Inflight counts the messages of an inbox that were sent and are not acknowledged, as far as the shard knows.
// The shard learns what was sent from acknowledgements and from the end of a connection, so for a connected
// client only its gateway has the current number. If the inbox cannot be read, the result is a lower bound.
func Inflight(m *state.Shard, info *state.SessionInfo) int {
	ref := command.SessionRef{SessionKey: info.Key, Epoch: info.Epoch}
	n := 0
	// Most inboxes have nothing in flight, which the first message shows.
	for cursor, most := uint64(0), 1; info.InboxMessages > 0 && info.SentTo > 0 && cursor <= info.SentTo; most = inflightPage {
		p, err := m.Peek(ref, cursor, most, 1<<20)
		if err != nil {
			break
		}
		for i := range p.Deliveries {
			if p.Deliveries[i].Seq <= info.SentTo {
				n++
			}
		}
		if !p.More || p.Next <= cursor {
			break
		}
		cursor = p.Next
	}
	return max(n, int(info.InboxReceived))
}
