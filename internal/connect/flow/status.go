package flow

import (
	"cmp"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// State is how a session is. A higher one is worse.
type State int

// The states of a session.
const (
	Running  State = iota + 1
	Starting       // the source has not answered yet
	Waiting        // the source or the target is away
	Refused        // somebody must repair something; the session keeps trying
	Stopped        // the brake has engaged
)

func (s State) String() string {
	return [...]string{"unset", "running", "starting", "waiting", "refused", "stopped"}[s]
}

// Counters count the messages of a connector by their fate.
type Counters struct {
	Stored, Filtered, Looped, Dead atomic.Int64
	// Repeated counts those of the stored messages that the target had already.
	Repeated atomic.Int64
	// SessionsLost counts the reconnects at which the source had forgotten the session and its queue.
	SessionsLost atomic.Int64
	// Missed counts the messages that the source deleted before the connector had read them.
	Missed atomic.Int64
	// Dropped counts messages of QoS 0 that found no room, or whose connection ended.
	Dropped atomic.Int64
	// Expired counts the messages that expired while they waited for an MQTT target.
	Expired atomic.Int64
	// Failures counts the attempts that found the source or the target away or refusing.
	Failures atomic.Int64
	// Latency gets the seconds from the time of a message until it was stored.
	Latency interface{ Observe(float64) }
}

// Status is a look at a session.
type Status struct {
	State State
	Error string
	Held  int
	Age   time.Duration
	// Full says that the window has limited the rate a moment ago.
	Full bool
}

// Status may be called from any goroutine.
func (s *Session) Status() Status {
	s.mu.Lock()
	status := Status{State: cmp.Or(s.state, Starting), Full: time.Since(s.full) < 2*time.Second}
	w, err, wait := s.window, s.err, time.Until(s.retry)
	s.mu.Unlock()
	if w != nil {
		status.Held, status.Age = w.look()
	}
	if why := s.Brake.reason(); why != "" {
		status.State, status.Error = Stopped, why
	} else if err != nil {
		status.Error = message.Line(err.Error())
		if wait > 0 {
			status.Error += fmt.Sprintf(", next try in %.0f s", math.Ceil(wait.Seconds()))
		}
	}
	return status
}

// report notes the outcome of an attempt, and logs a change of the state.
func (s *Session) report(err error, pause time.Duration) {
	state, log := Running, s.Log.Info
	if err != nil {
		s.Counters.Failures.Add(1)
		if state, log = Waiting, s.Log.Warn; sink.IsRefusal(err) {
			state, log = Refused, s.Log.Error
		}
	}
	s.mu.Lock()
	changed := s.state != state
	s.state, s.err, s.retry = state, err, time.Now().Add(pause)
	s.mu.Unlock()
	if changed {
		log("the connector is "+state.String(),
			zap.String("event", "connector."+state.String()), zap.NamedError("err", err))
	}
}

// note records a failed attempt that says nothing about the state of the target.
func (s *Session) note(err error) {
	s.Counters.Failures.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err, s.retry = err, time.Time{}
}
