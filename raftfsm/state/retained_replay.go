package state

import (
	"bytes"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// replay is a subscription's replay of retained messages that is not at its end:
// how far the inbox has it.
type replay struct {
	filter, after string
	// marks is its own horizon, if a later replay has replaced session.marks. Replays may share the slice.
	marks []command.Mark
}

// maxReplayMarks bounds the marks of all replays of a session, which are part of its record.
const maxReplayMarks = 1 << 16

func (p replay) hasMarks() bool { return len(p.marks) > 0 }

// keepMarks gives the session's horizon to the replays that have none of their own. With the horizon of a later
// subscription, they would repeat the messages that have arrived live in between (I2).
func (ss *session) keepMarks() {
	room := ss.freeMarks()
	for i := range ss.replays {
		if p := &ss.replays[i]; !p.hasMarks() && room >= len(ss.marks) {
			p.marks = ss.marks
			room -= len(p.marks)
		}
	}
}

func (ss *session) freeMarks() int {
	free := maxReplayMarks
	for _, p := range ss.replays {
		free -= len(p.marks)
	}
	return free
}

// marksFull reports whether keepMarks would leave a QoS 2 replay without its horizon. QoS 1 permits the duplicates.
func (ss *session) marksFull() bool {
	if len(ss.marks) == 0 {
		return false
	}
	free := ss.freeMarks()
	for _, p := range ss.replays {
		if p.hasMarks() {
			continue
		}
		if free -= len(ss.marks); free >= 0 {
			continue
		}
		if i, ok := ss.findSub(p.filter); ok && ss.subs[i].bits.qos() == 2 {
			return true
		}
	}
	return false
}

// tracksReplay reports whether the replay of a subscription outlives its connection. One with QoS 0 does so only
// for an MQTT-SN device, whose connection ends whenever it sleeps.
func (s *Shard) tracksReplay(ss *session, c *command.Subscription) bool {
	return c.QoS > 0 || ss.usesSN() && s.tracksDeviceReplays()
}

// wantsReplay reports whether a subscription asks for retained messages through the inbox (v5:MQTT-3.3.1-10, -11).
func (s *Shard) wantsReplay(ss *session, c *command.Subscription, existed bool) bool {
	return s.tracksReplay(ss, c) && c.RetainHandling != 2 && (c.RetainHandling != 1 || !existed)
}

// replayMarks returns command.Result.ReplayMarks.
func (ss *session) replayMarks() map[string][]command.Mark {
	if !slices.ContainsFunc(ss.replays, replay.hasMarks) {
		return nil
	}
	out := map[string][]command.Mark{}
	for _, p := range ss.replays {
		if p.hasMarks() {
			out[p.filter] = slices.Clone(p.marks)
		}
	}
	return out
}

func (ss *session) findReplay(filter string) (int, bool) {
	return slices.BinarySearchFunc(ss.replays, filter, func(p replay, f string) int { return strings.Compare(p.filter, f) })
}

// startReplay begins the replay that a subscription asks for; true if it does and
// the inbox is to get it.
func (s *Shard) startReplay(ss *session, c *command.Subscription, existed bool) bool {
	if !ss.durable {
		return false
	}
	if !s.tracksReplay(ss, c) {
		s.stopReplay(ss, c.Filter)
		return false
	}
	if !s.wantsReplay(ss, c, existed) {
		return false
	}
	if s.settings.Guarantees && len(ss.marks) > 0 {
		ss.keepMarks()
	}
	at, ok := ss.findReplay(c.Filter)
	if !ok {
		ss.replays = slices.Insert(ss.replays, at, replay{filter: strings.Clone(c.Filter)})
	}
	ss.replays[at].after, ss.replays[at].marks = "", nil
	ss.marks = nil // they are older than this subscription
	return true
}

func (s *Shard) stopReplay(ss *session, filter string) {
	if at, ok := ss.findReplay(filter); ok {
		ss.replays = slices.Delete(ss.replays, at, at+1)
		if len(ss.replays) == 0 {
			ss.replays, ss.marks = nil, nil
		}
		ss.markDirty(s)
	}
}

// markReplays stores the horizon of a session's unfinished replays, for a connection that resumes them.
func (s *Shard) markReplays(c *command.Replay) command.ResultCode {
	ss, code := s.current(&c.Ref)
	if code == command.OK && len(ss.replays) > 0 {
		ss.marks = slices.Clone(c.Marks)
		ss.markDirty(s)
	}
	return code
}

// applyReplay puts a page of retained messages into an inbox, if it is the one that
// the replay stands at. Pages are paced: the inbox limits are for what is published.
func (s *Shard) applyReplay(c *command.Replay) command.ResultCode {
	if len(c.Marks) > 0 {
		return s.markReplays(c)
	}
	var large *body
	if len(c.Messages) == 1 { // one that has its payload in parts stands alone
		m := &s.cmd.message
		_ = m.Decode(c.Messages[0]) // replayMessage judges it
		var ok bool
		if m.Body.Shared() {
			c.Messages[0], large, ok = s.embodyShared(c.Ref.Tenant, m)
		} else {
			c.Messages[0], large, ok = s.embody(m, c.Messages[0])
		}
		if !ok {
			return command.BodyGone
		}
	}
	ss, code := s.current(&c.Ref)
	if code != command.OK {
		return code
	}
	at, ok := ss.findReplay(c.Filter)
	if !ok || ss.replays[at].after != c.After {
		return command.Duplicate
	}
	if !c.Last && c.Next <= c.After {
		return command.Invalid
	}
	i, ok := ss.findSub(c.Filter)
	if !ok || ss.box == nil {
		return command.Invalid // cannot be: a replay ends with its subscription
	}
	var newer map[string]bool
	if len(c.Messages) > 0 { // else it changes nothing, and a long inbox takes seconds to read
		newer = ss.queuedRetained(s, c.Since)
	}
	if len(newer) > 0 && !c.Leave && slices.ContainsFunc(c.Messages, func(body []byte) bool { return newer[topicOf(body)] }) {
		return command.Overtaken
	}
	u := ss.subs[i]
	for _, body := range c.Messages {
		if len(newer) == 0 || !newer[topicOf(body)] {
			s.replayMessage(ss, u, body, large, c.QoS0)
		}
	}
	if c.Last {
		s.stopReplay(ss, c.Filter)
	} else {
		ss.replays[at].after = strings.Clone(c.Next)
	}
	ss.markDirty(s)
	s.wake(ss)
	return command.OK
}

// queuedRetained are the topics of retained messages that an inbox has got from a sequence on and that it
// still holds. What its client has finished since is not among them: its gateway sends an acknowledgement
// behind the page that it offers.
func (ss *session) queuedRetained(s *Shard, since uint64) (topics map[string]bool) {
	b := ss.box
	if since == 0 {
		return nil
	}
	topics = make(map[string]bool)
	note := func(body []byte) {
		var m command.Message
		if err := m.Decode(body); err == nil && m.Retain {
			topics[string(m.Topic)] = true
		}
	}
	for _, e := range b.loggedIn(since, noSeq, func(err error) { s.fail(err) }) {
		body, err := s.loggedBody(e)
		if s.fail(err) {
			return nil
		}
		note(body)
	}
	for seq := max(since, b.floor); seq < b.next && s.fatal == nil; seq++ {
		if e, ok := s.queues.get(&ss.queue, seq); !ok || e.bits&bitReceived != 0 {
			continue
		}
		msg := s.queues.message(&ss.queue, seq)
		if msg == nil {
			return nil
		}
		note(msg.body)
		s.msgs.release(msg)
	}
	return topics
}

func topicOf(body []byte) string {
	var m command.Message
	if m.Decode(body) != nil {
		return ""
	}
	return string(m.Topic)
}

func (s *Shard) replayMessage(ss *session, u *sub, raw []byte, large *body, qos0 bool) {
	m := &s.cmd.message
	if err := m.Decode(raw); err != nil || len(m.Topic) == 0 || bytes.IndexByte(m.Topic, 0) >= 0 {
		return
	}
	qos := min(m.QoS, u.bits.qos())
	if qos == 0 && !qos0 {
		return // those went out without the inbox
	}
	var ids *[]uint32
	if u.id != 0 {
		ids = s.matcher.ids(&match{id: u.id})
	}
	msg := s.msgs.create(raw, s.expiryOf(m), large)
	msg.refs++
	ss.appendEntry(s, msg, qosBits(qos)|bitRetain, ids)
	s.msgs.release(msg)
}
