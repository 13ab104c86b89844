package session

import (
	"cmp"
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// inbound admits the client's publishes, and acknowledges them in order. The reader goroutine owns the fields of
// the first group, and mu guards the others.
type inbound struct {
	*deps
	aliases *qos.AliasIn    // nil before MQTT 5
	msg     command.Message // reused for each publish
	// lastReceived is the packet ID of the last message that went to Publisher.Receive, or 0 after its PUBREL.
	lastReceived   uint16
	accepted       bool             // ids has grown since it was last reported
	overBudget     bool             // the budget was exhausted when the reader last looked
	chargedQoS0    bool             // the budget has counted a QoS 0 publish; mu guards it
	inQoS0Burst    bool             // see qos0Burst; mu guards it
	refusing       bool             // see refusalWaits; mu guards it
	refused        bool             // see followsUnreadRefusal; mu guards it
	rates          *clientRates     // nil until a rate limit applies to the client
	waiting        *waitingList     // nil unless a publish waits for disk space
	seat           Seat             // nil without Config.Quotas
	publishedBytes int              // not yet counted by seat
	turn           admission.Ticket // the work that the reader may start
	pacedAt        uint32           // in µs of node.now, which wrap around; see paceQoS0
	rate           admission.Rate   // of the admitted publishes

	acks      qos.AckRing[owed]
	ids       *qos.Inbound
	retaining map[string]int // the retained publishes without an outcome, by topic; nil if there are none
	budget    workBudget

	qos0InFlight atomic.Int32 // the QoS 0 publishes in the budget
	published    int32        // the messages in publishedBytes
}

// maxAwaitingReleaseBytes limits the total size of the messages that wait for PUBREL. It applies once there
// are more than Config.MaxAwaitingRelease of them.
const maxAwaitingReleaseBytes = 16 << 20

// attachLocked takes over the unreleased QoS 2 packet IDs of earlier connections.
func (in *inbound) attachLocked(resumed []uint16, fingerprints ...uint64) {
	limit := in.cfg.MaxAwaitingRelease
	if lim := in.params.lim; in.params.version == mqtt.V5 {
		// Never refuse a client within its Receive Maximum, which resets on reconnect.
		limit = max(limit, int(lim.ReceiveMaximum)+2*len(resumed))
		in.aliases = qos.NewAliasIn(lim.TopicAliasMaximum)
	}
	in.ids = qos.NewInbound(limit, maxAwaitingReleaseBytes)
	in.ids.Resume(resumed)
	for i := range min(len(resumed), len(fingerprints)) {
		in.ids.SetFingerprint(resumed[i], fingerprints[i])
	}
	in.reportAcceptedLocked()
}

func (in *inbound) reportAcceptedLocked() {
	in.accepted = false
	in.report.inflightLocked(dirIn, in.ids.InFlight())
}

func (in *inbound) closeLocked() {
	in.acks = qos.AckRing[owed]{}
	in.report.inflightLocked(dirIn, 0)
}

// resolveAlias gives a PUBLISH the topic of its alias. It returns false if the reader must stop.
func (in *inbound) resolveAlias(p *mqtt.Publish) bool {
	if in.aliases == nil || p.TopicAlias == 0 && len(p.Topic) > 0 {
		return true
	}
	// A refused topic replaces its alias too, or later messages would go to the previous topic. Of one that is
	// too long, the alias keeps only enough to be refused again.
	kept := p.Topic
	if limit := in.params.lim.MaxTopicBytes; limit > 0 && len(kept) > limit {
		kept = kept[:limit+1]
	}
	topic, err := in.aliases.Resolve(p.TopicAlias, kept)
	if err != nil {
		if p.TopicAlias != 0 {
			in.report.hint(hintStaleAlias)
		}
		in.end(causeOfInput(err))
		return false
	}
	if len(p.Topic) == 0 {
		p.Topic = topic
	}
	return true
}

// isNew returns false after it has handled a PUBLISH that an earlier connection has committed. ok is false if the reader
// must stop.
func (in *inbound) isNew(p *mqtt.Publish) (isNew, ok bool) {
	if in.msg.Fingerprint, in.msg.Follows = 0, 0; isLost(p.Content) {
		return true, true // it cannot be compared, and is never acknowledged
	}
	if p.QoS == 2 && !in.identify(p) {
		return false, false
	}
	return !in.confirmResent(p), true
}

// check reports whether a PUBLISH of size bytes is a valid message, which is then in msg. It handles any other one. ok
// is false if the reader must stop.
func (in *inbound) check(p *mqtt.Publish, size int) (valid, ok bool) {
	if p.QoS > 0 && in.params.durable && in.followsUnreadRefusal() {
		return false, true // the client resends it after the refused one; a DISCONNECT may still follow
	}
	if isNew, ok := in.isNew(p); !isNew {
		return false, ok
	}
	if in.fillMessage(&in.msg, in.params, p); terms.IsAnswer(p.Topic) {
		return false, in.unexpectedAnswer(p, size)
	}
	if r := in.checkPublish(in.params, p); r != nil {
		return false, in.refuse(p, r)
	}
	return true, true
}

// isRetransmission reports whether a PUBLISH that has passed check repeats an unreleased one of this connection.
func (in *inbound) isRetransmission(p *mqtt.Publish) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return p.QoS == 2 && in.ids.Holds(p.PacketID) && !isLost(p.Content)
}

