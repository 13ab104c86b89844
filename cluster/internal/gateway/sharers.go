package gateway

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// sharers are the connections of this node whose session is, or was, in a share:
// their acknowledgements may have to travel sooner.
type sharers struct {
	count atomic.Int32 // most nodes have none: then nothing is locked

	mu      sync.RWMutex
	members map[command.SessionKey]*sharer // guarded by mu

	// windows has the window of each connection, member or not, for which mqtt.max_inflight raises shareRoom.
	windows sync.Map // command.SessionRef to uint16
}

// sharer is the newest connection of a session.
type sharer struct {
	epoch uint64

	mu     sync.Mutex
	rate   memberRate         // guarded by mu
	window state.MemberWindow // of the last fetch that showed one; guarded by mu
}

func newSharers() *sharers { return &sharers{members: map[command.SessionKey]*sharer{}} }

// note takes a connection in if one of the subscriptions is shared.
func (s *sharers) note(ref command.SessionRef, subs []command.Subscription) {
	for i := range subs {
		if !strings.HasPrefix(subs[i].Filter, "$share/") {
			continue
		}
		s.mu.Lock()
		if m := s.members[ref.SessionKey]; m == nil || m.epoch < ref.Epoch {
			s.members[ref.SessionKey] = &sharer{epoch: ref.Epoch}
		} else if m.epoch == ref.Epoch {
			m.mu.Lock()
			m.rate.repeat = m.rate.fast
			m.mu.Unlock()
		}
		s.count.Store(int32(len(s.members)))
		s.mu.Unlock()
		return
	}
}

// setWindow sets the window that a connection has as a member, unless it is fast.
func (s *sharers) setWindow(ref command.SessionRef, window uint16) {
	if window != shareRoom {
		s.windows.Store(ref, window)
	}
}

func (s *sharers) window(ref command.SessionRef) uint16 {
	v, _ := s.windows.Load(ref)
	window, _ := v.(uint16)
	return max(window, shareRoom)
}

func (s *sharers) drop(ref command.SessionRef) {
	s.windows.Delete(ref)
	if s.count.Load() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.members[ref.SessionKey]; m != nil && m.epoch == ref.Epoch {
		delete(s.members, ref.SessionKey)
		s.count.Store(int32(len(s.members)))
	}
}

func (s *sharers) find(key command.SessionKey) *sharer {
	if s.count.Load() == 0 {
		return nil
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.members[key]
}

// fetched notes what a page has shown of a member's window.
func (s *sharers) fetched(ref command.SessionRef, w state.MemberWindow) {
	if w.Size == 0 {
		return
	}
	if m := s.find(ref.SessionKey); m != nil && m.epoch == ref.Epoch {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.window = w
	}
}

// lastWindow returns what is known of a member's window. The shard does not know that of a fast member.
func (s *sharers) lastWindow(ref command.SessionRef) (w state.MemberWindow, member bool) {
	m := s.find(ref.SessionKey)
	if m == nil {
		return w, false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if w = m.window; m.rate.fast && w.Size == shareRoom {
		w.Size = fastShareRoom
	}
	return w, true
}

// countAcks is memberRate.count for a connection.
func (s *sharers) countAcks(ref command.SessionRef, acks int) (window uint16) {
	m := s.find(ref.SessionKey)
	if m == nil || m.epoch != ref.Epoch {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if window = m.rate.count(time.Now(), acks); window == shareRoom {
		return s.window(ref)
	}
	return window
}
