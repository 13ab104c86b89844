package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// applyConnect makes a connection the owner of a session.
func (s *Shard) applyConnect(c *command.Connect) command.Result {
	if c.Wake {
		return s.applyWake(c)
	}
	t := s.makeTenant(c.Key.Tenant)
	if t == nil || c.Key.ClientID == "" || c.Node == "" || strings.IndexByte(c.Key.ClientID, 0) >= 0 {
		return command.Result{Code: command.Invalid}
	}
	expiry := s.grantedExpiry(c)
	ss := t.session(c.Key.ClientID)
	if c.SameUser && ss != nil && ss.username != c.Username && !ss.ownerless() && !ss.holdsOnlyWill() {
		return command.Result{Code: command.WrongUser}
	}
	if res, stale := s.overtaken(ss, c); stale {
		return res
	}
	if c.RefuseNew && persists(expiry) && (ss == nil || !ss.durable) {
		return command.Result{Code: command.Full}
	}
	if c.AskFirst && ss != nil && !ss.sleeping() && (ss.losesWill(c) || c.AskEnd && ss.mayBeEnding(c) || s.needsHandOver(ss)) {
		return command.Result{Code: command.Occupied, Prev: ss.connection()}
	}
	var prev command.Owner
	spared := s.spareWill(ss, c)
	if ss != nil && ss.holdsOnlyWill() {
		s.endSession(ss)
		ss = nil
	}
	cancelled := cmp.Or(spared, s.cancelledBy(ss, c))
	if ss != nil {
		ss.detach(s)
		s.announceEnd(ss, reasonTakeover, c.ConnectedAt)
		if c.PrevLost {
			ss.tellInterrupted(s)
		}
		ss.supersedeSN(s, c)
		prev = s.supersede(ss, c.CleanStart, c.DueWill)
		if ss.ended {
			ss = nil
		}
	}
	present := ss != nil
	if present {
		s.countRoutes(ss, -1)
		s.setDurable(ss, expiry > 0 || c.KeepInbox)
	} else {
		ss = s.newSession(t, c.Key.ClientID, expiry > 0)
	}
	ss.beginEpoch(s, s.nextEpoch(c), present)
	ss.token, ss.version, ss.receiveMax, ss.connectedAt = c.Token, c.Version, c.ReceiveMax, c.ConnectedAt
	s.setUsername(ss, strings.Clone(c.Username))
	ss.expiryS, ss.expiresAt, ss.offlineAt, ss.separate = expiry, 0, 0, c.SeparateCopies
	s.takeWill(ss, c)
	if c.SN {
		ss.connectSN(s, c)
	}
	s.setOwner(ss, ownerKey{c.Node, c.Incarnation})
	ss.cancelled = cancelled
	s.announceConnect(ss)
	if ss.box != nil {
		s.attachInbox(ss.box, c.MaxPacket)
		ss.resumeImported(s)
		ss.restartWatch(s)
		ss.box.resetDrop()
		if s.settings.DropOldestFor != "" { // the limits can depend on the user name
			ss.checkFull(s)
		}
		// The answer to Connect may reach the new owner before its own replica has
		// applied it: what it could not fetch then, it fetches now.
		if present {
			s.wake(ss)
		}
	}
	s.countRoutes(ss, 1)
	ss.tellShares(s, command.ShareOnline, c.ShareRoom)
	ss.schedule(s)
	ss.markDirty(s)
	return s.attached(ss, c, present, prev)
}

// takeWill replaces the will of a session with that of a connect, which may have none.
func (s *Shard) takeWill(ss *session, c *command.Connect) {
	ss.will = nil
	if c.HasWill {
		ss.will = &will{body: slices.Clone(c.Will.Message), delayS: c.Will.DelayS}
		s.dirtyBytes += int64(len(ss.will.body))
		s.stampWill(ss, c)
		if s.settings.WillIDs {
			ss.will.lag = max(0, c.ConnectedAt-s.clock)
		}
	}
}

