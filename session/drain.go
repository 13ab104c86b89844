package session

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// drainTick is how often a drain disconnects its share of clients.
const drainTick = 100 * time.Millisecond

// sendAway closes a connection that could go on elsewhere. Only an operator who has said what clients dial
// there makes it end with a DISCONNECT: some clients do not come back after one. v5:MQTT 4.11
func (c *Conn) sendAway(k closeKind, msg string) {
	why := causeOf(k, msg)
	if c.srv.cfg.Redirect != nil {
		why.server = c.srv.cfg.Redirect(c.params.meta)
	}
	if why.server != "" {
		why.code = mqtt.UseAnotherServer
	}
	c.inbound.end(why)
}

// Drain turns new clients away and disconnects the others at rate per second, until
// none is left or ctx ends. Those with an unacknowledged message or an open job go last. See sendAway for what they are told.
func (s *Server) Drain(ctx context.Context, rate int) error {
	s.mu.Lock()
	err := ctx.Err() // under the lock, so that an Undrain after the end of ctx has the last word
	s.draining = s.draining || err == nil
	s.mu.Unlock()
	if err != nil {
		return err
	}
	s.ev.log(zap.InfoLevel, evDrainBegin, "disconnecting clients", zap.Int64("clients", s.live.Load()), zap.Int("rate", rate))
	t := time.NewTicker(drainTick)
	defer t.Stop()
	credit := 0.0
	for {
		credit += float64(max(rate, 1)) * drainTick.Seconds()
		all := s.conns()
		for _, spareBusy := range [...]bool{true, false} {
			for i := 0; i < len(all) && credit >= 1; i++ {
				if c := all[i]; !c.life.isEnding() && (!spareBusy || !c.owesAcknowledgement()) {
					credit--
					c.sendAway(closeDrain, "node is drained")
				}
			}
		}
		credit = min(credit, 1)
		if len(all) == 0 && s.live.Load() == 0 {
			s.ev.log(zap.InfoLevel, evDrainEnd, "all clients are disconnected")
			return nil
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Undrain accepts clients again.
func (s *Server) Undrain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.draining = false
}

// Stop refuses new connections, disconnects every client as Drain does
// and joins every goroutine. When ctx ends it cuts the connections and still
// joins: what it waits for then are calls of the backend, whose contexts have
// ended.
func (s *Server) Stop(ctx context.Context) error {
	defer s.cfg.Recorder.Flush()
	defer context.AfterFunc(ctx, s.abort)()
	s.mu.Lock()
	s.stopped = true
	s.mu.Unlock()
	// First the connections, then the wheel: it would find nobody.
	all := s.conns()
	for _, c := range all {
		c.sendAway(closeShutdown, "node is stopping")
	}
	s.wheel.Stop()
	done := make(chan struct{})
	go func() {
		s.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	for _, c := range all {
		_ = c.deps.nc.Close()
	}
	<-done
	return ctx.Err()
}

// Move says which clients SendAway may disconnect.
type Move struct {
	Listener string `json:"listener"`
	Count    int    `json:"count"`
	// MinAge spares the connections that are younger, so that no client moves twice.
	MinAge time.Duration `json:"min_age"`
	// Clean includes clean sessions with subscriptions, which miss messages until they have subscribed again.
	Clean bool `json:"clean,omitempty"`
}

// SendAway disconnects up to m.Count clients as a drain does, and returns their number. It leaves alone MQTT-SN devices,
// and clients that have not acknowledged a message, such as a worker with a job.
func (s *Server) SendAway(m Move) (moved int) {
	for _, c := range s.reg.all() {
		if moved >= m.Count {
			break
		}
		if c.mayMove(m) {
			c.sendAway(closeDrain, "clients are being rebalanced")
			moved++
		}
	}
	return moved
}

func (c *Conn) mayMove(m Move) bool {
	p := &c.params
	if p.meta.Listener != m.Listener || p.meta.device != nil || c.life.isEnding() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	subscribes := c.filtersTaken || c.filters.Len() > 0
	return time.Duration(c.srv.now()-p.attachedAt) >= m.MinAge && (m.Clean || p.expiryS != 0 || !subscribes) &&
		c.sender.awaitedLocked() == 0
}

// owesAcknowledgement reports whether the client has an unacknowledged message or an open job.
func (c *Conn) owesAcknowledgement() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sender.awaitedLocked() > 0
}
