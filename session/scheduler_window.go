package session

import (
	"math"
	"time"

	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// holdForPaceLocked reports whether the next QoS 1 message of a stream must wait for the client. A client with a
// Receive Maximum has chosen its window itself.
func (sc *scheduler) holdForPaceLocked() bool {
	s := sc.streams
	s.held = s.pace.Full() && (sc.params.version != mqtt.V5 || sc.sender.win.Limit() == math.MaxUint16)
	if s.held {
		sc.tickPaceLocked()
	}
	return s.held
}

// holdEntryLocked reports whether an inbox entry must wait for the client. The pump then waits as it does for a full
// in-flight window. A member of a shared subscription has its own window, and its jobs are timed.
func (sc *scheduler) holdEntryLocked(d *Delivery) bool {
	if d.QoS == 0 || sc.inbox.shared || sc.sender.win.PaceRoom() > 0 {
		return false
	}
	sc.inbox.held = true
	sc.tickPaceLocked()
	return true
}

// pageMessagesLocked returns how many inbox entries to fetch. The one beyond the client's pace starts the wait.
func (sc *scheduler) pageMessagesLocked() int {
	n := min(sc.sender.win.Free(), pullMessages)
	if sc.inbox.shared {
		return n
	}
	return min(n, sc.sender.win.PaceRoom()+1)
}

// tickPaceLocked tries again after a tick, and repeats that while a message waits.
func (sc *scheduler) tickPaceLocked() {
	if sc.ticking {
		return
	}
	sc.ticking = true
	time.AfterFunc(qos.PaceTick, func() {
		sc.mu.Lock()
		defer sc.mu.Unlock()
		if sc.ticking = false; sc.life.isClosing() {
			return
		}
		now := time.Duration(sc.now())
		if s := sc.streams; s != nil && s.held {
			s.pace.Tick(now)
			sc.holdForPaceLocked()
		}
		if sc.inbox.held = sc.inbox.held && !sc.sender.win.TickPace(now); sc.inbox.held {
			sc.tickPaceLocked()
		}
		sc.resumeLocked()
	})
}