// grantedExpiry returns the session expiry interval that a connect gets.
func (s *Shard) grantedExpiry(c *command.Connect) uint32 {
	expiry := c.ExpiryS
	if limit := s.settings.MaxSessionExpiryS; limit != 0 && expiry > limit {
		expiry = limit
	}
	if c.SN {
		expiry = max(expiry, 1) // clean sessions sleep too, so they need an inbox
	}
	return expiry
}

// attached is the answer to a connect.
func (s *Shard) attached(ss *session, c *command.Connect, present bool, prev command.Owner) command.Result {
	r := command.Result{Code: command.OK, Epoch: ss.epoch, Present: present, ExpiryS: ss.expiryS, Prev: prev, Gate: s.origins.wills[ss.key].last, Dropped: ss.tellDrops()}
	r.Earlier, r.PacketIDSeed = s.replaced.earlier(ss.key, prev), ss.idSeed
	for _, u := range ss.subs {
		r.Subs = append(r.Subs, u.command())
	}
	for i := range ss.inbound {
		r.AwaitingRelease = append(r.AwaitingRelease, ss.inbound[i].pid)
		if s.keepsFingerprints() {
			r.Fingerprints = append(r.Fingerprints, ss.inbound[i].fingerprint)
		}
	}
	for _, p := range ss.replays {
		r.Replays = append(r.Replays, command.PendingReplay{Filter: p.filter, After: p.after})
	}
	r.Marks, r.ReplayMarks = slices.Clone(ss.marks), ss.replayMarks()
	if im := ss.imported(); im != nil {
		r.PacketIDs = im.packetIDs
	}
	if c.Released {
		r.Releases = slices.Clone(s.origins.released[ss.key])
	}
	if ss.usesSN() {
		r.SN = ss.sn.result()
	}
	return r
}

// supersede ends what a new connection finds: the old connection, and the session
// itself if nothing of it may be kept.
func (s *Shard) supersede(ss *session, clean, dueWill bool) (prev command.Owner) {
	if ss.owner != nil {
		prev = ss.connection()
		s.kick(ss, KickTakeover)
		if !clean && ss.durable && ss.expiryS != 0 {
			// v5:MQTT-3.1.4-3: the will goes out unless its delay lets the new
			// connection come first.
			if ss.will != nil && ss.will.delayS == 0 {
				s.fireWill(ss)
			}
			s.assumeSent(ss)
			s.noteReplaced(ss)
			return prev
		}
		// A clean start, or the connection that a transient session lived in.
		s.endSession(ss)
		return prev
	}
	if clean || ss.expiresAt != 0 && ss.expiresAt <= s.clock {
		s.endSession(ss)
		return prev
	}
	if w := ss.will; dueWill && w != nil && w.dueAt != 0 && w.dueAt <= s.clock {
		s.fireWill(ss) // the next Tick would have done it
	}
	ss.will = nil // resumed in time (I15)
	return prev
}

// losesWill tells whether supersede would send the will of a connection.
func (ss *session) losesWill(c *command.Connect) bool {
	return ss.owner != nil && ss.will != nil && (ss.will.delayS == 0 || c.CleanStart || !ss.durable || ss.expiryS == 0)
}

// mayBeEnding tells whether a DISCONNECT that is on its way could end a session that supersede would keep
// (v5:MQTT 3.14.2.2.2).
func (ss *session) mayBeEnding(c *command.Connect) bool {
	return ss.owner != nil && ss.version == 5 && ss.durable && ss.expiryS != 0 && !c.CleanStart
}

// connection names the one that has the session.
func (ss *session) connection() command.Owner {
	return command.Owner{Node: ss.owner.key.node, Incarnation: ss.owner.key.incarnation, Epoch: ss.epoch}
}

// assumeSent marks as perhaps sent what a connection that ended without a word
// may have sent.
func (s *Shard) assumeSent(ss *session) {
	if b := ss.box; b != nil {
		b.sentTo = b.perhapsSent(ss)
	}
}

