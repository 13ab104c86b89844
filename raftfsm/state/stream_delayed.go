package state

import (
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// delayedBacklog is the size of the unconfirmed originated messages from which a Tick releases only delayedStep
	// bytes of due messages. Releasing none would let one unavailable target stop the messages for all others.
	delayedBacklog, delayedStep = 16 << 20, 256 << 10
	// maxDelayedBacklog is the size from which all of them stay on disk. It leaves space for client events.
	maxDelayedBacklog = maxEventBacklog/2 - delayedBacklog
	// delayedRetry is the number of ms between the Ticks that look for expired entries meanwhile.
	delayedRetry = 250
)

// delay stores a message until it is due. The extra millisecond makes up for the truncation of the clock.
func (s *Shard) delay(ss *session, m *command.Message, msg *message) {
	seconds, _, err := router.SplitDelayed(m.Topic)
	if err != nil {
		return // a will from a version in which this was an ordinary topic
	}
	if ss.full && m.QoS == 0 { // gateways refuse only QoS 1 and 2
		s.ledger.entered++
		s.dropped.InboxFull++
		return
	}
	if planted("delayed-early") {
		seconds /= 2
	}
	s.appendExpiring(ss, msg, s.clock+int64(seconds)*1000+1, qosBits(m.QoS), ss.share.stream.stamp(0, s.clock, m.PublishedAt))
}

func (s *Shard) holdsDelayed() bool { return s.origins.bytes >= delayedBacklog }

// delayedLimit returns the size of the unconfirmed originated messages at which this Tick releases no more.
func (s *Shard) delayedLimit() int64 {
	return min(max(delayedBacklog, s.origins.bytes+delayedStep), maxDelayedBacklog)
}

// releaseDelayed removes a due message and originates it under its real topic.
func (s *Shard) releaseDelayed(ss *session, seq uint64) {
	stored := s.queues.message(ss, seq)
	if stored == nil {
		return
	}
	if st := ss.share.stream; seq < st.restoredTo { // all of them are queued again, which keeps their order
		c, _ := s.queues.get(ss, seq)
		times, early := timesOf(c.ids), st.clockError(&c)
		times.stored += early
		s.appendExpiring(ss, stored, max(s.clock+1, c.expiresAt+early), c.bits, times.ids())
	} else {
		s.originateDelayed(ss.key.Tenant, stored)
	}
	s.discard(ss, seq)
	s.msgs.release(stored)
	s.checkFull(ss)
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

func (s *Shard) cancelDelayed(ss *session, seq uint64) command.ResultCode {
	if !s.discard(ss, seq) {
		return command.NoMatch
	}
	ss.share.stream.cancelled++
	s.checkFull(ss)
	return command.OK
}
