package gateway

import (
	"cmp"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// recordedPublish records the outcome of a publish and passes it on. It is pooled together with its callback,
// so a publish allocates neither.
type recordedPublish struct {
	recorder *recording.Recorder
	tenant   string
	flags    journal.Flags
	held     recording.Held
	done     func(session.Outcome)
	callback func(session.Outcome) // finish, bound once
}

var recordedPublishes sync.Pool

// recordOutcome returns a callback that records the outcome of a QoS 1 or 2 publish, and then calls done.
func (gw *Gateway) recordOutcome(tenant string, m *command.Message, done func(session.Outcome)) func(session.Outcome) {
	if m.QoS == 0 || !gw.recorder.On(tenant, m.Topic) {
		return done
	}
	p, _ := recordedPublishes.Get().(*recordedPublish)
	if p == nil {
		p = new(recordedPublish)
		p.callback = p.finish
	}
	p.recorder, p.tenant, p.flags, p.done = gw.recorder, tenant, retainFlag(m), done
	p.held.Hold(m)
	return p.callback
}

func (p *recordedPublish) finish(o session.Outcome) {
	rec := outcomeRecord(p.tenant, p.flags, o)
	p.recorder.Published(&rec, &p.held)
	done := p.done
	p.recorder, p.done = nil, nil
	recordedPublishes.Put(p)
	if done != nil {
		done(o)
	}
}

func retainFlag(m *command.Message) journal.Flags {
	if m.Retain {
		return journal.Retain
	}
	return 0
}

// outcomeRecord returns the record of a publish without the description of its message.
func outcomeRecord(tenant string, flags journal.Flags, o session.Outcome) journal.Record {
	rec := journal.Record{Kind: journal.Published, Tenant: tenant, Flags: flags, Code: byte(o.Code), Reason: o.Reason}
	switch {
	case o.Err != nil:
		rec.Reason, rec.Detail = recording.Unconfirmed, o.Err.Error()
	case o.Code == mqtt.Success || o.Reason != "":
	case o.Code == mqtt.NoMatchingSubscribers:
		rec.Reason = recording.NoSubscriber
	case o.Code == mqtt.NotAuthorized:
		rec.Reason = recording.Denied
	case o.Code == mqtt.QuotaExceeded && flags&journal.Retain != 0: // the gateway's own refusals have a Reason
		rec.Reason = recording.RetainedFull
	default:
		rec.Reason, rec.Detail = recording.Refused, o.Code.String()
	}
	return rec
}

// recordQoS0 records a QoS 0 publish when it is matched, because no outcome follows.
func (gw *Gateway) recordQoS0(o *outgoing, flags journal.Flags) {
	m := o.msg
	if m.QoS > 0 || !gw.recorder.On(o.tenant, m.Topic) {
		return
	}
	rec := journal.Record{Kind: journal.Published, Tenant: o.tenant, Client: m.Publisher, Flags: flags | retainFlag(m)}
	if !o.reachesQoS0() {
		rec.Reason = recording.NoSubscriber
		if !o.match.Empty() {
			rec.Detail = "the matching sessions are offline, and the QoS 0 message was not queued for them"
		}
	}
	gw.recorder.Message(&rec, m)
}

// recordUnstored records that a limit keeps a QoS 0 publish from being retained. Its subscribers still get it.
func (gw *Gateway) recordUnstored(o *outgoing, reason string) {
	if o.unstored && gw.recorder.On(o.tenant, o.msg.Topic) {
		gw.recorder.Message(&journal.Record{Kind: journal.Dropped, Tenant: o.tenant, Flags: journal.Retain, Reason: reason}, o.msg)
	}
}

// reachesQoS0 reports whether a QoS 0 message may have a recipient.
func (o *outgoing) reachesQoS0() bool {
	return o.partial || o.queued && len(o.match.Durable) > 0 ||
		slices.ContainsFunc(o.match.Nodes, func(r router.NodeRoute) bool { return r.Any }) ||
		slices.ContainsFunc(o.match.Groups, func(g router.ShareRoute) bool { return len(g.Nodes) > 0 })
}

// recordUnrouted records a QoS 0 publish that failed before it was matched.
func (gw *Gateway) recordUnrouted(tenant string, m *command.Message, reason string) {
	if m.QoS == 0 && gw.recorder.On(tenant, m.Topic) {
		gw.recorder.Message(&journal.Record{Kind: journal.Published, Tenant: tenant, Client: m.Publisher, Flags: retainFlag(m), Reason: reason}, m)
	}
}

// dropMessage counts and records a message that did not reach some subscribers, which the gateway cannot name.
func (gw *Gateway) dropMessage(tenant string, m *command.Message, reason string) {
	gw.CountDropped(reason, 1)
	if gw.recorder.On(tenant, m.Topic) {
		gw.recorder.Message(&journal.Record{Kind: journal.Dropped, Tenant: tenant, QoS: m.QoS, Reason: reason}, m)
	}
}

// stampWill gives a will the publish time from which the journal derives its ID. A will has none when it is
// stored. The time in its message ID is the same for every leader that routes it.
func (gw *Gateway) stampWill(o *state.Originated) {
	if m := &o.Message; o.Will && m.PublishedAt == 0 && gw.recorder.On(o.Tenant, m.Topic) {
		for _, b := range m.ID[:6] {
			m.PublishedAt = m.PublishedAt<<8 | int64(b)
		}
		m.PublishedAt = cmp.Or(m.PublishedAt, gw.Now())
	}
}

// recordOrigin returns a callback that records the outcome of an originated message, and then calls done. A
// will is recorded as a publish. A QoS 2 message was recorded when it arrived, before it was matched. Errors
// are not recorded, because the shard's leader tries again.
func (gw *Gateway) recordOrigin(o *state.Originated, done func(session.Outcome)) func(session.Outcome) {
	relayed := o.Flags&command.Relay != 0 // its publisher's gateway records the outcome
	if relayed || o.Will && o.Message.QoS == 0 || !gw.recorder.On(o.Tenant, o.Message.Topic) {
		return done
	}
	tenant, will, m := o.Tenant, o.Will, o.Message // a shard never changes the bytes of a message
	return func(out session.Outcome) {
		rec := outcomeRecord(tenant, retainFlag(&m), out)
		rec.QoS = m.QoS
		switch {
		case out.Err != nil:
		case will:
			rec.Client, rec.Flags = m.Publisher, rec.Flags|journal.Will
			gw.recorder.Message(&rec, &m)
		case rec.Reason == recording.NoSubscriber:
			rec.Kind = journal.Dropped
			gw.recorder.Message(&rec, &m)
		}
		done(out)
	}
}

// recordDeniedWill records a will that the ACL no longer allows.
func (gw *Gateway) recordDeniedWill(o *state.Originated) {
	if m := &o.Message; gw.recorder.On(o.Tenant, m.Topic) {
		rec := outcomeRecord(o.Tenant, retainFlag(m)|journal.Will, session.Outcome{Code: mqtt.NotAuthorized})
		rec.Client, rec.QoS = m.Publisher, m.QoS
		gw.recorder.Message(&rec, m)
	}
}