func (s *Shard) newSession(t *tenant, clientID string, durable bool) *session {
	s.lastSID++
	ss := &session{durable: durable}
	ss.queue = newQueue(ss, sessionTraits, t, strings.Clone(clientID))
	ss.sid = s.lastSID
	if durable {
		ss.box = newInbox()
	}
	s.register(ss)
	return ss
}

// setDurable changes whether a session outlives its connection. A resumed session
// can only stop doing so: its inbox is still delivered, but what is published from
// now on reaches it through its connection. The caller counts the routes.
func (s *Shard) setDurable(ss *session, durable bool) {
	if ss.durable == durable {
		return
	}
	s.footprint.countWithSubs(ss, -1)
	ss.durable = durable
	s.footprint.countWithSubs(ss, 1)
	if durable {
		s.durables++
	} else {
		s.durables--
	}
	if ss.box == nil {
		ss.box = newInbox()
	}
	for _, u := range ss.subs {
		switch {
		case u.shared: // its share has it
		case durable:
			ss.tenant.startMatching(u)
		default:
			ss.tenant.stopMatching(u)
		}
	}
}

// applyDisconnect ends a connection.
func (s *Shard) applyDisconnect(d *command.Disconnect) command.ResultCode {
	if !d.Unfinished {
		s.forgetReplaced(d.Ref.SessionKey, func(o command.Owner) bool { return o.Epoch == d.Ref.Epoch })
	}
	ss, code := s.current(&d.Ref)
	if code != command.OK {
		return code
	}
	if d.Unfinished {
		s.noteReplaced(ss)
	}
	if d.SleepS != 0 || ss.sleeping() {
		return ss.disconnectSleeper(s, d)
	}
	if ss.owner == nil {
		return command.OK // ended before, by the loss of its node
	}
	s.announceEnd(ss, d.Cause, d.At)
	ss.noteSent(d)
	if d.HasExpiry && (ss.expiryS != 0 || d.ExpiryS == 0) { // v5:MQTT-3.14.2-2
		ss.expiryS = d.ExpiryS
		if limit := s.settings.MaxSessionExpiryS; limit != 0 && ss.expiryS > limit {
			ss.expiryS = limit
		}
	}
	if d.Reason == command.DisconnectNormal { // v5:MQTT-3.14.4-3
		ss.will = nil
	}
	if d.Reason == command.DisconnectUnanswered {
		s.reinstateWill(ss)
	}
	if d.TellLeft && ss.expiryS != 0 { // a session that ends tells them itself
		ss.giveBackLeft(s)
	}
	ss.reportFailure(s, d)
	if slices.Contains(clusterCauses, d.Cause) {
		ss.tellInterrupted(s)
	}
	s.disconnectWithGrace(ss, d.Grace)
	return command.OK
}

// noteSent records how far a connection that ends has come with the inbox and the replays.
func (ss *session) noteSent(d *command.Disconnect) {
	if b := ss.box; b != nil {
		b.sentTo = max(b.sentTo, min(d.SentTo, b.next-1))
	}
	if len(d.Marks) > 0 && len(ss.replays) > 0 {
		ss.marks = slices.Clone(d.Marks)
	}
}

// disconnect takes the connection away from a session; what it sent is settled.
func (s *Shard) disconnect(ss *session) {
	s.countRoutes(ss, -1)
	s.setOwner(ss, ownerKey{})
	s.countRoutes(ss, 1)
	if ss.expiryS == 0 {
		s.endSession(ss)
		return
	}
	ss.endWatch(s)
	ss.giveBackUnsent(s)
	ss.tellShares(s, command.ShareOffline, 0)
	if ss.box != nil {
		ss.box.resetDrop()
	}
	s.startOffline(ss)
}

