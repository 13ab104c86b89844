package session

import "github.com/flotilla-mqtt/flotilla/session/internal/qos"

// A persistent session with stream readers continues its connection-scoped packet IDs where its last connection
// stopped, so that a late PUBACK finds nothing. A connection reserves IDs in its cursors before it uses them.
const (
	// A connection reserves minReservedIDs more than it has used, up to maxReservedIDs. A node failure skips them.
	minReservedIDs, maxReservedIDs = 1024, qos.LocalIDs / 4
	// maxReaderSpan limits the distance from the oldest unacknowledged ID to the next one. With the reserved ones,
	// this leaves a quarter of the IDs for the next connection.
	maxReaderSpan = qos.LocalIDs / 2
)

// readerIDs is the reservation of a connection. Its numbers are positions of qos.Window.Progress.
type readerIDs struct {
	until   uint64        // the first position that is not reserved once the cursors are stored, or 0
	used    uint64        // by this connection
	awaited bool          // a delivery waits until the cursors are stored
	urgent  chan struct{} // makes saveCursors store a new reservation at once
}

// sendLocalLocked enters a connection-scoped delivery into the window. It fails like qos.Window.SendLocal.
func (s *sender) sendLocalLocked(level byte) (pid uint16, err error) {
	s.spreadLocked()
	if s.streams != nil && s.params.durable && !s.takeReservedIDLocked() {
		return 0, qos.ErrSpan
	}
	return s.win.SendLocal(level)
}

// takeReservedIDLocked reports whether the next packet ID may be used, and renews the reservation in time.
func (s *sender) takeReservedIDLocked() bool {
	ids := &s.streams.ids
	if len(s.streams.readers) == 0 {
		return true
	}
	oldest, next := s.win.Progress()
	if ahead := min(minReservedIDs+ids.used, maxReservedIDs); next[1]+ahead/2 >= ids.until {
		ids.until = next[1] + ahead
		select {
		case ids.urgent <- struct{}{}:
		default: // it is signalled already
		}
	}
	s.cursorMovedLocked()
	for _, r := range s.streams.readers { // any of them may be the only one that the next connection finds
		if next[1] >= r.idsUntil {
			ids.awaited = true
			return false
		}
	}
	if next[1]-oldest[1] >= maxReaderSpan {
		return false
	}
	ids.used++
	return true
}

// returnIDsLocked gives up the unused part of the reservation of a closed connection.
func (s *sender) returnIDsLocked() {
	if ids := &s.streams.ids; ids.until != 0 && s.spread {
		_, next := s.win.Progress()
		ids.until = next[1]
	}
}

// cursorsStoredLocked continues the deliveries that wait for a reservation.
func (sc *scheduler) cursorsStoredLocked() {
	if ids := &sc.streams.ids; ids.awaited && !sc.life.isClosing() {
		ids.awaited, sc.sender.packetIDsExhausted = false, false
		sc.resumeLocked()
	}
}
