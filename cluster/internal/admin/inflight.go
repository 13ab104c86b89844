package admin

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/session"
)

// inflightTimeout bounds how long a list of sessions waits for the gateways.
const inflightTimeout = time.Second

// liveInflight replaces the in-flight count of each connected session with that of its connection. A session
// keeps the count of its shard if its gateway does not answer. With stale, no other node is asked.
func (ad *Admin) liveInflight(ctx context.Context, sessions []view.Session, stale bool) {
	ctx, cancel := context.WithTimeout(ctx, inflightTimeout)
	defer cancel()
	byOwner, byID := map[string][]string{}, map[string]*view.Session{}
	for i := range sessions {
		if s := &sessions[i]; s.Owner != nil && (!stale || *s.Owner == ad.NodeID) {
			byOwner[*s.Owner], byID[s.ClientID] = append(byOwner[*s.Owner], s.ClientID), s
		}
	}
	ad.eachNodeUp(func(node string) func() {
		var all clientPage
		for ids := range slices.Chunk(byOwner[node], sessionPageMax) {
			if p, err := ad.clientsOf(ctx, node, clientQuery{IDs: ids}); err == nil {
				all.Items = append(all.Items, p.Items...)
			}
		}
		return func() {
			for i := range all.Items {
				if c, s := &all.Items[i], byID[all.Items[i].ClientID]; s != nil && s.Epoch == c.Epoch {
					addConnection(s, c)
				}
			}
		}
	})
}

// addConnection adds what only its connection knows to a session.
func addConnection(s *view.Session, c *session.ClientInfo) {
	s.Inflight = c.Inflight
	if t := c.Traffic; t != nil {
		s.Slow, s.OldestUnackedS = t.Slow, int64(t.OldestUnacked/time.Second)
	}
}
