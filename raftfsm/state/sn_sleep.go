package state

import (
	"cmp"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// An MQTT-SN session with a sleep duration is asleep while it has no owner, and awake while it has one. Its
// will stays armed in both states. Only a Tick at the deadline, or the end of the session, publishes it.

const (
	// reasonSleep is the reason in the client event of a connection that goes to sleep.
	reasonSleep = "sleep"
	// longOutage is the shortest outage, in ms, that can make a client give up a wake. An outage that is as
	// long as the client's sleep duration always counts.
	longOutage = 10_000
)

// sleeping reports whether the session is asleep or awake.
func (ss *session) sleeping() bool { return ss.sn != nil && ss.sn.sleepS != 0 }

func (ss *session) asleep() bool { return ss.owner == nil && ss.sleeping() }

// Sleeping returns the number of MQTT-SN sessions that are asleep or awake.
func (s *Shard) Sleeping() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.sleepers
}

// setSleep changes the sleep duration, and clears the deadline.
func (ss *session) setSleep(s *Shard, seconds uint32) {
	if ss.sleeping() {
		s.sleepers--
	}
	if seconds != 0 {
		s.sleepers++
	}
	ss.sn.sleepS, ss.sn.sleepUntil = seconds, 0
}

// startSleep begins a sleep period of a session without an owner. The client has 1.5 times its duration.
func (ss *session) startSleep(s *Shard) {
	ss.sn.sleepUntil = s.clock + int64(ss.sn.sleepS)*1500
	ss.schedule(s)
	ss.markDirty(s)
}

// endSleep ends a sleep at the client's request, so it disarms the will.
func (ss *session) endSleep(s *Shard) {
	if ss.sleeping() {
		ss.setSleep(s, 0)
		ss.will = nil
	}
}

// noteLag records how far the group's clock is behind a proposer's wall clock, unless at is 0.
func (ss *session) noteLag(s *Shard, at int64) {
	if at == 0 {
		return
	}
	ss.sn.lag = at - s.clock
	if ss.will != nil && s.settings.WillIDs {
		ss.will.lag = max(0, ss.sn.lag)
	}
}

// disconnectSleeper applies a Disconnect that has a sleep duration, or whose session is asleep or awake.
func (ss *session) disconnectSleeper(s *Shard, d *command.Disconnect) command.ResultCode {
	switch {
	case !ss.usesSN():
		return command.Invalid
	case ss.owner == nil && !ss.sleeping():
		return command.StaleEpoch // the client counts as lost, and must not be told that it sleeps
	case ss.owner == nil && d.SleepS == 0 && !d.EndSleep:
		return command.OK // the loss of its node has ended this wake already
	}
	s.announceEnd(ss, cmp.Or(d.Cause, reasonSleep), d.At)
	ss.noteLag(s, d.At)
	switch {
	case d.SleepS != 0:
		ss.setSleep(s, d.SleepS)
	case d.EndSleep:
		ss.endSleep(s)
	}
	if ss.owner == nil {
		s.startOffline(ss)
		return command.OK
	}
	ss.noteSent(d)
	if d.TellLeft {
		ss.giveBackLeft(s)
	}
	if s.hasWorkQueues() {
		ss.reportFailure(s, d)
	}
	s.disconnect(ss)
	return command.OK
}

// applyWake applies a Connect with Wake. If there is nothing to deliver, the session stays without an owner,
// so the whole wake is this one command and changes no route.
func (s *Shard) applyWake(c *command.Connect) command.Result {
	ss := s.find(c.Key)
	switch {
	case c.Node == "":
		return command.Result{Code: command.Invalid}
	case ss == nil || !ss.sleeping():
		return command.Result{Code: command.NotAsleep}
	case ss.username != c.Username:
		return command.Result{Code: command.WrongUser}
	case c.Since != 0 && ss.epoch >= c.Since:
		return command.Result{Code: command.StaleEpoch, Epoch: s.lastEpoch}
	}
	ss.noteLag(s, c.ConnectedAt)
	var prev command.Owner
	if ss.owner != nil { // the client has given up an earlier wake
		prev = ss.connection()
		s.kick(ss, KickTakeover)
		s.noteReplaced(ss)
		s.loseConnection(ss, true, command.WillGrace{})
	}
	empty := ss.box.size().Count == 0 && ss.replayCount() == 0
	if !empty || prev.Epoch != 0 {
		ss.epoch = s.nextEpoch(c)
	}
	if empty {
		ss.startSleep(s)
		sn := &command.SNResult{SleepS: ss.sn.sleepS, Asleep: true}
		return command.Result{Code: command.OK, Epoch: ss.epoch, Present: true, ExpiryS: ss.expiryS, Prev: prev, SN: sn}
	}
	ss.detach(s)
	ss.token, ss.receiveMax = c.Token, c.ReceiveMax
	ss.sn.sleepUntil = 0
	s.countRoutes(ss, -1)
	s.setOwner(ss, ownerKey{c.Node, c.Incarnation})
	s.countRoutes(ss, 1)
	s.attachInbox(ss.box, c.MaxPacket)
	ss.restartWatch(s)
	ss.box.resetDrop()
	s.wake(ss)
	ss.schedule(s)
	ss.markDirty(s)
	r := s.attached(ss, c, true, prev)
	r.SN.InboxEnd = ss.box.next - 1
	return r
}

// oversleep handles a sleeping session whose deadline has passed. at is the Tick's wall clock, or 0.
//
// The group's clock stops during an outage, but the client's does not. If an outage has swallowed its wake,
// the client tries again one sleep duration later at the latest, so it gets a new period.
func (ss *session) oversleep(s *Shard, at int64) {
	before := ss.sn.lag
	ss.noteLag(s, at)
	if ss.sn.lag-before < min(int64(ss.sn.sleepS)*1000, longOutage) {
		ss.setSleep(s, 0)
	}
	s.startOffline(ss)
}
