package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
)

const (
	// patience is how long a message may wait for its acknowledgement before that is a problem.
	patience = 5 * time.Second
	// maxNamed limits the subscribers that one sentence names.
	maxNamed = 3
	// maxRecords limits the records that are returned with one message. Redeliveries have no other limit.
	maxRecords = 100
)

// refused reports whether the record is of a publish that the node did not accept.
func refused(r *journal.Record) bool {
	return r.Reason != "" && r.Reason != recording.NoSubscriber && r.Reason != recording.Unconfirmed
}

// subscriber is what the records say about one session that a message was meant for. It does not depend on
// their order, because they come from nodes whose clocks differ.
type subscriber struct {
	client                         string
	queued, delivered, acked, lost *entry
	// queueLoss is a loss of unidentified messages from the session's queue.
	queueLoss *entry
}

func (s *subscriber) expectsAck() bool {
	return s.delivered != nil && s.delivered.QoS > 0 && s.delivered.Reason != recording.Untracked
}

func (s *subscriber) settled() bool {
	return s.acked != nil || s.lost != nil || s.delivered != nil && !s.expectsAck()
}

func isShare(client string) bool { return strings.HasPrefix(client, "$share/") }

// subscribers groups the records by session. A shared subscription that has passed the message on is
// represented by its member.
func (st *story) subscribers() []*subscriber {
	var all []*subscriber
	byClient := map[string]*subscriber{}
	for i := range st.records {
		e := &st.records[i]
		if e.Client == "" {
			continue
		}
		s := byClient[e.Client]
		if s == nil {
			s = &subscriber{client: e.Client}
			byClient[e.Client], all = s, append(all, s)
		}
		switch {
		case e.ID == 0:
			s.queueLoss = e
		case e.Kind == journal.Queued:
			s.queued = e
		case e.Kind == journal.Delivered:
			s.delivered = cmp.Or(s.delivered, e)
		case e.Kind == journal.Acknowledged:
			s.acked = e
		case e.Kind == journal.Dropped || e.Kind == journal.Expired:
			s.lost = e
		}
	}
	members := 0
	for _, s := range all {
		// Only the member of a shared subscription gets a message from its queue without a record of the queueing.
		if s.queued == nil && s.delivered != nil && s.delivered.Sequence != 0 {
			members++
		}
	}
	waits := func(s *subscriber) bool { return isShare(s.client) && !s.settled() }
	// The records do not say which subscription a member belongs to, so only their numbers can be compared.
	if others := slices.DeleteFunc(slices.Clone(all), waits); len(all)-len(others) <= members {
		return others
	}
	return all
}

// settled reports whether later records cannot change the outcome.
func (st *story) settled() bool {
	if len(st.records) == 0 {
		return st.publish.Reason == recording.NoSubscriber
	}
	summarized := slices.ContainsFunc(st.records, func(e entry) bool { return e.Client == "" && e.Kind == journal.Queued })
	return !summarized && !slices.ContainsFunc(st.subscribers(), func(s *subscriber) bool { return !s.settled() })
}

// finding is an outcome for some subscribers.
type finding struct {
	outcome string
	// before and after surround the names of the subscribers. If after is empty, before stands alone.
	before, after string
	problem       bool
	// inferred means that the finding rests on the absence of a record.
	inferred bool
}

