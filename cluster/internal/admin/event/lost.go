package event

import (
	"sync"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// lostBatch is how many ends ReportLost reports at a time. Readers must have time to take them from the ring.
const lostBatch = clientsSize / 8

// lostConnections are the connections of lost nodes whose end is not reported yet. One entry of a shard can
// end more of them than the ring of clients holds. A session has at most one here, which is the bound.
type lostConnections struct {
	mu sync.Mutex
	m  map[command.SessionKey]state.Lost // guarded by mu
}

func (ev *Log) noteLost(lost []state.Lost) {
	if len(lost) == 0 {
		return
	}
	ev.lost.mu.Lock()
	defer ev.lost.mu.Unlock()
	if ev.lost.m == nil {
		ev.lost.m = make(map[command.SessionKey]state.Lost, len(lost))
	}
	for _, c := range lost {
		ev.reportLostLocked(c.Key)
		ev.lost.m[c.Key] = c
	}
}

// ReportLost reports the end of some connections of lost nodes, and returns whether more are waiting.
func (ev *Log) ReportLost() (more bool) {
	ev.lost.mu.Lock()
	defer ev.lost.mu.Unlock()
	n := 0
	for key := range ev.lost.m {
		if n++; n > lostBatch {
			return true
		}
		ev.reportLostLocked(key)
	}
	ev.lost.m = nil
	return false
}

// reportLostOf reports the waiting end of one client, so that it comes before the client's next connection.
func (ev *Log) reportLostOf(tenant, client string) {
	ev.lost.mu.Lock()
	defer ev.lost.mu.Unlock()
	ev.reportLostLocked(command.SessionKey{Tenant: tenant, ClientID: client})
}

func (ev *Log) reportLostLocked(key command.SessionKey) {
	c, ok := ev.lost.m[key]
	if !ok {
		return
	}
	delete(ev.lost.m, key)
	ev.Add(&view.Event{
		Type: "client.disconnected", Reason: "node_lost", Tenant: key.Tenant, Client: key.ClientID,
		Node: c.Node, Epoch: c.Epoch, Incarnation: c.Incarnation,
		Message: "the client's node " + c.Node + " went down or lost its lease",
	})
}
