package session

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// backlogWait is how long a yielded connection waits for input, both in one read and in all of them together. A
// client that keeps sending therefore cannot prevent its takeover.
const backlogWait = 100 * time.Millisecond

// backlogPackets bounds the work of counting for a client that ignores the close and keeps sending.
const backlogPackets = 100_000

// Yield prepares a connection for a takeover. If its reader is busy, acknowledgements or a DISCONNECT may be
// unread. Yield then closes the connection, which reads them and passes them to the backend. It does not block,
// and returns true until the backend has them. local means that the new connection is on this node.
func (s *Server) Yield(ref command.SessionRef, local bool) (pending bool) {
	c := s.reg.find(ref.SessionKey)
	if c == nil || planted("takeover-skips-backlog") {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	mustClose := !c.keepAlive.Waiting() || c.sender.worker // only a Disconnect counts the attempts of jobs
	return c.life.connack >= connackQueued && c.params.ref.Epoch == ref.Epoch &&
		c.life.yieldLocked(mustClose || c.params.gate.DelaysWill(ref), local)
}

// readBacklog passes what a closed connection has received to handleBacklog. It runs on the reader.
func (c *Conn) readBacklog() {
	c.reader.codec.DiscardSpooled()
	var waited time.Duration
	for n := 0; !c.reader.inputEnded && (waited < backlogWait || c.reader.codec.Ready()); n++ {
		reads := !c.reader.codec.Ready()
		if reads {
			wait := c.backlogTimeout(n)
			if wait == 0 {
				break
			}
			c.life.join() // the writer expires the read deadline when it ends
			_ = c.deps.nc.SetReadDeadline(time.Now().Add(wait))
		}
		began := time.Now()
		p, err := c.reader.codec.Next()
		if err != nil {
			break
		}
		if reads {
			waited += time.Since(began)
		}
		c.handleBacklog(p)
	}
}

// backlogTimeout returns how long readBacklog may wait for input after n packets, or 0 if it must stop. Only a
// takeover waits for packets in transit. Other clients must see the close before they send more.
func (c *Conn) backlogTimeout(n int) time.Duration {
	if c.life.yielded.Load() || c.reader.discarded {
		return backlogWait
	}
	pipe, ok := c.deps.nc.(interface{ HasInput() bool })
	if n >= backlogPackets || ok && !pipe.HasInput() && !c.reader.hasInput() {
		return 0
	}
	return probeTime
}

// finishYield reads the backlog of a yielded connection, and counts the takeover unless a DISCONNECT preceded it.
func (c *Conn) finishYield() {
	c.readBacklog()
	c.life.join()
	switch takenOver := c.life.closeCause().kind == closeTakeover; {
	case takenOver && c.life.yieldsLocally:
		c.report.takenOver("local")
	case takenOver:
		c.report.takenOver("remote")
	}
}

// handleBacklog handles a packet that was read after the close. A yielded connection still accepts acknowledgements,
// answers and DISCONNECT. A QoS 0 publish is counted as dropped, because the client does not resend it.
func (c *Conn) handleBacklog(p mqtt.Packet) {
	switch p := p.(type) {
	case *mqtt.Puback, *mqtt.Pubrec, *mqtt.Pubcomp, *mqtt.Disconnect:
		if c.life.yielded.Load() {
			c.countPacket(p)
			c.handle(p)
		}
	case *mqtt.Publish:
		if a, awaited := c.awaitedAnswer(p); awaited && c.life.yielded.Load() {
			c.proposeAnswer(a, func(Outcome) {})
		} else if p.QoS == 0 {
			c.reader.discarded = c.reader.discarded || c.life.closeCause().kind == closeTakeover
			c.report.droppedUnread(c.reader.discarded)
		}
	}
}