// startOffline starts the timers of a session without an owner: its sleep, or else its expiry and its will.
func (s *Shard) startOffline(ss *session) {
	ss.attach(s)
	if ss.sleeping() {
		ss.startSleep(s)
		return
	}
	if ss.expiryS != command.NeverExpires {
		ss.expiresAt = s.clock + int64(ss.expiryS)*1000
	} else {
		ss.noteOffline(s)
	}
	if w := ss.will; w != nil && w.dueAt == 0 { // a reinstated will keeps its time
		if w.delayS == 0 {
			s.fireWill(ss)
		} else {
			w.dueAt = s.clock + int64(w.delayS)*1000
		}
	}
	ss.schedule(s)
	ss.markDirty(s)
}

// loseConnection takes away a connection that ended without a word. tellLeft is for the session what it is in
// Disconnect.
func (s *Shard) loseConnection(ss *session, tellLeft bool, grace command.WillGrace) {
	s.assumeSent(ss)
	if tellLeft && ss.expiryS != 0 {
		ss.giveBackLeft(s)
	}
	s.disconnectWithGrace(ss, grace)
}

// applyNodeLost disconnects the sessions of a process that is gone.
func (s *Shard) applyNodeLost(n *command.NodeLost) command.ResultCode {
	s.loseLane(n.Node, n.Incarnation)
	s.sweepReplaced(func(_ command.SessionKey, o command.Owner) bool {
		return o.Node == n.Node && o.Incarnation <= n.Incarnation
	})
	var lost []*session
	for key, o := range s.owners {
		if key.node == n.Node && key.incarnation <= n.Incarnation {
			lost = append(lost, o.sessions...)
		}
	}
	slices.SortFunc(lost, compareSID)
	for _, ss := range lost {
		if !ss.sleeping() { // an interrupted wake returns to sleep
			s.fx.lost = append(s.fx.lost, Lost{
				Key: ss.key, Node: n.Node, Epoch: ss.epoch, Incarnation: ss.owner.key.incarnation,
			})
		}
		s.announceEnd(ss, reasonNodeLost, n.At)
		ss.tellInterrupted(s)
		s.loseConnection(ss, n.TellLeft, n.Grace)
	}
	s.loseMembers(n.Node, n.Incarnation)
	return command.OK
}

// applyEndSession ends a session by an operator's will.
func (s *Shard) applyEndSession(e *command.EndSession) command.ResultCode {
	ss := s.find(e.Key)
	if ss == nil {
		return command.UnknownSession
	}
	if e.Epoch != 0 && e.Epoch != ss.epoch {
		return command.StaleEpoch
	}
	if e.IfUnused && !ss.unused() {
		return command.Occupied
	}
	s.announceEnd(ss, reasonAdmin, e.At)
	s.kick(ss, KickEnded)
	s.endSession(ss)
	return command.OK
}

// endSession removes a session and all that it owns. A will that is still there
// fires now; inbound QoS 2 messages, which were acknowledged with PUBREC, are
// released rather than lost (I1).
func (s *Shard) endSession(ss *session) {
	ss.detach(s)
	if ss.durable {
		s.fx.lapsed = append(s.fx.lapsed, Lapsed{Key: ss.key, Expired: ss.owner == nil && ss.expiresAt != 0 && ss.expiresAt <= s.clock})
	}
	s.noteReplaced(ss)
	s.releaseAll(ss)
	if ss.will != nil {
		s.fireWill(ss)
	}
	s.countRoutes(ss, -1)
	held := ss.settleAll(s) // looks at what the connection perhaps sent
	ss.dropCommands(s)
	s.setOwner(ss, ownerKey{})
	for _, u := range ss.subs {
		s.dropSub(u)
	}
	ss.subs, ss.replays, ss.marks = nil, nil, nil
	ss.witnessEnd(s, held)
	delete(ss.tenant.sessions, ss.key.ClientID)
	s.sessions.remove(ss)
	ss.retire(s, held)
	s.fx.ended = append(s.fx.ended, ss.key)
}
