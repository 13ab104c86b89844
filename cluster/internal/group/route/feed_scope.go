package route

import "time"

// Linger is how long a node keeps receiving the routes of slots that it no longer holds. It answers lookups
// for them until the new holders have the dumps of all shards. Otherwise a split, which can replace all
// holders of a slot at once, would pause publishes.
const Linger = 30 * time.Second

// fedScope tracks the scope of the routes that one node receives.
type fedScope struct {
	sent   *Scope    // of the last dump
	wanted SlotSet   // the slots that the node should hold
	since  time.Time // when wanted last changed
}

// next returns the scope that a dump should have now, if the node should hold want.
func (s *fedScope) next(want *Scope) *Scope {
	if want == nil {
		return nil
	}
	if want.Slots != s.wanted {
		s.wanted, s.since = want.Slots, time.Now()
	}
	if s.sent == nil || s.sent.Slots == want.Slots || time.Since(s.since) >= Linger {
		return want
	}
	both := *want
	for i, word := range s.sent.Slots {
		both.Slots[i] |= word
	}
	return &both
}

// SetScopes tells the feed which routes each node should hold, and sends a dump to the nodes whose scope
// changes. A node that is not in scopes gets all routes. The leader calls it before SetGateways, and a few
// times a second.
func (f *Feed) SetScopes(scopes map[string]*Scope) {
	f.mu.Lock()
	f.scopes = scopes
	var changed []string
	for id, s := range f.gateways {
		if !s.scope.next(scopes[id]).equal(s.scope.sent) {
			changed = append(changed, id)
		}
	}
	f.mu.Unlock()
	f.sync(changed)
}
