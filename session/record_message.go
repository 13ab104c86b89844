package session

import (
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// recordRefusedPublish records a publish that never reaches the backend, which records all others.
func (c *Conn) recordRefusedPublish(p *mqtt.Publish, code mqtt.ReasonCode, reason string) {
	r := c.srv.cfg.Recorder
	if !r.On(c.ident.Tenant, nil) { // a client's attempt to publish to $SYS is recorded too
		return
	}
	m := command.Message{Topic: p.Topic, Payload: p.Payload, Publisher: c.ident.ClientID, PublishedAt: c.srv.cfg.Clock().UnixMilli()}
	m.Body.Size = uint64(p.ContentSize)
	rec := journal.Record{
		Kind: journal.Published, Tenant: c.ident.Tenant, Client: c.ident.ClientID, QoS: p.QoS, Code: byte(code),
		Flags: flagIf(p.Retain, journal.Retain), Reason: reason,
	}
	if code == mqtt.NotAuthorized {
		rec.Detail = c.srv.explainDenial(&c.ident, true, p.Topic)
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
func (c *Conn) recordDrop(why dropReason, m *command.Message) {
	if r := c.srv.cfg.Recorder; r.On(c.ident.Tenant, m.Topic) {
		r.OneOfMany(&journal.Record{
			Kind: dropKind(why), Tenant: c.ident.Tenant, Client: c.ident.ClientID, QoS: m.QoS, Reason: dropNames[why],
		}, m)
	}
}

// dropMessage counts and records a message that the client does not get.
func (c *Conn) dropMessage(why dropReason, m *command.Message) {
	c.drop(why)
	c.recordDrop(why, m)
}

// recordInboxDeliveryLocked records an inbox entry that was added to the outbox.
func (c *Conn) recordInboxDeliveryLocked(d *Delivery) {
	r := c.srv.cfg.Recorder
	if !r.On(c.ident.Tenant, d.Msg.Topic) {
		return
	}
	rec := journal.Record{
		Tenant: c.ident.Tenant, Client: c.ident.ClientID, QoS: d.QoS, Sequence: d.Seq, Share: d.Share,
		Flags: flagIf(d.Retain, journal.Retain) | flagIf(d.Dup, journal.Duplicate) | flagIf(d.Shared || d.Share != "", journal.Shared),
	}
	if d.QoS > 0 {
		rec.PacketID = qos.PacketID(d.Seq)
	}
	r.Delivered(&rec, &d.Msg, &c.recorded, true)
}

// recordSendLocked records the result of sendLocalLocked for a retained or a queued message, which it returns.
func (c *Conn) recordSendLocked(res sendResult, p *mqtt.Publish, m *command.Message) sendResult {
	switch r := c.srv.cfg.Recorder; {
	case res == sendTooLarge:
		c.recordDrop(dropTooLarge, m)
	case res == sendOK && r.On(c.ident.Tenant, m.Topic):
		r.Delivered(&journal.Record{
			Tenant: c.ident.Tenant, Client: c.ident.ClientID, QoS: p.QoS, PacketID: p.PacketID, Flags: flagIf(p.Retain, journal.Retain),
		}, m, &c.recorded, true)
	}
	return res
}

// recordAckLocked records a PUBACK or a PUBREC.
func (c *Conn) recordAckLocked(pid uint16, code mqtt.ReasonCode) {
	if c.recorded.Empty() {
		return
	}
	rec := journal.Record{Tenant: c.ident.Tenant, Client: c.ident.ClientID, PacketID: pid, Code: byte(code)}
	if code.Failed() {
		rec.Reason = recording.Rejected
	}
	c.srv.cfg.Recorder.Acknowledged(&rec, &c.recorded)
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
func (f *fanout) recordSent(c *Conn, qos byte, pid uint16) {
	if f.records.each {
		rec := journal.Record{Tenant: c.ident.Tenant, Client: c.ident.ClientID, QoS: qos, PacketID: pid, Flags: recording.CopyFlags(len(f.hits))}
		c.srv.cfg.Recorder.Delivered(&rec, f.m, &c.recorded, false)
	}
}

// recordQueued records that the message waits for space in the client's in-flight window.
func (f *fanout) recordQueued(c *Conn, qos byte) {
	if f.records.queued++; f.records.each {
		c.srv.cfg.Recorder.Message(&journal.Record{
			Kind: journal.Queued, Tenant: c.ident.Tenant, Client: c.ident.ClientID, QoS: qos, Flags: recording.CopyFlags(len(f.hits)),
		}, f.m)
	}
}

func (f *fanout) recordDrop(c *Conn, why dropReason) {
	if f.records.dropped[why]++; f.records.each {
		c.srv.cfg.Recorder.Message(&journal.Record{
			Kind: journal.Dropped, Tenant: c.ident.Tenant, Client: c.ident.ClientID, QoS: f.m.QoS, Reason: dropNames[why],
			Flags: recording.CopyFlags(len(f.hits)),
		}, f.m)
	}
}

// drop counts and records that a client does not get the message.
func (f *fanout) drop(c *Conn, why dropReason) {
	c.drop(why)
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
		rec.Kind, rec.Client, rec.Reason = journal.Delivered, c.ident.ClientID, ""
	}
	r.Message(&rec, m)
}
