package session

import (
	"fmt"
	"hash/maphash"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Events that are not logged under their own name.
const (
	evDenied       event = "client.denied"
	evThrottled    event = "client.throttled"
	evUnsubscribed event = "client.unsubscribed"
)

// repeatAfter is the interval in which a client's throttling, or its denial for one topic, is reported once.
const repeatAfter = 10 * time.Second

// DenialExplainer is a RightsSource that can name the rule behind a denial.
type DenialExplainer interface {
	// ExplainDenial returns a sentence such as "denied by rule 3: ...", or "" if it finds no reason. subject
	// is a topic if publish is set, and otherwise a filter. It must not block.
	ExplainDenial(id *Identity, publish bool, subject []byte) string
}

// emit reports an event without logging it.
func (e *events) emit(ev event, fields []zap.Field) {
	if e.tap != nil {
		e.tap(string(ev), fields)
	}
}

// record completes a client record with the identity of the connection, and writes it.
func (c *Conn) record(rec *journal.Record) {
	if c.srv.cfg.Recorder == nil {
		return
	}
	rec.Tenant, rec.Client, rec.User = c.ident.Tenant, c.ident.ClientID, c.ident.Username
	rec.Listener, rec.ID, rec.Sequence = c.meta.Listener, c.ref.Epoch, c.incarnation
	if c.meta.Peer != nil {
		rec.Address = c.meta.Peer.String()
	}
	c.srv.cfg.Recorder.Client(rec)
}

// flagIf returns flag if set is true, and no flags otherwise.
func flagIf(set bool, flag journal.Flags) journal.Flags {
	if set {
		return flag
	}
	return 0
}

// recordConnected records an accepted CONNECT. The number of dropped messages comes from the session's
// replicated state, so it is known even if the node that recorded the drops is down.
func (c *Conn) recordConnected(at *Attached) {
	if c.srv.cfg.Recorder == nil {
		return
	}
	detail := fmt.Sprintf("MQTT %s, keep alive %d s, session expiry %d s", c.version, c.keepAliveS, c.expiryS)
	if at.Dropped > 0 {
		detail += fmt.Sprintf("; %d messages were dropped from its full queue", at.Dropped)
	}
	c.record(&journal.Record{Kind: journal.Connected, Detail: detail, Flags: flagIf(c.cleanStart, journal.CleanStart) |
		flagIf(at.Present, journal.SessionPresent) | flagIf(c.durable, journal.Persistent)})
}

func (c *Conn) recordDisconnected(why *cause, sentence string) {
	c.record(&journal.Record{
		Kind: journal.Disconnected, Reason: why.kind.String(), Detail: sentence, Code: byte(max(why.code, why.clientCode)),
		Flags: flagIf(c.durable, journal.Persistent), Duration: max(c.srv.cfg.Clock().Sub(c.connectedAt), 0),
	})
}

// recordRefusedFilter records a subscription that failed. reason may be empty. Denials have their own record.
func (c *Conn) recordRefusedFilter(filter string, code mqtt.ReasonCode, reason string) {
	if code == mqtt.NotAuthorized {
		return
	}
	if reason == "" {
		reason = code.String()
	}
	c.record(&journal.Record{Kind: journal.Subscribed, Topic: filter, Code: byte(code), Reason: recording.Refused, Detail: reason})
}

func (c *Conn) reportUnsubscribed(filter string) {
	c.presence.mu.Lock()
	defer c.presence.mu.Unlock()
	if c.presence.connected && !c.presence.ended {
		c.srv.ev.emit(evUnsubscribed, c.srv.fields(c, zap.String("filter", filter)))
		c.record(&journal.Record{Kind: journal.Unsubscribed, Topic: filter, Detail: c.origin()})
	}
}

// reportThrottled reports that a rate limit delays the client. It runs on the reader. rate is the client's
// limit in units per second, or 0 if the limit is the tenant's.
func (c *Conn) reportThrottled(rate float64, units string) {
	now := c.srv.now()
	if now < c.throttleReportDue {
		return
	}
	c.throttleReportDue = now + int64(repeatAfter)
	reason, limit := recording.TenantRate, "the client's tenant exceeded its rate limit"
	if rate > 0 {
		reason, limit = recording.ClientRate, fmt.Sprintf("the client exceeded its rate limit of %.10g %s per second", rate, units)
	}
	detail := limit + ", so the node delays the client's publishes"
	c.srv.ev.emitLimited(evThrottled, &c.ident, now, c.srv.fields(c, zap.String("reason", reason), zap.String("err", detail)))
	c.record(&journal.Record{Kind: journal.Throttled, Reason: reason, Detail: detail})
}

// recentDenials remembers hashes of recent denials, so that a client that keeps trying does not displace the
// events of others. A collision only causes another report.
type recentDenials [1024]atomic.Uint64

var denialSeed = maphash.MakeSeed()

// repeats notes a denial, and reports whether it was already noted in the current interval.
func (d *recentDenials) repeats(ask int, id *Identity, topic string, now int64) bool {
	h := maphash.Comparable(denialSeed, [...]string{askNames[ask], id.Tenant, id.ClientID, topic})
	key := h + uint64(now/int64(repeatAfter))
	return d[h%uint64(len(d))].Swap(key) == key
}

// reportDenied reports a denial as an event and a record of the client.
func (s *Server) reportDenied(ask int, id *Identity, topic string) {
	now := s.now()
	if s.denials.repeats(ask, id, topic, now) {
		return
	}
	subject := topic
	if ask == askSubscribe {
		subject = innerFilter(topic)
	}
	rule := s.explainDenial(id, ask == askPublish, []byte(subject))
	s.ev.emitLimited(evDenied, id, now, []zap.Field{
		tenantField(id), zap.String("client", id.ClientID), zap.String("user", id.Username),
		zap.String("reason", askNames[ask]), zap.String("filter", topic), zap.String("err", rule),
	})
	s.cfg.Recorder.Client(&journal.Record{
		Kind: journal.Denied, Tenant: id.Tenant, Client: id.ClientID, User: id.Username,
		Reason: askNames[ask], Topic: topic, Detail: rule,
	})
}

// explainDenial returns a sentence that names what denied a publish or a filter.
func (s *Server) explainDenial(id *Identity, publish bool, subject []byte) string {
	if publish && BrokerTopic(subject) {
		return "denied: only the broker can publish to $SYS topics"
	}
	if e, ok := s.cfg.RightsSource.(DenialExplainer); ok && len(subject) > 0 {
		if rule := e.ExplainDenial(id, publish, subject); rule != "" {
			return rule
		}
	}
	return "denied by the ACL"
}
