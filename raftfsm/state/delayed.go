package state

import (
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// delayedQueue is a partition of a tenant's delayed messages. The expiry of an entry is the time at which it is due.
type delayedQueue struct{ streamPartition }

func (*delayedQueue) limits(set *command.ShardSettings) (messages, bytes uint64) {
	return set.DelayedMaxMessages, set.DelayedMaxBytes
}

func (*delayedQueue) deadline() int64          { return 0 }
func (*delayedQueue) onDeadline(*Shard, *tick) {}
func (*delayedQueue) mayExpire(uint64) bool    { return true }
func (*delayedQueue) hasRetention() bool       { return false }
func (d *delayedQueue) configured(s *Shard)    { d.markDirty(s) }

// publish stores a message until it is due. The extra millisecond makes up for the truncation of the clock.
func (d *delayedQueue) publish(s *Shard, m *command.Message, msg *message) {
	seconds, _, err := router.SplitDelayed(m.Topic)
	if err != nil {
		return // a will from a version in which this was an ordinary topic
	}
	if d.full && m.QoS == 0 { // gateways refuse only QoS 1 and 2
		s.ledger.entered++
		s.dropped.InboxFull++
		return
	}
	if planted("delayed-early") {
		seconds /= 2
	}
	d.appendExpiring(s, msg, s.messageNow()+int64(seconds)*1000+1, qosBits(m.QoS), d.stamp(s.clock, m.PublishedAt))
}

// onExpiry removes a due message and originates it under its real topic, unless it must wait for a queue.
func (d *delayedQueue) onExpiry(s *Shard, seq uint64, t *tick) int {
	if !s.mayRelease(&t.release) {
		return 0
	}
	stored := s.queues.message(&d.queue, seq)
	if stored == nil {
		return 0
	}
	items := 1
	if seq < d.restoredTo { // all of them are queued again, which keeps their order
		c, _ := s.queues.get(&d.queue, seq)
		times, early := timesOf(c.ids), d.clockError(&c)
		times.stored += early
		d.appendExpiring(s, stored, max(s.messageNow()+1, c.expiresAt+early), c.bits, times.ids())
	} else {
		items += d.release(s, stored, 0, &t.release)
	}
	d.discard(s, seq)
	s.msgs.release(stored)
	d.checkLimits(s)
	return items
}

func (s *Shard) originateDelayed(tenant string, stored *message) {
	m, _ := command.DecodeMessage(stored.body) // both were checked before the message was stored
	seconds, topic, _ := router.SplitDelayed(m.Topic)
	m.Topic, m.PublishedAt = topic, m.PublishedAt+int64(seconds)*1000
	msg := s.msgs.create(m.Append(make([]byte, 0, m.Size())), s.expiryOf(&m), stored.large)
	s.lastOrigin++
	// The topic takes the place of the client ID, as in relay.
	key := command.SessionKey{Tenant: tenant, ClientID: string(topic)}
	flags := command.ToInboxes | command.Delayed | command.Streamed | s.originFlags(key, &m)
	s.addOrigin(&originated{seq: s.lastOrigin, key: key, username: strings.Clone(m.Username), msg: msg, flags: flags})
}

// change cancels a message.
func (d *delayedQueue) change(s *Shard, c *command.Stream) command.ResultCode {
	if c.Op != command.StreamCancel {
		return command.Invalid
	}
	if !d.discard(s, c.Offset) {
		return command.NoMatch
	}
	d.cancelled++
	d.checkLimits(s)
	return command.OK
}
