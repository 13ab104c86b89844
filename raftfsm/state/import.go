package state

import (
	"bytes"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// maxImportedInFlight is the number of packet IDs that a session queue has.
const maxImportedInFlight = 32767

// imported is what a session keeps of its import, for as long as any of it matters.
type imported struct {
	source   uint64
	last     uint32 // the Number of the last message
	complete bool
	resumed  bool // a client has connected, here or before a backup
	// packetIDs is command.Result.PacketIDs. It does not change once a client has connected.
	packetIDs []uint64
}

// applyImport creates a retained message, creates or continues a session, or fills a partition.
func (s *Shard) applyImport(c *command.Import) command.Result {
	var large *body
	if m := &s.cmd.message; len(c.Messages) == 1 && m.Decode(c.Messages[0].Message) == nil {
		var here bool // first, because an unclaimed upload would leak
		if c.Messages[0].Message, large, here = s.embody(m, c.Messages[0].Message); !here {
			return command.Result{Code: command.BodyGone}
		}
	}
	if !validImport(c) {
		return command.Result{Code: command.Invalid}
	}
	if c.Into != 0 {
		return s.importInto(c, large)
	}
	r := s.checkImport(c)
	switch {
	case r.Code == command.Occupied && c.Mode != command.ImportDryRun:
		s.markImported(c)
	case r.Code != command.OK || c.Mode != command.ImportStore:
	case c.Retained:
		r.Code = s.importRetained(c, large)
	case r.Present:
		r.Code = s.find(c.Key).importMessages(s, c, large)
	case c.Continues || c.ExpiryS == 0:
		r.Code = command.Invalid
	case s.settings.MaxSubscriptions != 0 && uint32(len(c.Subs)) > s.settings.MaxSubscriptions:
		r.Code = command.Full
	default:
		r.Code = s.importSession(c).importMessages(s, c, large)
	}
	return r
}

func validImport(c *command.Import) bool {
	if c.Key.ClientID == "" || c.Into == 0 && strings.ContainsRune(c.Key.Tenant+c.Key.ClientID, 0) || c.Entry >= command.MaxImportEntries ||
		c.Retained && c.Mode == command.ImportStore && len(c.Messages) != 1 {
		return false
	}
	for _, im := range c.Messages {
		m, err := command.DecodeMessage(im.Message)
		switch {
		case err != nil, len(m.Topic) == 0, bytes.IndexByte(m.Topic, 0) >= 0, m.Body.Size != 0 && len(c.Messages) > 1,
			c.Retained && (string(m.Topic) != c.Key.ClientID || m.PayloadSize() == 0),
			c.Into == command.IntoDelayed && !validDelayed(m.Topic, im.DueMS),
			im.State < command.ImportedQueued || im.State > command.ImportedInbound,
			im.State >= command.ImportedSent && (im.PacketID == 0 || m.QoS == 0),
			im.State >= command.ImportedReceived && m.QoS != 2:
			return false
		}
	}
	return !slices.ContainsFunc(c.Subs, func(u command.Subscription) bool {
		return !validFilter(u.Filter) || len(u.Cursor) > command.MaxCursorBytes || !c.FromBackup && (isShared(u.Filter) || u.Cursor != "")
	})
}

// checkImport returns the result of an import that no limit refuses.
func (s *Shard) checkImport(c *command.Import) command.Result {
	exists := false
	if c.Retained {
		t := s.tenantOf(c.Key.Tenant)
		exists = t != nil && t.findRetained(c.Key.ClientID) != nil
	} else if ss := s.find(c.Key); ss != nil {
		if im := ss.imported(); im != nil && im.source == c.Source && !im.complete {
			return command.Result{Code: command.OK, Present: true, Gate: uint64(im.last)}
		}
		exists = true
	}
	switch {
	case s.hasReceipt(c):
		return command.Result{Code: command.Duplicate}
	case exists:
		return command.Result{Code: command.Occupied}
	}
	return command.Result{Code: command.OK}
}

func (s *Shard) importRetained(c *command.Import, large *body) command.ResultCode {
	t := s.makeTenant(c.Key.Tenant)
	m, msg := s.createImported(&c.Messages[0], large)
	defer s.msgs.release(msg)
	if s.exceedsRetained(t, m, nil) {
		return command.Full
	}
	s.retained.set(t, m.Topic, nil, msg, &s.meta)
	s.markImported(c)
	return command.OK
}

// createImported returns a message that the caller must release.
func (s *Shard) createImported(im *command.ImportedMessage, large *body) (*command.Message, *message) {
	m := &s.cmd.message
	_ = m.Decode(im.Message) // validImport has checked it
	msg := s.msgs.create(im.Message, s.expiryOf(m), large)
	msg.refs++
	return m, msg
}

// importSession creates an offline session with its subscriptions, which ask for no retained messages.
func (s *Shard) importSession(c *command.Import) *session {
	s.markImported(c)
	ss := s.newSession(s.makeTenant(c.Key.Tenant), c.Key.ClientID, true)
	s.lastEpoch++
	ss.epoch, ss.expiryS = s.lastEpoch, c.ExpiryS
	s.setUsername(ss, strings.Clone(c.Username))
	ss.box.imported = &imported{source: c.Source, resumed: c.FromBackup}
	if limit := s.settings.MaxSessionExpiryS; limit != 0 {
		ss.expiryS = min(ss.expiryS, limit)
	}
	remaining := ss.expiryS
	if c.RemainingS != 0 {
		remaining = min(remaining, c.RemainingS)
	}
	if remaining != command.NeverExpires {
		ss.expiresAt = s.clock + int64(remaining)*1000
	}
	ss.noteOffline(s)
	for i := range c.Subs {
		s.subscribe(ss, &c.Subs[i], 0, 0)
	}
	ss.schedule(s)
	return ss
}

// importMessages adds the messages that the session has not had yet. It stops at a full queue, whatever the overflow
// policy is, so that the import can continue there.
func (ss *session) importMessages(s *Shard, c *command.Import, large *body) command.ResultCode {
	progress, code := ss.box.imported, command.OK
	ss.detach(s)
	for i := range c.Messages {
		im := &c.Messages[i]
		if im.Number <= progress.last {
			continue
		}
		if ss.atLimit(s) || im.State == command.ImportedInbound && s.origins.bytes >= maxOriginBacklog {
			code = command.Full
			break
		}
		m, msg := s.createImported(im, large)
		switch {
		case m.Command: // its receipt is not imported, and may say that it will never be sent
		case im.State == command.ImportedInbound:
			ss.importInbound(s, inbound{pid: im.PacketID, msg: msg, fingerprint: im.Fingerprint})
		default:
			ss.importEntry(s, im, m, msg)
		}
		s.msgs.release(msg)
		progress.last = im.Number
	}
	progress.complete = code == command.OK && !c.More
	ss.forgetImport()
	if ss.checkFull(s); ss.owner == nil {
		ss.attach(s)
	}
	ss.markDirty(s)
	s.wake(ss)
	return code
}

// importEntry queues a message. It is in flight only if it arrives before the client, whose connection would not
// know its packet ID.
func (ss *session) importEntry(s *Shard, im *command.ImportedMessage, m *command.Message, msg *message) {
	b := ss.box
	inFlight := im.State != command.ImportedQueued && !b.imported.resumed && b.next <= maxImportedInFlight
	if im.State == command.ImportedReceived && !inFlight {
		return // the client has the message
	}
	options := match{qos: m.QoS, retain: true, id: im.SubscriptionID}
	seq := ss.appendEntry(s, msg, options.bits(m), s.matcher.ids(&options))
	if inFlight {
		b.sentTo = seq
		b.imported.packetIDs = append(b.imported.packetIDs, seq<<16|uint64(im.PacketID))
		b.resetDrop()
	}
	if im.State == command.ImportedReceived {
		ss.receive(s, seq)
	} else {
		s.ledger.entered++
	}
}

// importInbound stores a message until its client connects, because its subscribers may not be imported yet. A client
// that has connected may already have sent the PUBREL.
func (ss *session) importInbound(s *Shard, in inbound) {
	if ss.box.imported.resumed || ss.findInbound(in.pid) >= 0 {
		s.originate(ss, in.msg, false)
		return
	}
	ss.inbound = append(ss.inbound, s.holdInbound(ss, in))
}

func (ss *session) imported() *imported {
	if ss.box == nil {
		return nil
	}
	return ss.box.imported
}

// ownerless reports whether any user may resume a session, because it was imported without a user name.
func (ss *session) ownerless() bool {
	im := ss.imported()
	return im != nil && !im.resumed && ss.username == ""
}

// holdsImported reports whether imported messages of the client wait for its first connection.
func (ss *session) holdsImported() bool {
	im := ss.imported()
	return im != nil && !im.resumed && len(ss.inbound) > 0
}

// resumeImported notes a new connection. It originates the client's imported messages, because the client may publish
// newer ones before it sends their PUBRELs.
func (ss *session) resumeImported(s *Shard) {
	if im := ss.imported(); im != nil {
		for i := range ss.inbound {
			s.originateInbound(ss, &ss.inbound[i])
		}
		// The IDs are exchanged with those of later entries, so they must stay while any entry may be in flight.
		if im.resumed = true; ss.box.size().Count == 0 {
			im.packetIDs = nil
		}
		ss.forgetImport()
	}
}

func (ss *session) forgetImport() {
	if im := ss.box.imported; im.complete && len(im.packetIDs) == 0 && !ss.ownerless() && !ss.holdsImported() {
		ss.box.imported = nil
	}
}

func (im *imported) append(dst []byte) []byte {
	dst = putFlag(putFlag(putUvarint(putUvarint(dst, im.source), uint64(im.last)), im.complete), im.resumed)
	dst = putUvarint(dst, uint64(len(im.packetIDs)))
	for _, id := range im.packetIDs {
		dst = putUvarint(dst, id)
	}
	return dst
}

func (r *recordReader) imported() *imported {
	im := &imported{source: r.uint(), last: r.u32(), complete: r.flag(), resumed: r.flag()}
	for n := r.uint(); n > 0 && len(r.b) > 0; n-- {
		im.packetIDs = append(im.packetIDs, r.uint())
	}
	return im
}
