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

// tickPaceLocked tries again after a tick.
func (sc *scheduler) tickPaceLocked() {
	s := sc.streams
	if s.ticking {
		return
	}
	s.ticking = true
	time.AfterFunc(qos.PaceTick, func() {
		sc.mu.Lock()
		defer sc.mu.Unlock()
		if s.ticking = false; !s.held || sc.life.isClosing() {
			return
		}
		s.pace.Tick(time.Duration(sc.now()))
		if !sc.holdForPaceLocked() {
			sc.resumeLocked()
		}
	})
}
