package session

import (
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// recordRefusedPublish records a publish that never reaches the backend, which records all others.
func (rp *reporter) recordRefusedPublish(p *mqtt.Publish, code mqtt.ReasonCode, reason string) {
	r := rp.cfg.Recorder
	if !r.On(rp.params.ident.Tenant, nil) { // a client's attempt to publish to $SYS is recorded too
		return
	}
	m := command.Message{Topic: p.Topic, Payload: p.Payload, Publisher: rp.params.ident.ClientID, PublishedAt: rp.cfg.Clock().UnixMilli()}
	m.Body.Size = uint64(p.ContentSize)
	rec := journal.Record{
		Kind: journal.Published, Tenant: rp.params.ident.Tenant, Client: rp.params.ident.ClientID, QoS: p.QoS, Code: byte(code),
		Flags: flagIf(p.Retain, journal.Retain), Reason: reason,
	}
	if code == mqtt.NotAuthorized {
		rec.Detail = rp.explainDenial(&rp.params.ident, true, p.Topic)
	}
	r.Message(&rec, &m)
}

// dropKind returns the kind of record for a drop.
func dropKind(why dropReason) journal.Kind {
	if why == dropExpired {
		return journal.Expired
	}
	return journal.Dropped
}

// recordDrop records that the client does not get a message.
func (rp *reporter) recordDrop(why dropReason, m *command.Message) {
	if r := rp.cfg.Recorder; r.On(rp.params.ident.Tenant, m.Topic) {
		r.OneOfMany(&journal.Record{
			Kind: dropKind(why), Tenant: rp.params.ident.Tenant, Client: rp.params.ident.ClientID, QoS: m.QoS, Reason: dropNames[why],
		}, m)
	}
}

// dropMessage counts and records a message that the client does not get.
func (rp *reporter) dropMessage(why dropReason, m *command.Message) {
	rp.drop(why)
	rp.recordDrop(why, m)
}

// recordInboxDeliveryLocked records an inbox entry that was added to the outbox.
func (rp *reporter) recordInboxDeliveryLocked(d *Delivery) {
	r := rp.cfg.Recorder
	if !r.On(rp.params.ident.Tenant, d.Msg.Topic) {
		return
	}
	rec := journal.Record{
		Tenant: rp.params.ident.Tenant, Client: rp.params.ident.ClientID, QoS: d.QoS, Sequence: d.Seq, Share: d.Share,
		Flags: flagIf(d.Retain, journal.Retain) | flagIf(d.Dup, journal.Duplicate) | flagIf(d.Shared || d.Share != "", journal.Shared),
	}
	if d.QoS > 0 {
		rec.PacketID = qos.PacketID(d.Seq)
	}
	r.Delivered(&rec, &d.Msg, &rp.recorded, true)
}

// recordSendLocked records the result of sendLocalLocked for a retained or a queued message, which it returns.
func (rp *reporter) recordSendLocked(res sendResult, p *mqtt.Publish, m *command.Message) sendResult {
	switch r := rp.cfg.Recorder; {
	case res == sendTooLarge:
		rp.recordDrop(dropTooLarge, m)
	case res == sendOK && r.On(rp.params.ident.Tenant, m.Topic):
		r.Delivered(&journal.Record{
			Tenant: rp.params.ident.Tenant, Client: rp.params.ident.ClientID, QoS: p.QoS, PacketID: p.PacketID, Flags: flagIf(p.Retain, journal.Retain),
		}, m, &rp.recorded, true)
	}
	return res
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

// fanoutRecords says how one fan-out is recorded: for each session, or as a summary of the counts here.
type fanoutRecords struct {
	each, summary bool
	queued        int
	dropped       [dropReasons]int
}

// beginRecords decides how a fan-out whose subscriptions are matched is recorded.
func (f *fanout) beginRecords(r *recording.Recorder, tenant string) {
	if r.On(tenant, f.m.Topic) {
		f.records.each = len(f.hits) <= recording.FanOutLimit
		f.records.summary = !f.records.each
	}
}

// recordSent records a delivery. The caller holds c.mu if pid is not 0.
func (f *fanout) recordSent(c *deps, qos byte, pid uint16) {
	if f.records.each {
		rec := journal.Record{Tenant: c.params.ident.Tenant, Client: c.params.ident.ClientID, QoS: qos, PacketID: pid, Flags: recording.CopyFlags(len(f.hits))}
		c.cfg.Recorder.Delivered(&rec, f.m, &c.report.recorded, false)
	}
}

// recordQueued records that the message waits for space in the client's in-flight window.
func (f *fanout) recordQueued(c *deps, qos byte) {
	if f.records.queued++; f.records.each {
		c.cfg.Recorder.Message(&journal.Record{
			Kind: journal.Queued, Tenant: c.params.ident.Tenant, Client: c.params.ident.ClientID, QoS: qos, Flags: recording.CopyFlags(len(f.hits)),
		}, f.m)
	}
}

func (f *fanout) recordDrop(c *deps, why dropReason) {
	if f.records.dropped[why]++; f.records.each {
		c.cfg.Recorder.Message(&journal.Record{
			Kind: journal.Dropped, Tenant: c.params.ident.Tenant, Client: c.params.ident.ClientID, QoS: f.m.QoS, Reason: dropNames[why],
			Flags: recording.CopyFlags(len(f.hits)),
		}, f.m)
	}
}

// drop counts and records that a client does not get the message.
func (f *fanout) drop(c *deps, why dropReason) {
	c.report.drop(why)
	f.recordDrop(c, why)
}

// endRecords writes the number of copies, and the summaries of a large fan-out.
func (f *fanout) endRecords(r *recording.Recorder, tenant string) {
	if !f.records.summary && !f.records.each {
		return
	}
	copies := 0
	write := func(kind journal.Kind, reason string, n int) {
		if copies += n; n > 0 && f.records.summary {
			r.Message(&journal.Record{Kind: kind, Tenant: tenant, QoS: f.m.QoS, Reason: reason, Flags: journal.Summary, Count: uint32(n)}, f.m)
		}
	}
	write(journal.Delivered, "", f.sent[0]+f.sent[1]+f.sent[2])
	write(journal.Queued, "", f.records.queued)
	for why, n := range f.records.dropped {
		write(journal.Dropped, dropNames[why], n)
	}
	r.Matched(tenant, f.m, len(f.hits), copies)
}

// recordShared records a QoS 0 message of a shared subscription. c is the member that got it. If c is nil, no
// member did, for the reason why.
func (s *Server) recordShared(k shareKey, name string, m *command.Message, c *Conn, why dropReason) {
	r := s.cfg.Recorder
	if !r.On(k.tenant, m.Topic) {
		return
	}
	rec := journal.Record{Kind: journal.Dropped, Tenant: k.tenant, Flags: journal.Shared | recording.CopyFlags(1), Reason: dropNames[why]}
	rec.Share = name
	if c != nil {
		rec.Kind, rec.Client, rec.Reason = journal.Delivered, c.params.ident.ClientID, ""
	}
	r.Message(&rec, m)
}

func (rp *reporter) droppedByDevice(why DeviceDrop) {
	if why == DeviceTooLarge {
		rp.drop(dropTooLarge)
	} else {
		rp.m.droppedByName.WithLabelValues(string(why)).Inc()
	}
	if r := rp.cfg.Recorder; r.On(rp.params.ident.Tenant, nil) {
		r.Unnamed(&journal.Record{
			Kind: journal.Dropped, Tenant: rp.params.ident.Tenant, Client: rp.params.ident.ClientID, Reason: string(why),
			Flags: journal.Summary, Count: 1,
		})
	}
}

// drop counts a message that this client does not get.
func (rp *reporter) drop(r dropReason) { rp.dropMany(r, 1) }

func (rp *reporter) dropMany(r dropReason, n int) {
	rp.m.dropped[r].Add(float64(n))
	rp.dropCounts[r].Add(uint32(n))
	rp.drops.note(r, &rp.params.ident)
}

// ledger accounts for the messages whose fate only the connection knows: those with QoS 1 or 2 that bypass the
// inbox, and the inbox entries that it finishes without an acknowledgement. When the connection has closed, entered
// is the sum of the other two. Conn.mu guards it, so that counting needs no atomic operation.
type ledger struct {
	entered, completed, dropped uint64
}

// dropCopyLocked is dropMessage for a message in the ledger.
func (rp *reporter) dropCopyLocked(why dropReason, m *command.Message) {
	rp.ledger.dropped++
	rp.dropMessage(why, m)
}

func (rp *reporter) closeLedgerLocked() {
	t := &rp.m.ledger
	t.entered.Add(float64(rp.ledger.entered))
	t.completed.Add(float64(rp.ledger.completed))
	t.dropped.Add(float64(rp.ledger.dropped))
}

// CountDropped adds to messages_dropped_total what the cluster dropped, so that
// one metric holds all reasons.
func (s *Server) CountDropped(reason string, n int) {
	s.m.droppedByName.WithLabelValues(reason).Add(float64(n))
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