func (s *subscriber) finding(twins bool, now time.Time) finding {
	var f finding
	switch {
	case s.acked != nil && (s.lost == nil || !twins):
		if s.acked.Reason != "" {
			return finding{view.OutcomeDropped, "Delivered to ", fmt.Sprintf(" and rejected with reason code 0x%02X.", s.acked.Code), true, false}
		}
		return finding{view.OutcomeAcknowledged, "Delivered to ", " and acknowledged.", false, false}
	case s.lost != nil && s.expectsAck() && !twins:
		return finding{view.OutcomeUnacknowledged, "Delivered to ", " and never acknowledged, then discarded. " + explain(&s.lost.Record), true, true}
	case s.lost != nil:
		return lossOf(s.lost)
	case s.expectsAck() && now.Sub(s.delivered.Time()) < patience:
		f = finding{view.OutcomeUnacknowledged, "Delivered to ", " and not acknowledged yet.", false, true}
	case s.expectsAck():
		f = finding{view.OutcomeUnacknowledged, "Delivered to ", " and never acknowledged.", true, true}
	case s.delivered != nil && s.delivered.QoS == 0:
		return finding{view.OutcomeDelivered, "Delivered to ", " with QoS 0, which has no acknowledgement.", false, false}
	case s.delivered != nil:
		return finding{view.OutcomeDelivered, "Delivered to ", ". Too many messages were in flight to record the acknowledgement.", false, false}
	case s.queued != nil && s.queued.Reason == recording.Offline:
		f = finding{view.OutcomeQueued, "Queued for ", " while offline, and not delivered since.", false, true}
	default:
		f = finding{view.OutcomeQueued, "Queued for ", " and not delivered since.", false, true}
	}
	if s.queueLoss != nil {
		f.after += " That queue later lost messages, which may include this one. " + explain(&s.queueLoss.Record)
		f.problem = true
	}
	return f
}

func lossOf(e *entry) finding {
	switch {
	case e.Kind == journal.Expired:
		return finding{view.OutcomeExpired, "Expired before it was delivered to ", ".", true, false}
	case e.Reason == recording.NoSubscriber:
		return finding{view.OutcomeNoSubscriber, "No subscription matched the topic.", "", true, false}
	case e.Reason == recording.RetainedFull || e.Flags&journal.Retain != 0:
		return finding{view.OutcomeDropped, "Not retained. " + explain(&e.Record), "", true, false}
	}
	return finding{view.OutcomeDropped, "Dropped for ", ". " + explain(&e.Record), true, false}
}

// verdict collects the findings of one message.
type verdict struct {
	findings []finding
	named    map[finding][]string
	unnamed  map[finding]int
}

func (v *verdict) add(f finding, client string, unnamed int) {
	if !slices.Contains(v.findings, f) {
		v.findings = append(v.findings, f)
	}
	if client != "" {
		v.named[f] = append(v.named[f], word(client))
	}
	v.unnamed[f] += unnamed
}

// addSummaries adds the records that name no subscriber, and returns how many sessions they stand for.
func (v *verdict) addSummaries(records []entry) (sessions int) {
	var queued, delivered, lost int
	for i := range records {
		switch e := &records[i]; {
		case e.Client != "":
		case e.Kind == journal.Queued:
			queued += int(e.Count)
		case e.Kind == journal.Delivered && e.Flags&journal.Duplicate == 0:
			delivered += int(e.Count)
		case e.Kind == journal.Dropped || e.Kind == journal.Expired:
			lost += int(e.Count)
			v.add(lossOf(e), "", int(e.Count))
		}
	}
	const summarized = ", which the journal counts but does not follow one by one."
	if delivered > 0 {
		v.add(finding{view.OutcomeDelivered, "Delivered to ", summarized, false, false}, "", delivered)
	}
	if waiting := queued - delivered - lost; waiting > 0 {
		v.add(finding{view.OutcomeQueued, "Queued for ", summarized, false, true}, "", waiting)
	}
	return max(queued, delivered+lost)
}

func (v *verdict) sentences(f finding) string {
	if f.after == "" {
		return f.before
	}
	names, more := v.named[f], v.unnamed[f]
	slices.Sort(names)
	if len(names) > maxNamed {
		names, more = names[:maxNamed], more+len(names)-maxNamed
	}
	who := strings.Join(names, ", ")
	switch {
	case who == "" && more == 0:
		who = "its subscribers"
	case who == "":
		who = counted(more, "session")
	case more > 0:
		who += " and " + counted(more, "other")
	}
	return f.before + who + f.after
}

// severity orders outcomes from the worst to the best.
func severity(f finding) int {
	return slices.Index([]string{
		view.OutcomeNoSubscriber, view.OutcomeDropped, view.OutcomeExpired, view.OutcomeUnacknowledged,
		view.OutcomeQueued, view.OutcomeDelivered, view.OutcomeAcknowledged,
	}, f.outcome)
}

