package session

import (
	"errors"
	"fmt"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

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

// emit reports an event without logging it.
func (e *events) emit(ev event, fields []zap.Field) {
	if e.tap != nil {
		e.tap(string(ev), fields)
	}
}

// record completes a client record with the identity of the connection, and writes it.
func (rp *reporter) record(rec *journal.Record) {
	if rp.cfg.Recorder == nil {
		return
	}
	rec.Tenant, rec.Client, rec.User = rp.params.ident.Tenant, rp.params.ident.ClientID, rp.params.ident.Username
	rec.Listener, rec.ID, rec.Sequence = rp.params.meta.Listener, rp.params.ref.Epoch, rp.params.incarnation
	if rp.params.meta.Peer != nil {
		rec.Address = rp.params.meta.Peer.String()
	}
	rp.cfg.Recorder.Client(rec)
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
func (rp *reporter) recordConnected(at *Attached) {
	if rp.cfg.Recorder == nil {
		return
	}
	detail := fmt.Sprintf("MQTT %s, keep alive %d s, session expiry %d s", rp.params.version, rp.params.keepAliveS, rp.params.expiryS)
	if rp.version() == TransportKafka {
		detail = "Kafka"
	}
	if at.Dropped > 0 {
		detail += fmt.Sprintf("; %d messages were dropped from its full queue", at.Dropped)
	}
	rp.record(&journal.Record{Kind: journal.Connected, Detail: detail, Flags: flagIf(rp.params.cleanStart, journal.CleanStart) |
		flagIf(at.Present, journal.SessionPresent) | flagIf(rp.params.durable, journal.Persistent)})
}

// subscriptionRefused records a subscription that failed. reason may be empty. Denials have their own record.
func (rp *reporter) subscriptionRefused(filter string, code mqtt.ReasonCode, reason string) {
	if code == mqtt.NotAuthorized {
		return
	}
	if reason == "" {
		reason = code.String()
	}
	rp.record(&journal.Record{Kind: journal.Subscribed, Topic: filter, Code: byte(code), Reason: recording.Refused, Detail: reason})
}

func (rp *reporter) unsubscribed(filter, origin string) {
	rp.presence.mu.Lock()
	defer rp.presence.mu.Unlock()
	if rp.presence.connected && !rp.presence.ended {
		rp.ev.emit(evUnsubscribed, rp.fields(zap.String("filter", filter)))
		rp.record(&journal.Record{Kind: journal.Unsubscribed, Topic: filter, Detail: origin})
	}
}

// throttled reports that a rate limit delays the client. It runs on the reader. rate is the client's
// limit in units per second, or 0 if the limit is the tenant's.
func (rp *reporter) throttled(rate float64, units string) {
	rp.m.throttled.Inc()
	if !rp.mayReportThrottling() {
		return
	}
	reason, limit := recording.TenantRate, "the client's tenant exceeded its rate limit"
	if rate > 0 {
		reason, limit = recording.ClientRate, fmt.Sprintf("the client exceeded its rate limit of %.10g %s per second", rate, units)
	}
	rp.reportThrottling(reason, limit+", so the node delays the client's publishes")
}

// beganWaiting reports that the client's publishes wait for disk space. It runs on the reader.
func (rp *reporter) beganWaiting(topic []byte) {
	if rp.m.waiting.Add(1); rp.mayReportThrottling() {
		rp.reportThrottling(refusedDiskLow, fmt.Sprintf("a publish to %.200q waits for disk space", topic))
	}
}

func (rp *reporter) endedWaiting() { rp.m.waiting.Add(-1) }

func (rp *reporter) mayReportThrottling() bool {
	now := rp.now()
	if now < rp.throttleReportDue {
		return false
	}
	rp.throttleReportDue = now + int64(repeatAfter)
	return true
}

func (rp *reporter) reportThrottling(reason, detail string) {
	rp.ev.emitLimited(evThrottled, &rp.params.ident, rp.now(), rp.fields(zap.String("reason", reason), zap.String("err", detail)))
	rp.record(&journal.Record{Kind: journal.Throttled, Reason: reason, Detail: detail})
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
func (n *node) reportDenied(ask int, id *Identity, topic string) {
	now := n.now()
	if n.denials.repeats(ask, id, topic, now) {
		return
	}
	subject := topic
	if ask == askSubscribe && !n.rights.Load().deniesShare(id, topic) {
		subject = innerFilter(topic)
	}
	rule := n.explainDenial(id, ask == askPublish, []byte(subject))
	n.ev.emitLimited(evDenied, id, now, []zap.Field{
		tenantField(id), zap.String("client", id.ClientID), zap.String("user", id.Username),
		zap.String("reason", askNames[ask]), zap.String("filter", topic), zap.String("err", rule),
	})
	n.cfg.Recorder.Client(&journal.Record{
		Kind: journal.Denied, Tenant: id.Tenant, Client: id.ClientID, User: id.Username,
		Reason: askNames[ask], Topic: topic, Detail: rule,
	})
}

// explainDenial returns a sentence that names what denied a publish or a filter.
func (n *node) explainDenial(id *Identity, publish bool, subject []byte) string {
	if publish && BrokerTopic(subject) {
		return "denied: only the broker can publish to $SYS topics"
	}
	if source := n.cfg.RightsSource; source != nil && len(subject) > 0 {
		if rule := source.ExplainDenial(id, publish, subject); rule != "" {
			return rule
		}
	}
	return "denied by the ACL"
}

func (n *node) notAllowed(ask int, id *Identity, topic string) {
	n.m.notAllowed[ask].Inc()
	n.reportDenied(ask, id, topic)
	n.ev.log(zap.InfoLevel, evNotAllowed, "denied by ACL", tenantField(id),
		zap.String("client", id.ClientID),
		zap.String("user", id.Username), zap.String("action", askNames[ask]), zap.String("topic", topic))
}

func (rp *reporter) subscriptionDenied(filter string) {
	rp.denied.Add(1)
	rp.notAllowed(askSubscribe, &rp.params.ident, filter)
}

func (rp *reporter) logRefusedFilter(filter, reason string) {
	rp.ev.log(zap.InfoLevel, evSubRefused, "subscription refused", tenantField(&rp.params.ident),
		zap.String("client", rp.params.ident.ClientID), zap.String("filter", filter), zap.String("reason", reason))
}

// countAuth counts how an authentication ended.
func (n *node) countAuth(cn *mqtt.Connect, proven *Proven, err error) {
	what := "anonymous"
	switch {
	case cn.AuthMethod != "":
		what = "enhanced"
	case proven.NamesUser():
		what = "transport"
	case cn.HasUsername || cn.HasPassword:
		what = "password"
	}
	var r *RefusedError
	how := "error"
	switch {
	case err == nil:
		how = "ok"
		n.m.loginsAccepted.Add(1)
	case errors.As(err, new(ServiceError)):
		n.m.loginsUnanswered.Add(1)
	case errors.As(err, &r), errors.Is(err, ErrBadCredentials), errors.Is(err, ErrNotAuthorized), errors.Is(err, ErrBadAuthMethod):
		how = "denied"
	}
	n.m.auth.WithLabelValues(what, how).Inc()
}

// LoginOutcomes returns how many logins were accepted, and how many have failed with a ServiceError. Refusals do not
// count, because anybody can cause them.
func (s *Server) LoginOutcomes() (accepted, unanswered uint64) {
	return s.m.loginsAccepted.Load(), s.m.loginsUnanswered.Load()
}

// turnedAway only counts a connection attempt that has failed.
func (rp *reporter) turnedAway(label string) { rp.m.rejected.WithLabelValues(label).Inc() }

// connectRefused reports a handshake that ended without a session.
func (rp *reporter) connectRefused(label string, err error) {
	rp.turnedAway(label)
	msg := err.Error()
	fields := []zap.Field{zap.String("reason", label), zap.String("err", msg), zap.String("listener", rp.params.meta.Listener)}
	if rp.params.meta.Peer != nil {
		fields = append(fields, zap.Stringer("peer", rp.params.meta.Peer))
	}
	if rp.params.ident.ClientID != "" {
		fields = append(fields, zap.String("client", rp.params.ident.ClientID))
	}
	fields = append(fields, tenantField(&rp.params.ident))
	if rp.params.ident.Username != "" {
		fields = append(fields, zap.String("user", rp.params.ident.Username))
	}
	if errors.As(err, new(undecidedError)) {
		// The error names the login service and may quote it, and tenants read events and records. The log
		// skips this field, and the event takes the last one with its key.
		msg = "the login could not be checked; the node's log has the error"
		fields = append(fields, zap.Field{Key: "err", Type: zapcore.SkipType, String: msg})
	}
	rp.ev.log(zap.InfoLevel, evRejected, "CONNECT refused", fields...)
	rp.record(&journal.Record{Kind: journal.Rejected, Reason: label, Detail: msg})
}

// presence orders the events of one connection. They are reported by its own reader, and by whichever
// goroutine takes its session over.
//
// mu is held while an event is reported, so that a second reporter waits for the first. It is taken before
// Conn.mu and the locks of the registry. A connection takes its own before that of an older connection.
type presence struct {
	mu               sync.Mutex
	connected, ended bool // guarded by mu: what has been reported
}

// version is the MQTT version of the connection, or "kafka".
func (rp *reporter) version() string {
	if isConsumer(rp.params.meta.Transport) {
		return TransportKafka
	}
	return rp.params.version.String()
}

// connected counts and reports a connection that has its session.
func (rp *reporter) connected(at *Attached) {
	rp.opened = true
	rp.m.connections.WithLabelValues(rp.params.meta.Listener, rp.params.meta.Transport).Inc()
	rp.m.opened.WithLabelValues(rp.params.meta.Listener, rp.params.meta.Transport, rp.version()).Inc()
	rp.presence.mu.Lock()
	defer rp.presence.mu.Unlock()
	if rp.presence.ended || rp.params.meta.device.waking() { // taken over before its CONNACK, or left to wakeEnded
		return
	}
	rp.presence.connected = true
	rp.ev.log(zap.InfoLevel, evConnected, "client connected", rp.fields(
		zap.String("version", rp.version()), zap.Bool("clean_start", rp.params.cleanStart),
		zap.Uint16("keepalive_s", rp.params.keepAliveS), zap.Uint32("expiry_s", rp.params.expiryS))...)
	rp.recordConnected(at)
	if !rp.params.durable {
		return
	}
	ev := evCreated
	if at.Present {
		ev = evResumed
	}
	rp.ev.log(zap.DebugLevel, ev, "persistent session", rp.fields()...)
}

// subscribed reports a granted filter, unless the end of the connection has been reported.
func (rp *reporter) subscribed(filter string, qos byte, origin string) {
	rp.presence.mu.Lock()
	defer rp.presence.mu.Unlock()
	if rp.presence.connected && !rp.presence.ended {
		rp.ev.log(zap.DebugLevel, evSubscribed, "client subscribed", rp.fields(zap.String("filter", filter))...)
		rp.record(&journal.Record{Kind: journal.Subscribed, Topic: filter, QoS: qos, Detail: origin})
	}
}

func (rp *reporter) takenOver(scope string) {
	rp.m.takeovers.WithLabelValues(scope).Inc()
	rp.ev.log(zap.InfoLevel, evTakeover, "session taken over", rp.fields(zap.String("op", scope))...)
}

// closed reports the end of the teardown, and returns whether the connection counted as open.
func (rp *reporter) closed(why *cause, connack connackState) bool {
	rp.traceClose(why, connack == connackHeld || connack == connackQueued)
	if rp.spans != nil {
		rp.spans.end(rp.params.id, func(*waitingSpan) bool { return true }, DeliveryDisconnected, 0)
	}
	if rp.opened {
		rp.m.connections.WithLabelValues(rp.params.meta.Listener, rp.params.meta.Transport).Dec()
		rp.m.closed.WithLabelValues(why.kind.String()).Inc()
		rp.presence.mu.Lock()
		defer rp.presence.mu.Unlock()
		rp.disconnectedLocked(why)
	}
	return rp.opened
}

// disconnectedLocked reports the end of a closing connection once, if its beginning was reported.
func (rp *reporter) disconnectedLocked(why *cause) {
	due := rp.presence.connected && !rp.presence.ended
	rp.presence.ended = true
	if !due {
		return
	}
	what := why.msg
	if why.err != nil {
		what += ": " + why.err.Error()
	}
	fields := rp.fields(zap.String("reason", why.kind.String()), zap.String("err", what))
	rp.ev.log(zap.InfoLevel, evDisconnected, "client disconnected", fields...)
	rp.record(&journal.Record{
		Kind: journal.Disconnected, Reason: why.kind.String(), Detail: what, Code: byte(max(why.code, why.clientCode)),
		Flags: flagIf(rp.params.durable, journal.Persistent), Duration: max(rp.cfg.Clock().Sub(time.UnixMilli(rp.params.connectedAt)), 0),
	})
	if why.kind == closeAdmin {
		rp.ev.log(zap.InfoLevel, evKicked, "an operator closed the connection", fields...)
	}
}

// fields are the fields that all events of a connection have, followed by more.
func (rp *reporter) fields(more ...zap.Field) []zap.Field {
	const common = 7
	f := append(make([]zap.Field, 0, common+len(more)), tenantField(&rp.params.ident),
		zap.String("client", rp.params.ident.ClientID), zap.String("user", rp.params.ident.Username),
		zap.String("listener", rp.params.meta.Listener), zap.Uint64("epoch", rp.params.ref.Epoch),
		zap.Uint64("incarnation", rp.params.incarnation))
	if rp.params.meta.Peer != nil {
		f = append(f, zap.Stringer("peer", rp.params.meta.Peer))
	}
	return append(f, more...)
}

func (rp *reporter) wakeRefused() { rp.m.wakes.WithLabelValues(wakeRefused).Inc() }

// wakeEnded counts a wake, and records it unless it has changed nothing. A fleet wakes far more often than it
// connects, so a wake has at most one record and no event.
func (rp *reporter) wakeEnded(why cause, w *wake, sleepS uint32, err error) {
	idle := w.empty || rp.params.meta.device.opt.Silent
	result, rec := wakeInterrupted, journal.Record{Kind: journal.Woke, Reason: why.kind.String(), Detail: why.msg}
	switch {
	case why.kind == closeClient:
		result = wakeDisconnected
	case err == nil && idle:
		result = wakeEmpty
	case err == nil:
		result = wakeDelivered
	case why.kind == closeSleep:
		rec.Reason, rec.Detail = closeBackend.String(), "the cluster did not confirm the next sleep period"
	}
	rp.m.wakes.WithLabelValues(result).Inc()
	if result != wakeEmpty || sleepS != w.sleepS {
		rp.record(&rec)
	}
}

func (rp *reporter) keyRefused() { rp.m.auth.WithLabelValues("transport", "denied").Inc() }
