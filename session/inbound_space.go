package session

import (
	"bytes"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A publish for which the cluster has no disk space waits without an acknowledgement. The reader sets it aside and
// reads on, because the client's pings and acknowledgements follow it in the same stream.
const (
	// spacePoll is how often a connection checks whether its first waiting publish may continue.
	spacePoll = time.Second
	// A connection may always set aside waitingLeast bytes. It may set aside waitingMost while all connections of
	// the node have less than waitingNode. Beyond that, it stops reading.
	waitingLeast, waitingMost, waitingNode = 16 << 10, 4 << 20, 16 << 20
	// waitingOverhead is about the memory that a waiting publish needs beside its bytes.
	waitingOverhead = 384
	// refusedDiskLow is the label in publish_refused_total of a publish that did not get disk space.
	refusedDiskLow = "disk_low"
)

// waitingPublish is a PUBLISH that has been set aside. Its topic alias is resolved.
type waitingPublish struct {
	*mqtt.Publish
	size int // on the wire
	// answered is set for the answer to a job. That takes effect at once, and only its acknowledgement waits.
	answered chan Outcome
	shelved  Spool // has the payload, or is nil; see shelve
}

func (p *waitingPublish) cost() int64 { return int64(p.size + len(p.Topic) + waitingOverhead) }

// waitingList has the publishes of a connection that wait for disk space, and those that must not overtake them.
// It belongs to the reader.
type waitingList struct {
	list   []waitingPublish
	topics map[string]int // how often each topic is in list
	bytes  int64
	due    int64 // of the next check, in ns of node.now
	// abandoned means that the client has left. The list stays empty, and later QoS 1 and 2 publishes are
	// discarded, because they would overtake those that the client resends (I4).
	abandoned bool
}

// lacksSpace reports whether a message needs disk space that the cluster does not have.
func (in *inbound) lacksSpace(m *command.Message) bool {
	return m.QoS > 0 && in.params.gate.LacksSpace(in.life.ctx, in.params.ident.Tenant, m)
}

// firstLacksSpace reports whether the first waiting publish must go on waiting. That one has passed inbound.check.
func (in *inbound) firstLacksSpace() bool {
	if len(in.waiting.list) == 0 {
		return false
	}
	var m command.Message
	in.fillMessage(&m, in.params, in.waiting.list[0].Publish)
	return in.lacksSpace(&m)
}

// followsWaiting reports whether a publish must not overtake the waiting ones. Acknowledgements keep the order of their
// publishes, so only QoS 0 can pass.
func (in *inbound) followsWaiting(p *mqtt.Publish) bool {
	w := in.waiting
	return w != nil && (p.QoS > 0 || w.topics[string(p.Topic)] > 0)
}

// setAside adds a publish to the waiting list, and blocks while that is over its limit. It returns false if the reader
// must stop.
func (c *Conn) setAside(p waitingPublish) bool {
	in := &c.inbound
	if in.waiting == nil {
		in.waiting = &waitingList{topics: map[string]int{}, due: in.now() + int64(spacePoll)}
		in.report.beganWaiting(p.Topic)
	}
	w := in.waiting
	if w.abandoned {
		c.discardWaiting(&p)
		return true
	}
	if p.Dup && slices.ContainsFunc(w.list, p.repeats) {
		return true
	}
	p.Publish = p.Clone()
	in.shelve(&p)
	c.endPacket()
	w.list = append(w.list, p)
	in.countWaiting(&p, 1)
	for in.waitingFull() {
		if !c.awaitSpace() || !c.releaseWaiting() {
			return false
		}
	}
	return true
}

// repeats reports whether p is a retransmission of first. Some MQTT 3 clients send one whenever a timer expires.
func (p *waitingPublish) repeats(first waitingPublish) bool {
	return p.QoS > 0 && p.PacketID == first.PacketID && p.QoS == first.QoS && bytes.Equal(p.Topic, first.Topic) &&
		p.ContentSize+len(p.Payload) == first.ContentSize+len(first.Payload) && (first.Content != nil || bytes.Equal(p.Payload, first.Payload))
}

// answerAhead proposes the answer to a job, whose acknowledgement has to follow those of the waiting publishes.
func (c *Conn) answerAhead(p *mqtt.Publish, a command.Answer) bool {
	answered := make(chan Outcome, 1)
	c.proposeAnswer(a, func(o Outcome) { answered <- o })
	return c.setAside(waitingPublish{Publish: p, size: c.reader.codec.Size(), answered: answered})
}

// countWaiting accounts for a publish that enters the list (n is 1) or leaves it (n is -1).
func (in *inbound) countWaiting(p *waitingPublish, n int) {
	w, topic := in.waiting, string(p.Topic)
	if w.topics[topic] += n; w.topics[topic] == 0 {
		delete(w.topics, topic)
	}
	w.bytes += int64(n) * p.cost()
	in.waitingBytes.Add(int64(n) * p.cost())
}

func (in *inbound) waitingFull() bool {
	w := in.waiting
	return w != nil && w.bytes > waitingLeast && (w.bytes > waitingMost || in.waitingBytes.Load() > waitingNode)
}

// awaitSpace stops reading until the first waiting publish may continue, the list is within its limit, or the client
// has left. The keep-alive applies for as long as the read-ahead has space. It returns false if the connection is closing.
func (c *Conn) awaitSpace() bool {
	in := &c.inbound
	var left atomic.Bool
	var heardAt atomic.Int64 // in ns of node.now; math.MaxInt64 while further input cannot be seen
	heardAt.Store(in.now())
	c.throttleWatching(func() bool {
		for in.waitingFull() && in.firstLacksSpace() && in.life.sleep(spacePoll) {
			if _, closed := in.socketState(); closed || left.Load() || in.life.lost.Load() != 0 || in.life.isEnding() {
				c.abandonWaiting()
			} else if timeout := in.params.keepAliveTimeout(); timeout > 0 && in.now()-heardAt.Load() >= int64(timeout) {
				in.life.KeepAliveExpired() // v5:MQTT-3.1.2-22
			}
		}
		return true
	}, func(ahead lookahead) {
		if ahead.ended {
			left.Store(true)
		}
		if len(c.reader.early) < aheadBytes {
			heardAt.Store(in.now())
		} else {
			heardAt.Store(math.MaxInt64)
		}
	}, aheadAfter)
	return !in.life.isEnding()
}

// pollSpace runs before each packet while publishes wait. It releases them if a check is due, and makes the next
// read return in time for the following check. It returns false if the reader must stop.
func (c *Conn) pollSpace() bool {
	if w := c.inbound.waiting; c.inbound.now() >= w.due && !c.releaseWaiting() {
		return false
	}
	if w := c.inbound.waiting; w != nil && !c.reader.codec.Ready() {
		c.reader.setDeadline(time.Now().Add(time.Duration(w.due - c.inbound.now())))
	}
	return true
}

// releaseWaiting passes on the waiting publishes, up to the first one that still lacks space. It returns false if the
// reader must stop.
func (c *Conn) releaseWaiting() bool {
	in, w := &c.inbound, c.inbound.waiting
	for waits := in.firstLacksSpace(); !waits && len(w.list) > 0; {
		c.reader.endWait()
		p, ok := &w.list[0], false
		if waits, ok = c.continuePublish(p); !waits {
			in.countWaiting(p, -1)
			*p, w.list = waitingPublish{}, w.list[1:]
		}
		if !ok {
			return false
		}
	}
	w.due = in.now() + int64(spacePoll)
	if len(w.list) == 0 && !w.abandoned {
		c.endWaiting()
		c.reader.setDeadline(time.Time{})
	}
	return true
}

// continuePublish is admitAndPublish for a publish that has waited.
func (c *Conn) continuePublish(p *waitingPublish) (waits, ok bool) {
	if p.answered == nil && p.size > mqtt.StageFrom && c.srv.cfg.Ledger.Input.Limit > 0 {
		return c.continueLarge(p)
	}
	if p.answered == nil {
		return c.admitAndPublish(p.Publish, p.size, nil)
	}
	done, ok := c.reserveAnswer(p.Publish)
	if done != nil {
		select {
		case o := <-p.answered:
			done(o)
		case <-c.life.ctx.Done():
		}
	}
	return false, ok
}

// dropRetransmission removes a waiting QoS 2 publish whose original the client is releasing. Once its packet ID is
// free, it would count as a new message.
func (in *inbound) dropRetransmission(pid uint16) {
	in.mu.Lock()
	held := in.ids.Holds(pid)
	in.mu.Unlock()
	in.waiting.list = slices.DeleteFunc(in.waiting.list, func(p waitingPublish) bool {
		drop := held && p.QoS == 2 && p.PacketID == pid
		if drop {
			in.countWaiting(&p, -1)
		}
		return drop
	})
}

// abandonWaiting discards the waiting publishes of a client that has left.
func (c *Conn) abandonWaiting() {
	w := c.inbound.waiting
	for i := range w.list {
		c.inbound.countWaiting(&w.list[i], -1)
		c.discardWaiting(&w.list[i])
	}
	w.list, w.abandoned = nil, true
}

func (c *Conn) discardWaiting(p *waitingPublish) {
	if p.QoS == 0 {
		c.report.droppedUnrouted(refusedDiskLow)
	} else if p.answered == nil {
		c.report.publishFailed(refusedDiskLow)
	}
}

// endWaiting removes the waiting list, if there is one, and discards what is left in it.
func (c *Conn) endWaiting() {
	if c.inbound.waiting != nil {
		c.abandonWaiting()
		c.inbound.waiting = nil
		c.report.endedWaiting()
	}
}
