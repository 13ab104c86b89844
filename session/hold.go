package session

import (
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Many clients stop for ever when CONNACK refuses them, whatever the code says, and some when they are sent a
// DISCONNECT. So codes are for what does not change by itself. A lack that passes ends no client: while there
// is hope its CONNECT is held, and goes on by itself when the lack ends; after that the connection closes
// without a word, and the client tries again as after any lost connection.

const (
	// holdPoll is how often a held CONNECT asks whether the lack has ended.
	holdPoll = 200 * time.Millisecond
	// placeTime is how long a CONNECT that waits for its session's shard keeps its place among the
	// handshakes: then others, whose shards may answer, have it.
	placeTime = time.Second
	// probeTime is how long a look takes whether the client of a held CONNECT is still there.
	probeTime = time.Millisecond
	// probeReads bounds the reads that look for the end of the client's input.
	probeReads = 8
	// abandonAfter is how long any client waits for its CONNACK. An earlier end of its input is a half-close.
	abandonAfter = 500 * time.Millisecond
)

// passes tells whether what a CONNACK code stands for passes by itself.
func passes(code mqtt.ReasonCode) bool {
	switch code {
	case mqtt.ServerUnavailable, mqtt.ServerBusy, mqtt.ServerShuttingDown, mqtt.UseAnotherServer, mqtt.QuotaExceeded, mqtt.ConnectionRateExceeded:
		return true
	}
	return false
}

// lack says why no client can be served at the moment, nil if one can.
func (s *Server) lack() error {
	if n := s.cfg.MaxConnections; n > 0 && s.live.Load() >= int64(n) {
		return ErrRefused(mqtt.QuotaExceeded, "too many connections")
	}
	if s.cfg.Lack != nil {
		return s.cfg.Lack()
	}
	return nil
}

// hold waits until this node can serve a client, for BackendTimeout at most. It keeps the place of the
// handshake: whoever is behind could not be served either, and waits for less in the accept queue. A drained
// node holds nobody: others serve.
func (c *Conn) hold(cn *mqtt.Connect, arrival *Arrival) error {
	end := time.Now().Add(c.srv.cfg.BackendTimeout)
	for waited := false; ; waited = true {
		if c.srv.refusing() {
			return ErrRefused(mqtt.ServerUnavailable, "node is draining")
		}
		err := c.srv.lack()
		if err != nil && !waited {
			c.noteOpening(cn, arrival)
		}
		switch {
		case err == nil && waited && c.reader.gaveUp():
			return errGone
		case err == nil:
			return nil
		case time.Now().After(end), !c.life.sleep(holdPoll):
			return err
		}
	}
}

// errGone ends a CONNECT whose client has not waited.
var errGone = fmt.Errorf("%w: the client disconnected while its CONNECT was waiting", ErrUnavailable)

// yieldPlace gives the place of a handshake to the next one if its session's shard is long in answering. As
// many may wait so as there are places; one more closes. The function that it returns ends that.
func (c *Conn) yieldPlace() (end func()) {
	t := time.AfterFunc(placeTime, func() {
		if !c.srv.yielded(c) {
			c.life.close(cause{kind: closeRejected, msg: "too many clients are waiting for an unavailable shard"})
			return
		}
		c.established()
	})
	return func() {
		t.Stop()
		c.srv.settled(c)
	}
}

// yielded moves a handshake to those that wait for a shard; false if these are too many.
func (s *Server) yielded(c *Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.handshakes[c]; !ok || len(s.waiting) >= s.cfg.PendingConnects {
		return !ok // it has just ended
	}
	s.waiting[c] = struct{}{}
	return true
}

func (s *Server) settled(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waiting, c)
}

// turnAway ends a handshake for a reason that passes: without CONNACK.
func (c *Conn) turnAway(err error) {
	c.report.connectRefused(rejectLabel(err), err)
	c.life.close(cause{kind: closeRejected, msg: err.Error()})
}
