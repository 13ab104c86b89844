package checker

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
)

// These kinds describe what an operator changes during a run.
const (
	// Changed is a request to give a key a value. Without an End, its outcome is unknown, and it may take effect
	// later. The first change of a key says which value the run begins with.
	Changed Kind = "changed"
	// Observed says that the cluster treated a client according to a value, at some moment from T to End.
	Observed Kind = "observed"
)

// ChangeFields are the additional fields of the kinds above.
type ChangeFields struct {
	// Key is a setting, a limit of the default tenant, or any other name for something that an operator changes.
	Key string `json:"key"`
	// Value is compared as text. A limit is a plain number, and 0 means that there is none.
	Value string `json:"value"`
	// InForce is when every running node was seen to have a confirmed change, or 0.
	InForce int64 `json:"inforce,omitempty"`
}

// inForceRule names the violations in which the cluster has acted on a value that was not in force.
const inForceRule = "In force"

// tenure is the period in which the value of one change may have been in force.
type tenure struct {
	*Event
	until int64
	// successor is the change that has ended the period, or nil.
	successor *Event
}

// indexChanges works out the tenures. A value is gone once a change that began after its own had ended is in force.
func (x *index) indexChanges() {
	var changes []*Event
	for i := range x.events {
		if e := &x.events[i]; e.Kind == Changed && e.Change != nil {
			changes = append(changes, e)
		}
	}
	x.tenures = map[string][]tenure{}
	for _, e := range changes {
		t, ended := tenure{Event: e, until: forever}, e.End
		if !answered(e) {
			ended = x.deadline(e.T, 0)
		}
		for _, next := range changes {
			if next.Change.Key == e.Change.Key && next.T > ended && x.inForce(next) < t.until {
				t.until, t.successor = x.inForce(next), next
			}
		}
		x.tenures[e.Change.Key] = append(x.tenures[e.Change.Key], t)
		if slices.Contains(retainedLimits(), e.Change.Key) && limitOf(e) != math.MaxUint64 {
			x.full = append(x.full, &Event{Kind: RetainedFull, T: e.T, End: min(t.until, x.events[len(x.events)-1].T)})
		}
	}
}

func retainedLimits() []string { return []string{"retained.max_messages", "quota.retained_bytes"} }

// inForce returns when a change had certainly taken effect everywhere, or forever.
func (x *index) inForce(e *Event) int64 {
	switch {
	case !answered(e):
		return forever
	case e.Change.InForce != 0:
		return e.Change.InForce
	}
	return x.deadline(e.End, 0)
}

// mayHold reports whether a value that meets a condition may have been in force during a period.
func (x *index) mayHold(key string, from, to int64, met func(change *Event) bool) bool {
	return slices.ContainsFunc(x.tenures[key], func(t tenure) bool { return t.T <= to && t.until >= from && met(t.Event) })
}

func is(value string) func(*Event) bool {
	return func(e *Event) bool { return e.Change.Value == value }
}

func atMost(n uint64) func(*Event) bool { return func(e *Event) bool { return limitOf(e) <= n } }

// limitOf returns the limit that a change sets. Times are seconds.
func limitOf(e *Event) uint64 {
	n, err := strconv.ParseUint(e.Change.Value, 10, 64)
	if d, other := time.ParseDuration(e.Change.Value); err != nil && other == nil {
		n = uint64(d / time.Second)
	}
	if n == 0 {
		return math.MaxUint64
	}
	return n
}

// checkChanges checks that the cluster acts only on values that may be in force. A history without changes does not
// say which limits there are, so its refusals are not checked.
func (x *index) checkChanges(r *Report) {
	for _, e := range x.observed {
		r.Observations++
		if key := e.Change.Key; !x.mayHold(key, e.T, e.End, is(e.Change.Value)) {
			text := fmt.Sprintf("%s was treated according to %s=%s, which was not in force", e.Client, key, e.Change.Value)
			r.add(inForceRule, text, append(x.lastChanges(key, e.T), e)...)
		}
	}
	for pi := range x.pubs {
		if p := &x.pubs[pi]; len(x.tenures) > 0 && p.End != 0 && p.Code == quotaExceeded && !x.mayRefuse(p) {
			r.add(inForceRule, fmt.Sprintf("%s was refused, although no limit in force can have been reached", message0(p)), p.Event)
		}
	}
}