// publish passes a PUBLISH that has passed check to the cluster. large is its reservation, or nil. It returns false if
// the reader must stop.
func (in *inbound) publish(p *mqtt.Publish, size int, large *largePacket) bool {
	m := &in.msg
	if p.QoS > 0 && isLost(p.Content) { // the client still has the payload, and resends it
		in.report.publishFailed(refusedDiskLow)
		in.end(causeOf(closeBackend, "the payload of a publish was discarded for lack of disk space"))
		return false
	}
	if router.IsDelayed(p.Topic) {
		if r, err := in.prepareDelayed(in.life.ctx, in.params.ident.Tenant, p.Topic); r != nil {
			return in.refuse(p, r)
		} else if err != nil {
			in.report.publishFailed(refusedNoLeader)
			in.end(causeOfError(err, "delayed publish could not be committed"))
			return false
		}
	}
	in.report.publishAdmitted(m, size)
	if err := in.params.gate.Pass(in.life.ctx, in.params.ref, m); err != nil {
		if m.QoS > 0 {
			in.report.publishFailed(refusedNoLeader)
		}
		in.life.close(causeOfError(err, "publish could not be committed"))
		return false
	}
	m.ViaShard = in.viaShard(p)
	var done func(Outcome)
	if work := in.workOf(m, size); p.QoS > 0 {
		var ok bool
		if done, ok = in.reserveAck(p, work, nil); done == nil {
			return ok
		}
	} else if m.ViaShard || work.bytes > 0 {
		done = in.chargeQoS0(work, m.ViaShard)
	}
	ctx := in.life.ctx
	if done = in.untilRetained(m, done); large != nil {
		ctx, done = large.untilOutcome(done)
	}
	// For a persistent session, the cluster keeps a QoS 2 packet ID until PUBREL, so that the client can finish
	// the exchange on another node. For a clean session, only the connection remembers it.
	if p.QoS == 2 && in.params.durable {
		in.receive(ctx, p.PacketID, m, done)
	} else {
		in.spans.publish(ctx, in.params.gate.Publish, in.params.ident.Tenant, m, done)
	}
	return true
}

// viaShard reports whether a publish has QoS 0, but costs a commit in the shard of its topic.
func (in *inbound) viaShard(p *mqtt.Publish) bool {
	return p.QoS == 0 && (p.Retain || in.params.gate.ViaShard(p.Topic))
}

// receive passes on a QoS 2 message of a persistent session. Before MQTT 5 the client resends a refused message, so
// the shard must also refuse those that are already on their way behind it (I4).
func (in *inbound) receive(ctx context.Context, pid uint16, m *command.Message, done func(Outcome)) {
	if in.params.version != mqtt.V5 && in.lastReceived != pid && !planted("publish-after-refusal") {
		m.Follows = in.lastReceived
	}
	in.lastReceived = pid
	in.be.Publisher.Receive(ctx, in.params.ref, pid, m, done)
}

// fillMessage sets m to the message of a PUBLISH, whose slices it shares.
func (n *node) fillMessage(m *command.Message, from *connParams, p *mqtt.Publish) {
	m.Topic, m.Payload, m.Props, m.Content, m.Body.Size = p.Topic, p.Payload, p.Props, p.Content, uint64(p.ContentSize)
	m.QoS, m.Retain, m.HasExpiry, m.Expiry = p.QoS, p.Retain, p.HasExpiry, p.Expiry
	m.Publisher, m.Username, m.Epoch, m.Order = from.ident.ClientID, from.ident.Username, from.ref.Epoch, command.Order{}
	now := n.cfg.Clock().UnixMilli()
	m.IdleMS = uint16(min(max(now-cmp.Or(m.PublishedAt, now), 0), math.MaxUint16))
	m.PublishedAt = now
}

