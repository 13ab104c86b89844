package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// snState is what a session has in addition once an MQTT-SN client has used it.
type snState struct {
	topics topicTable
	// keptWill is the encoded will that the next CONNECT without one arms. An armed will has the same bytes.
	keptWill []byte
	// sleepUntil is the deadline for the next wake in ms of the group's clock. It is 0 unless the session is
	// asleep.
	sleepUntil int64
	// lag is how far the group's clock was behind the wall clock when the shard last checked, in ms.
	lag int64
	// sleepS is the sleep duration. It is not 0 while the session is asleep (without an owner) or awake.
	sleepS uint32
	lastID uint16 // the highest topic ID that was ever assigned
	active bool   // the last CONNECT was one of MQTT-SN

	// Bookkeeping for the record of topics.
	dirty, inStore bool
}

// SNInfo describes the MQTT-SN state of a session.
type SNInfo struct {
	// Active means that the last CONNECT was one of MQTT-SN.
	Active bool
	// SleepS is the sleep duration. It is 0 unless the session is asleep or awake.
	SleepS uint32
	// SleepUntil is when a sleeping client counts as lost, in unix ms of the group's clock. It is 0 unless the
	// session is asleep.
	SleepUntil int64
	// KeptWill means that a CONNECT without a will would arm the previous one.
	KeptWill bool
	// Topics are the topic IDs in ascending order. Only Shard.Session sets them.
	Topics []command.TopicID
}

// usesSN reports whether the session's last CONNECT was one of MQTT-SN.
func (ss *session) usesSN() bool { return ss.sn != nil && ss.sn.active }

// supersedeSN prepares a session for a CONNECT. The CONNECT ends a sleep without publishing the will, and
// another user never inherits the kept will.
func (ss *session) supersedeSN(s *Shard, c *command.Connect) {
	if ss.sn == nil {
		return
	}
	ss.endSleep(s)
	if !c.SN || c.DropWill || c.Username != ss.username {
		ss.sn.keptWill = nil
	}
	ss.sn.active = false
}

// connectSN completes a CONNECT of MQTT-SN.
func (ss *session) connectSN(s *Shard, c *command.Connect) {
	if ss.sn == nil {
		ss.sn = new(snState)
	}
	ss.sn.active = true
	ss.noteLag(s, c.ConnectedAt)
	if ss.will != nil {
		ss.sn.keptWill = ss.will.body
	}
	ss.armKeptWill(s)
	ss.markAllUnknown(s)
}

// armKeptWill makes the kept will that of the connection. MQTT-SN has no will delay.
func (ss *session) armKeptWill(s *Shard) {
	ss.will = nil
	if len(ss.sn.keptWill) == 0 {
		ss.sn.keptWill = nil
		return
	}
	ss.will = &will{body: ss.sn.keptWill}
	if s.settings.WillIDs {
		ss.will.lag = max(0, ss.sn.lag)
	}
}

// applySetWill replaces the armed will and the kept one.
func (s *Shard) applySetWill(c *command.SetWill) command.ResultCode {
	ss, code := s.current(&c.Ref)
	switch {
	case code != command.OK:
		return code
	case !ss.usesSN():
		return command.Invalid
	case ss.owner == nil && !ss.sleeping():
		return command.StaleEpoch // the connection was lost, and its will has been published
	}
	if len(c.Message) > 0 {
		if m, err := command.DecodeMessage(c.Message); err != nil || len(m.Topic) == 0 {
			return command.Invalid
		}
	}
	ss.sn.keptWill = slices.Clone(c.Message)
	ss.armKeptWill(s)
	ss.markDirty(s)
	return command.OK
}

// rewindSN adapts a session that a restore or a recovery has taken back in time. Its client may hold topic
// IDs that were assigned later, and would publish to the wrong topics if the session assigned them again.
func (ss *session) rewindSN(s *Shard) {
	if ss.sn == nil {
		return
	}
	ss.sn.lastID = uint16(min(int(ss.sn.lastID)+command.MaxTopicIDs, command.LastTopicID))
	ss.markAllUnknown(s)
	if ss.asleep() {
		ss.startSleep(s) // the client may need a whole period to find the cluster again
	}
}

// retireSN removes the MQTT-SN state of a session that has ended or moved to another shard.
func (ss *session) retireSN(s *Shard) {
	if ss.sn == nil {
		return
	}
	ss.setSleep(s, 0)
	ss.countTopics(s, -1)
	if ss.sn.inStore {
		s.ops.delete(keyU64(nil, keyTopics, ss.sid))
	}
	ss.sn = nil
}

// result is the MQTT-SN part of the answer to a connect.
func (n *snState) result() *command.SNResult {
	return &command.SNResult{Topics: n.topics.list(), Will: n.keptWill, SleepS: n.sleepS}
}

func (n *snState) info() *SNInfo {
	return &SNInfo{Active: n.active, SleepS: n.sleepS, SleepUntil: n.sleepUntil, KeptWill: n.keptWill != nil}
}

// append writes the MQTT-SN part of a session record: active, last topic ID, sleep duration, deadline, lag,
// and the kept will unless the record has an armed one.
func (n *snState) append(dst []byte, armed *will) []byte {
	dst = putUvarint(putFlag(dst, n.active), uint64(n.lastID))
	dst = putUvarint(putUvarint(dst, uint64(n.sleepS)), uint64(n.sleepUntil))
	dst = putUvarint(dst, uint64(n.lag))
	if armed == nil {
		dst = putBlob(dst, n.keptWill)
	}
	return dst
}

func (r *recordReader) sn(armed *will) *snState {
	n := &snState{active: r.flag(), lastID: uint16(r.uint()), sleepS: r.u32(), sleepUntil: r.int(), lag: r.int()}
	if armed == nil {
		n.keptWill = append([]byte(nil), r.blob()...)
	} else if n.active {
		n.keptWill = armed.body
	}
	return n
}