// lastChanges returns the latest change of a key whose value was gone by a time, and the change that replaced it.
func (x *index) lastChanges(key string, at int64) []*Event {
	for _, t := range slices.Backward(x.tenures[key]) {
		if t.until < at {
			return []*Event{t.Event, t.successor}
		}
	}
	return nil
}

// quotaExceeded is the reason code of a publish that has met a limit.
const quotaExceeded = 0x97

// volume returns the most messages and bytes that can be stored by a time, of those that meet a condition.
func (x *index) volume(by int64, met func(*publish) bool) (messages, bytes uint64) {
	for pi := range x.pubs {
		if p := &x.pubs[pi]; p.T <= by && met(p) {
			copies := uint64(p.sendings(by))
			messages, bytes = messages+copies, bytes+copies*uint64(p.Size+headerRoom)
		}
	}
	return messages, bytes
}

// mayFillQueue reports whether a limit of session queues may have been low enough for these messages during a period.
func (x *index) mayFillQueue(from, to int64, met func(*publish) bool) bool {
	messages, bytes := x.volume(to, met)
	return x.mayHold("inbox.max_messages", from, to, atMost(messages)) || x.mayHold("inbox.max_bytes", from, to, atMost(bytes))
}

// mayRefuse reports whether a limit explains the refusal of a publish. Nodes learn late that there is room again.
func (x *index) mayRefuse(p *publish) bool {
	all, from := func(*publish) bool { return true }, p.T-settling
	if x.disturbed(from, p.T) {
		from -= recovery
	}
	messages, bytes := x.volume(p.End, all)
	return x.mayHold("inbox.overflow", from, p.End, is("refuse")) && x.mayFillQueue(from, p.End, all) ||
		x.mayHold("quota.inbox_bytes", from, p.End, atMost(bytes)) ||
		p.Retain && x.mayHold("quota.retained_bytes", from, p.End, atMost(bytes)) ||
		p.Retain && x.mayHold("retained.max_messages", from, p.End, atMost(messages))
}

// mayOverflow reports whether a session queue may have dropped a message to make room, before a time (E6). That
// needs an operator who has chosen both a limit and the policy drop_oldest.
func (x *index) mayOverflow(s *subscription, p *publish, by int64) bool {
	if len(x.tenures) == 0 || x.clients[s.client].conn(s.ev.Conn).Expiry == 0 {
		return false
	}
	return x.mayHold("inbox.overflow", p.T, by, is("drop_oldest")) &&
		x.mayFillQueue(p.T, by, func(q *publish) bool { return len(x.candidates(s.client, q.Topic)) > 0 })
}

// overflowed is mayOverflow until the session got a later message instead, or else until the proof of its loss.
func (w *walker) overflowed(s *subscription, p *publish, proof *Event) bool {
	if d := w.passedOver(s, p); d != nil {
		proof = d
	}
	return w.x.mayOverflow(s, p, proof.T)
}

// mayCapLifetime reports whether retained.expiry may have given a message an expiry interval.
func (x *index) mayCapLifetime(p *publish, d *Event) bool {
	return p.Retain && x.mayHold("retained.expiry", p.T, d.T, func(e *Event) bool {
		return limitOf(e) != math.MaxUint64 && uint64(d.Lifetime) <= limitOf(e)
	})
}

// capExpiry lowers the Session Expiry Interval of each unanswered CONNECT to the least that it can have been granted.
// A client that gets a CONNACK records the granted interval itself, together with an Observed event.
func (x *index) capExpiry() {
	for i := range x.events {
		e := &x.events[i]
		if e.Kind != Connect || answered(e) {
			continue
		}
		for _, t := range x.tenures["mqtt.max_session_expiry"] {
			if limit := limitOf(t.Event); limit < LongExpiry && t.T <= x.deadline(e.T, 0) && t.until >= e.T {
				e.Expiry = min(e.Expiry, uint32(limit))
			}
		}
	}
}

// mayHaveResumed reports whether a connection may have the session of an earlier one. Under a low
// mqtt.max_session_expiry, an unanswered CONNECT may or may not have begun a new session, and the index assumes that it has.
func (x *index) mayHaveResumed(c *client, earlier, later int32) bool {
	return x.tenures["mqtt.max_session_expiry"] != nil && !slices.ContainsFunc(c.conns, func(k *connection) bool {
		return k.Conn > earlier && k.Conn <= later && answered(k.Event) && !k.Present
	})
}

// LongExpiry is a number of seconds that no run lasts. A longer session is as good as one that never expires.
const LongExpiry = 86400