// forgetMessage drops the references to the last publish, so that an idle connection keeps no buffer and no file.
func (in *inbound) forgetMessage() {
	in.msg.Topic, in.msg.Payload, in.msg.Props, in.msg.Content = nil, nil, nil, nil
}

// confirmResent handles a QoS 2 PUBLISH whose packet id the session holds from an earlier connection, and
// reports whether p is one. The message is committed, so no permission or quota applies to it again. It may
// still be on its way to the subscribers, so its PUBREC waits like the first one.
func (in *inbound) confirmResent(p *mqtt.Publish) bool {
	if p.QoS != 2 {
		return false
	}
	in.mu.Lock()
	if in.life.isClosing() || !in.ids.Resumed(p.PacketID) {
		in.mu.Unlock()
		return false
	}
	_, _ = in.ids.Publish(2, p.PacketID, 0) // an id that is held is never refused
	in.accepted = true
	a := owed{Ack: qos.Ack{Kind: qos.Pubrec, PacketID: p.PacketID}, at: in.now()}
	done := in.completion(in.acks.Add(a), a)
	in.mu.Unlock()
	in.be.Publisher.ConfirmReceive(in.life.ctx, in.params.ref, p.PacketID, done)
	return true
}

// onPubrel finishes an inbound QoS 2 message.
func (in *inbound) onPubrel(pid uint16) bool {
	a := owed{Ack: qos.Ack{Kind: qos.Pubcomp, PacketID: pid}, at: in.now()}
	if in.lastReceived == pid {
		in.lastReceived = 0
	}
	if in.waiting != nil {
		in.dropRetransmission(pid)
	}
	done := in.release(a)
	if done != nil {
		in.be.Publisher.Release(in.life.ctx, in.params.ref, pid, done)
	}
	return !in.life.isClosing() && in.waitAnswers()
}

// release reserves a slot for the PUBCOMP. done is nil if the cluster has nothing to release.
func (in *inbound) release(a owed) (done func(Outcome)) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.life.isClosing() {
		return nil
	}
	slot := in.acks.Add(a)
	held := in.ids.Holds(a.PacketID)
	if held && (in.ids.Stored(a.PacketID) || in.ids.Inherited(a.PacketID)) { // the session may have been persistent until now
		return in.completion(slot, a)
	}
	if !held { // v5:MQTT-4.3.3-12: not an error, because the client may resend PUBREL
		a.Code = byte(mqtt.PacketIdentifierNotFound)
	}
	if in.acks.Done(slot, a) {
		in.sendAcksLocked()
	}
	return nil
}

// waitWindow blocks the reader while the client has the maximum number of publishes in flight. An MQTT 5
// client that respects the Receive Maximum never waits here, unless it stops reading its acknowledgements.
func (in *inbound) waitWindow() bool {
	if in.params.version == mqtt.V5 {
		return in.waitBelow(int(in.params.lim.ReceiveMaximum))
	}
	return in.waitBelow(in.cfg.PublishWindow)
}

// waitAnswers applies backpressure after a PUBREC or PUBREL. A client within its Receive Maximum never waits.
func (in *inbound) waitAnswers() bool {
	return in.waitBelow(max(in.cfg.PublishWindow, 2*int(in.params.lim.ReceiveMaximum)))
}

// waitBelow blocks the reader while limit acknowledgements are pending, or the client does not read its responses.
// It returns false if the connection is closing.
func (in *inbound) waitBelow(limit int) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.life.waitLocked(func() bool {
		return !in.life.isClosing() && (in.acks.Len() >= limit || in.writer.responsesFullLocked())
	})
	return !in.life.isClosing()
}

// reply adds a packet and starts the writer; false means that the connection
// is closing.
func (in *inbound) reply(p mqtt.Packet) bool {
	in.mu.Lock()
	full := false
	if !in.life.isClosing() {
		in.writer.appendLocked(p)
		in.writer.flushLocked()
		full = in.writer.responsesFullLocked()
	}
	in.mu.Unlock()
	return !full || in.waitBelow(in.cfg.PublishWindow)
}

// end closes the connection once the client's earlier publishes are acknowledged, or after CloseTimeout. Otherwise
// the client would resend them all on each connection, and fail again at the same packet.
func (in *inbound) end(why cause) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.endLocked(why)
}

func (in *inbound) endLocked(why cause) {
	if in.life.isEnding() {
		return
	}
	in.life.lingerLocked() // unread input would reset the socket
	if in.acks.Len() == 0 {
		in.life.closeLocked(why)
		return
	}
	in.life.deferCloseLocked(why, in.cfg.CloseTimeout)
	_ = in.nc.SetReadDeadline(time.Unix(1, 0)) // the reader may be waiting for the client
}
