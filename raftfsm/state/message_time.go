package state

import (
	"cmp"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// overdueOriginMS is how long an expired originated message may wait for its Tick before it stops the pump.
const overdueOriginMS = 1000

// messageNow returns the time by which messages expire and delayed messages become due. Unlike the clock, it
// counts outages. It equals the clock until the first entry carries a message time.
func (m *meta) messageNow() int64 { return cmp.Or(m.messageTime, m.clock) }

// messageTimeAfter returns what messageNow will be when an entry with this header is applied.
func (m *meta) messageTimeAfter(h *command.Header) int64 {
	if m.takesMessageTime(h) {
		return max(m.messageNow(), h.MessageTime)
	}
	return cmp.Or(m.messageTime, max(m.clock, h.Time))
}

// takesMessageTime needs the ledger, because the meta record stores the time after it.
func (m *meta) takesMessageTime(h *command.Header) bool {
	return h.MessageTime != 0 && m.storesLedger()
}

func (m *meta) storesLedger() bool {
	return m.settings.Guarantees || m.messageTime != 0 || m.used.floor != 0
}

// advance adopts the times of an entry. Neither of them goes back.
func (m *meta) advance(h *command.Header) {
	if m.takesMessageTime(h) {
		m.messageTime = m.messageTimeAfter(h)
		if h.NodeClocks != "" {
			m.nodeClocks = strings.Clone(h.NodeClocks)
		}
	}
	m.clock = max(m.clock, h.Time)
}

// onClock converts a message time to the clock. 0 stays 0.
func (m *meta) onClock(at int64) int64 {
	if at == 0 {
		return 0
	}
	return max(1, at-m.messageNow()+m.clock)
}

// onMessageTime converts a value of the clock to a message time for display. It adds whole seconds, so that the
// result does not change with every entry.
func (m *meta) onMessageTime(at int64) int64 { return at + (m.messageNow()-m.clock+500)/1000*1000 }

// Times returns the clock and the message time of the last entry, and the latest command.Header.NodeClocks.
func (s *Shard) Times() (clock, messageTime int64, nodeClocks string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.clock, s.messageNow(), s.nodeClocks
}

// OriginsAwaitTick reports whether a Tick must come before the next call of Origins, because an originated message
// may have expired. outdated means that much time may have passed since the last entry.
func (s *Shard) OriginsAwaitTick(outdated bool) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if !outdated {
		return s.origins.expiry != 0 && s.origins.expiry+overdueOriginMS <= s.messageNow()
	}
	for _, o := range s.origins.list {
		if !o.done && o.msg != nil && o.msg.expiresAt != 0 {
			return true
		}
	}
	return false
}