// fate says what became of the message.
func (st *story) fate(d *doubts, now time.Time) view.MessageFate {
	slices.SortStableFunc(st.records, func(a, b entry) int { return a.position().compare(b.position(), false) })
	out := view.MessageFate{Publish: describe(&st.publish), Records: describeAll(st.records[:min(len(st.records), maxRecords)])}
	inferred := st.judgePublish(&out)
	if out.Outcome == "" {
		inferred = st.judgeDeliveries(&out, now)
	}
	if st.twins > 0 && len(st.records) > 0 {
		out.Cause += fmt.Sprintf(" These records also cover %s of the same millisecond.", counted(st.twins, "identical message"))
		out.Uncertain = true
	}
	// Missing records can also hide a subscriber, but only a conclusion from their absence is called into doubt.
	if why := d.about(st.publish.At); inferred && why != "" {
		out.Cause += " This is uncertain, because " + why + "."
		out.Uncertain = true
	}
	return out
}

// judgePublish sets the outcome if the record of the publish decides it.
func (st *story) judgePublish(out *view.MessageFate) (inferred bool) {
	p := &st.publish.Record
	switch {
	case refused(p):
		out.Outcome, out.Cause, out.Problem = view.OutcomeRefused, "The node refused the publish. "+explain(p), true
	case p.Reason == recording.NoSubscriber && len(st.records) == 0:
		out.Outcome, out.Problem = view.OutcomeNoSubscriber, p.Flags&journal.Retain == 0
		if out.Cause = sentence(cmp.Or(p.Detail, "no subscription matched the topic")); !out.Problem {
			out.Cause += " The publish only changed the retained message."
		}
	case p.Reason == recording.Unconfirmed && len(st.records) == 0:
		out.Outcome, out.Cause, out.Problem = view.OutcomeUnknown, explain(p)+" No delivery is recorded.", true
		return true
	case p.Flags&journal.Summary != 0:
		out.Outcome = view.OutcomeSummarized
		out.Cause = "The node accepted them. They came too fast for the journal to follow one by one."
	case len(st.records) == 0:
		out.Outcome, out.Cause = view.OutcomeUnknown, "The node accepted the message, but no delivery is recorded."
		return true
	}
	return false
}

// judgeDeliveries sets the outcome from the records that followed the publish.
func (st *story) judgeDeliveries(out *view.MessageFate, now time.Time) (inferred bool) {
	v := verdict{named: map[finding][]string{}, unnamed: map[finding]int{}}
	subscribers := st.subscribers()
	for _, s := range subscribers {
		v.add(s.finding(st.twins > 0, now), s.client, 0)
	}
	out.Matched = len(subscribers) + v.addSummaries(st.records)
	slices.SortStableFunc(v.findings, func(a, b finding) int { return cmp.Compare(severity(a), severity(b)) })
	var text []string
	if st.publish.Reason == recording.Unconfirmed {
		text = append(text, explain(&st.publish.Record))
	}
	for _, f := range v.findings {
		text = append(text, v.sentences(f))
		out.Outcome = cmp.Or(out.Outcome, f.outcome)
		out.Problem, inferred = out.Problem || f.problem, inferred || f.inferred
	}
	out.Outcome, out.Cause = cmp.Or(out.Outcome, view.OutcomeUnknown), strings.Join(text, " ")
	return inferred
}

// doubts are the reasons why records that followed a publish may not have been found.
type doubts struct {
	missing    []view.MissingNode
	gaps       []nodeGap
	unfinished bool // a search ran out of time or room
	excluded   bool // the tenant's messages are no longer recorded
}

func (d *doubts) note(found *result) {
	d.gaps = append(d.gaps, found.gaps...)
	d.unfinished = d.unfinished || found.next != nil
}

// about returns a reason to doubt the records after a time, or "".
func (d *doubts) about(at int64) string {
	switch {
	case len(d.missing) > 0:
		return "the records of " + d.missing[0].Node + " are missing"
	case d.unfinished:
		return "the search did not finish: ask for fewer messages"
	case d.excluded:
		return "the messages of this tenant are no longer recorded"
	}
	for i := range d.gaps {
		if g := &d.gaps[i]; g.lossy() && (g.To == 0 || g.To >= at) {
			return "the journal of " + g.node + " has a gap after the publish"
		}
	}
	return ""
}
