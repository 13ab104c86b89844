package session

import (
	"cmp"
	"math"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func (rp *reporter) publishAdmitted(m *command.Message, size int) {
	rp.topics.Count(rp.params.ident.Tenant, m.Topic, size)
}

// publishFailed counts a publish that the backend has refused or not confirmed. The backend records it.
func (rp *reporter) publishFailed(label string) { rp.m.refused.WithLabelValues(label).Inc() }

// droppedUnread counts a QoS 0 publish that was still unprocessed when its connection closed.
func (rp *reporter) droppedUnread(takenOver bool) {
	reason := "disconnected"
	if takenOver {
		reason = "taken_over"
	}
	rp.droppedUnrouted(reason)
}

// The labels in messages_dropped_total of denied messages whose client is told of no error.
const droppedPublish, droppedWill = "publish_denied", "will_denied"

// droppedUnrouted reports a message of the client that never reaches the backend, although the client gets no error.
func (rp *reporter) droppedUnrouted(reason string) {
	rp.m.droppedByName.WithLabelValues(reason).Inc()
	rp.cfg.Recorder.Unrouted(rp.params.ident.Tenant, rp.params.ident.ClientID, reason)
}

// publishRefused reports a publish that never reaches the backend.
func (rp *reporter) publishRefused(m *command.Message, why *refusal) {
	id, label, denied := &rp.params.ident, cmp.Or(why.label, refusalLabel(why.code)), why.code == mqtt.NotAuthorized
	rp.publishFailed(label)
	if rp.denied.Add(uint32(bit(denied))); why.closes == closeRefused {
		rp.logRefusedPublish(id.Tenant, id.ClientID, string(m.Topic), why.msg)
	}
	if r := rp.cfg.Recorder; r.On(id.Tenant, nil) { // a client's attempt to publish to $SYS is recorded too
		rec := journal.Record{
			Kind: journal.Published, Tenant: id.Tenant, Client: id.ClientID, QoS: m.QoS, Code: byte(why.code),
			Flags: flagIf(m.Retain, journal.Retain), Reason: label,
		}
		if denied {
			target, _ := router.PublishTarget(m.Topic)
			if rp.rights.Load().deniesPrefixed(id, true, m.Topic) {
				target = m.Topic
			}
			rec.Detail = rp.explainDenial(id, true, target)
		}
		r.Message(&rec, m)
	}
	if rp.spans == nil {
		return
	}
	if span := rp.spans.recorder.StartPublish(id.Tenant, m); span != nil {
		span.End(&Outcome{Code: why.code, Reason: why.label})
	}
}

// LogRefusedPublish logs why a publish was refused, subject to the rate limit of that event. client is empty
// for the HTTP API.
func (s *Server) LogRefusedPublish(tenant, client, topic string, why error) {
	s.logRefusedPublish(tenant, client, topic, why.Error())
}

func (n *node) logRefusedPublish(tenant, client, topic, why string) {
	n.ev.log(zap.InfoLevel, evPubRefused, "publish refused", tenantField(&Identity{Principal: Principal{Tenant: tenant}}),
		zap.String("client", client), zap.String("topic", topic), zap.String("reason", why))
}

// deliveredLocked reports a PUBLISH that is in the outbox.
func (rp *reporter) deliveredLocked(o *outgoing) {
	rp.out.Pending++
	if o.Dup && o.entry != nil {
		rp.stuck.resent(rp.params.ref, rp.params.version, o.entry)
	}
	f := o.fanout
	if f != nil {
		f.report.sent[o.QoS]++
	} else {
		rp.countDelivered(o, o.QoS, 1)
	}
	if rp.records(o) {
		rp.recordCopyLocked(journal.Delivered, o, 0)
	}
	if rp.spans != nil && (f == nil || f.report.delivered() <= MaxDeliverySpans) {
		rp.spans.sent(rp.params, o.msg, &o.Publish)
	}
}

func (n *node) countDelivered(o *outgoing, qos byte, copies int) {
	n.m.pubDelivered[qos].Add(float64(copies))
	n.m.sent[mqtt.TypePublish].Add(float64(copies))
	if qos == 0 || o.Dup || o.replayed || o.msg.PublishedAt <= 0 {
		return
	}
	for age := n.cfg.Clock().UnixMilli() - o.msg.PublishedAt; age >= 0 && copies > 0; copies-- {
		n.m.delivery.Observe(float64(age) / 1000)
	}
}

// queuedLocked reports that a live message was added to the local queue, or passed to an MQTT-SN gateway.
func (rp *reporter) queuedLocked(o *outgoing) {
	if o.fanout != nil {
		o.fanout.report.queued++
	}
	if rp.records(o) {
		rp.recordCopyLocked(journal.Queued, o, 0)
	}
}

// droppedLocked reports that the client does not get a message.
func (rp *reporter) droppedLocked(o *outgoing, why dropReason) {
	rp.ledger.dropped += uint64(bit(o.QoS > 0 || o.entry != nil))
	if rp.countDropped(why, 1); o.fanout != nil {
		o.fanout.report.dropped[why]++
	}
	if rp.records(o) {
		rp.recordCopyLocked(journal.Dropped, o, why)
	}
}

func (rp *reporter) countDropped(why dropReason, n int) {
	rp.m.dropped[why].Add(float64(n))
	rp.dropCounts[why].Add(uint32(n))
	rp.drops.note(why, &rp.params.ident)
}

// records reports whether a copy gets journal records of its own.
func (rp *reporter) records(o *outgoing) bool {
	if o.fanout != nil {
		return o.fanout.report.each
	}
	return rp.cfg.Recorder.On(rp.params.ident.Tenant, o.msg.Topic)
}

// recordCopyLocked writes a record of a copy. The first record of a live copy says that the copy is new.
func (rp *reporter) recordCopyLocked(kind journal.Kind, o *outgoing, why dropReason) {
	r, id := rp.cfg.Recorder, &rp.params.ident
	rec := journal.Record{Kind: kind, Tenant: id.Tenant, Client: id.ClientID, QoS: o.QoS, Reason: dropNames[why]}
	switch d := o.entry; {
	case d != nil:
		rec.Sequence, rec.Share, rec.Flags = d.Seq, d.Share, flagIf(d.Shared || d.Share != "", journal.Shared)
		rec.Flags |= flagIf(o.msg.Explicit, journal.Job)
	case o.fanout != nil:
		rec.Flags = recording.CopyFlags(len(o.fanout.hits))
	case o.share != "":
		rec.Share, rec.Flags = o.share, journal.Shared|recording.CopyFlags(1)
	}
	if kind == journal.Dropped {
		if rec.QoS = o.msg.QoS; why == dropExpired {
			rec.Kind = journal.Expired
		}
		if why == dropTooLarge && rp.params.meta.device != nil {
			rec.Detail = "sn.max_datagram of the listener " + rp.params.meta.Listener
		}
	}
	switch {
	case kind == journal.Delivered:
		rec.PacketID, rec.Flags = o.PacketID, rec.Flags|flagIf(o.Retain, journal.Retain)|flagIf(o.Dup, journal.Duplicate)
		r.Delivered(&rec, o.msg, &rp.recorded, o.fanout == nil)
	case o.fanout == nil:
		r.OneOfMany(&rec, o.msg)
	default:
		r.Message(&rec, o.msg)
	}
}

// acknowledgedLocked records a PUBACK or a PUBREC.
func (rp *reporter) acknowledgedLocked(pid uint16, code mqtt.ReasonCode) {
	if rp.spans != nil {
		rp.spans.acked(rp.params.id, pid, code)
	}
	if rp.recorded.Empty() {
		return
	}
	rec := journal.Record{Tenant: rp.params.ident.Tenant, Client: rp.params.ident.ClientID, PacketID: pid, Code: byte(code)}
	if code.Failed() {
		rec.Reason = recording.Rejected
	}
	rp.cfg.Recorder.Acknowledged(&rec, &rp.recorded)
}

func (rp *reporter) droppedByDevice(why DeviceDrop) { rp.droppedUnnamed(why.reason(), 1, "") }

// streamGap reports that retention has overtaken a stream subscription by n messages.
func (rp *reporter) streamGap(filter string, n uint64) {
	rp.droppedUnnamed(dropStreamGap, int(min(n, math.MaxInt32)), filter)
}

// droppedUnnamed reports that the client does not get some messages whose publishers and topics are unknown.
func (rp *reporter) droppedUnnamed(why dropReason, count int, detail string) {
	rp.countDropped(why, count)
	if r, id := rp.cfg.Recorder, &rp.params.ident; r.On(id.Tenant, nil) {
		r.Unnamed(&journal.Record{
			Kind: journal.Dropped, Tenant: id.Tenant, Client: id.ClientID, Reason: dropNames[why], Detail: detail,
			Flags: journal.Summary, Count: uint32(count),
		})
	}
}

// droppedByShare reports a QoS 0 message that no local member of a shared subscription has accepted.
func (n *node) droppedByShare(tenant, share string, m *command.Message, why dropReason) {
	n.m.dropped[why].Inc()
	if r := n.cfg.Recorder; r.On(tenant, m.Topic) {
		flags := journal.Shared | recording.CopyFlags(1)
		r.Message(&journal.Record{Kind: journal.Dropped, Tenant: tenant, Share: share, Flags: flags, Reason: dropNames[why]}, m)
	}
}

// CountDropped adds to messages_dropped_total what the cluster dropped, so that
// one metric holds all reasons.
func (s *Server) CountDropped(reason string, n int) {
	s.m.droppedByName.WithLabelValues(reason).Add(float64(n))
}

// fanoutReport counts the copies of one fan-out, so that it updates the metrics only once. The journal gets a
// record for each copy, a summary of these counts, or nothing.
type fanoutReport struct {
	each, summary bool
	sent          [3]int // by QoS
	queued        int
	dropped       [dropReasons]int
}

func (r *fanoutReport) delivered() int { return r.sent[0] + r.sent[1] + r.sent[2] }

func (n *node) fanoutBegan(f *fanout, tenant string) {
	if n.cfg.Recorder.On(tenant, f.out.Topic) {
		f.report.each, f.report.summary = len(f.hits) <= recording.FanOutLimit, len(f.hits) > recording.FanOutLimit
	}
}

func (n *node) fanoutEnded(f *fanout, tenant string) {
	for level, copies := range f.report.sent {
		if copies > 0 {
			n.countDelivered(&f.out, byte(level), copies)
		}
	}
	if !f.report.summary && !f.report.each {
		return
	}
	r, m, copies := n.cfg.Recorder, f.out.msg, 0
	write := func(kind journal.Kind, reason string, k int) {
		if copies += k; k > 0 && f.report.summary {
			r.Message(&journal.Record{Kind: kind, Tenant: tenant, QoS: m.QoS, Reason: reason, Flags: journal.Summary, Count: uint32(k)}, m)
		}
	}
	write(journal.Delivered, "", f.report.delivered())
	write(journal.Queued, "", f.report.queued)
	for why, k := range f.report.dropped {
		write(journal.Dropped, dropNames[why], k)
	}
	r.Matched(tenant, m, len(f.hits), copies)
}

// ledger accounts for the messages whose fate only the connection knows: those with QoS 1 or 2 that bypass the
// inbox, and the inbox entries that it finishes without an acknowledgement. When the connection has closed, entered
// is the sum of the other two. Conn.mu guards it, so that counting needs no atomic operation.
type ledger struct {
	entered, completed, dropped uint64
}

// enteredLocked adds a message to the ledger.
func (rp *reporter) enteredLocked() { rp.ledger.entered++ }

// finishedLocked reports an inbox entry that needs no acknowledgement. It is dropped unless why is 0.
func (rp *reporter) finishedLocked(o *outgoing, why dropReason) {
	if why == 0 {
		rp.ledger.completed++
	} else {
		rp.droppedLocked(o, why)
	}
}

// deliveriesEndedLocked closes the ledger with the final counts of the connection-scoped deliveries.
func (rp *reporter) deliveriesEndedLocked(acknowledged uint64, unacknowledged int, why dropReason) {
	if unacknowledged > 0 {
		rp.droppedUnnamed(why, unacknowledged, "")
	}
	rp.m.ledger.entered.Add(float64(rp.ledger.entered))
	rp.m.ledger.completed.Add(float64(rp.ledger.completed + acknowledged))
	rp.m.ledger.dropped.Add(float64(rp.ledger.dropped + uint64(unacknowledged)))
}
