package timeline

import (
	"cmp"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
)

// queueName names a session by its client ID, or a shared subscription by its filter.
type queueName struct {
	name   string
	shared bool
}

// queueOf returns the session or the shared subscription that a record is about.
func queueOf(e *entry) queueName {
	if e.Share != "" {
		return queueName{e.Share, true}
	}
	return queueName{e.Client, e.Flags&journal.Shared != 0 && e.Shard != 0}
}

// recipient is what the records say about one session or shared subscription that a message was meant for. Its
// outcome does not depend on their order, because they come from nodes whose clocks differ. The exception
// is the retry of a dead letter, which starts its attempts anew.
type recipient struct {
	queueName
	// matched means that the publish made a copy for it. The reader of a retained message has none.
	matched                                            bool
	queued, sentQoS0, untracked, acked, rejected, lost *entry
	// attempts are the deliveries that expect an acknowledgement.
	attempts []*entry
	// queueLoss is a loss of unidentified messages from its queue.
	queueLoss *entry
	// job means that only done finishes the message. ends are its other attempts that have ended.
	job        bool
	done, dead *entry
	ends       []*entry
}

// recipients groups the records of a message.
func (st *story) recipients() (all []*recipient) {
	byName := map[queueName]*recipient{}
	for i := range st.records {
		e := &st.records[i]
		q := queueOf(e)
		if q.name == "" {
			continue
		}
		if e.ID == 0 && byName[q] == nil { // a count of lost messages names no shard
			q.shared = !q.shared
		}
		if byName[q] == nil {
			byName[q] = &recipient{queueName: q}
			all = append(all, byName[q])
		}
		byName[q].add(e)
	}
	return all
}

func (r *recipient) add(e *entry) {
	r.matched = r.matched || e.Flags&journal.NewCopy != 0
	r.job = r.job || e.Flags&journal.Job != 0
	switch {
	case e.ID == 0:
		r.queueLoss = e
	case e.Kind == journal.Attempt && e.Reason == recording.JobDone:
		r.done = e
	case e.Kind == journal.Attempt:
		r.ends = append(r.ends, e)
	case e.Reason == recording.DeadLetter:
		r.dead = e
	case e.Reason == recording.Retried:
		r.queued, r.acked, r.rejected, r.dead, r.attempts, r.ends = e, nil, nil, nil, nil, nil
	case e.Kind == journal.Queued:
		r.queued = e
	case e.Kind == journal.Delivered && e.QoS == 0:
		r.sentQoS0 = e
	case e.Kind == journal.Delivered && e.Reason == recording.Untracked && !r.job:
		r.untracked = e
	case e.Kind == journal.Delivered:
		r.attempts = append(r.attempts, e)
	case e.Kind == journal.Acknowledged && e.Reason != "":
		r.rejected = e
	case e.Kind == journal.Acknowledged:
		r.acked = e
	case e.Kind == journal.Dropped || e.Kind == journal.Expired:
		r.lost = e
	}
}

// served reports whether the recipient has the message, so that no further record can change its outcome.
func (r *recipient) served() bool {
	return r.done != nil || !r.job && r.dead == nil && (r.acked != nil || r.sentQoS0 != nil)
}

func (r *recipient) lastAttempt() *entry {
	if len(r.attempts) == 0 {
		return nil
	}
	return r.attempts[len(r.attempts)-1]
}

// describe converts the recipient for the API, and returns its name for a sentence.
func (r *recipient) describe(outcome string) (view.Recipient, string) {
	if !r.shared {
		return view.Recipient{Client: r.name, Outcome: outcome}, word(r.name)
	}
	e := cmp.Or(r.acked, r.sentQoS0, r.untracked, r.rejected, r.lastAttempt())
	if r.job || r.dead != nil {
		e = r.decisive()
	}
	if e == nil || e.Client == r.name {
		return view.Recipient{Share: r.name, Outcome: outcome}, word(r.name)
	}
	return view.Recipient{Client: e.Client, Share: r.name, Outcome: outcome}, word(e.Client) + " of " + word(r.name)
}

// finding is an outcome for some recipients.
type finding struct {
	outcome string
	// before and after surround the names of the recipients. If after is empty, before stands alone.
	before, after string
	problem       bool
	// inferred means that the finding rests on the absence of a record.
	inferred bool
}

// notFollowed is the finding for recipients whose records may have gone into a summary.
func notFollowed() finding {
	return finding{view.OutcomeSummarized, "Meant for ", ", which the journal does not follow one by one.", false, false}
}

func (r *recipient) finding(twins bool, now time.Time) finding {
	var f finding
	switch sent := len(r.attempts) > 0; {
	case r.lost != nil && twins:
		return lossOf(r.lost)
	case r.dead != nil && (twins || r.done == nil):
		return r.deadFinding()
	case r.job:
		if f = r.jobFinding(now); !f.inferred {
			return f
		}
	case r.acked != nil:
		return finding{view.OutcomeAcknowledged, "Delivered to ", " and acknowledged." + r.failedAttempt(), false, false}
	case r.sentQoS0 != nil:
		return finding{view.OutcomeDelivered, "Delivered to ", " with QoS 0, which has no acknowledgement.", false, false}
	case r.untracked != nil:
		return finding{view.OutcomeDelivered, "Delivered to ", ".", false, false}
	case r.rejected != nil:
		return finding{view.OutcomeDropped, "Delivered to ", fmt.Sprintf(" and rejected with reason code 0x%02X.", r.rejected.Code), true, false}
	case r.lost != nil && sent:
		return finding{view.OutcomeUnacknowledged, "Delivered to ", " and never acknowledged, then discarded. " + explain(&r.lost.Record), true, true}
	case r.lost != nil:
		return lossOf(r.lost)
	case sent && now.Sub(r.attempts[0].Time()) < patience:
		f = finding{view.OutcomeUnacknowledged, "Delivered to ", " and not acknowledged yet.", false, true}
	case sent:
		f = finding{view.OutcomeUnacknowledged, "Delivered to ", " and never acknowledged.", true, true}
	case r.queued != nil && r.queued.Reason == recording.Offline:
		f = finding{view.OutcomeQueued, "Queued for ", " while offline, and not delivered since.", false, true}
	default:
		f = finding{view.OutcomeQueued, "Queued for ", " and not delivered since.", false, true}
	}
	if r.queueLoss != nil {
		f.after += " That queue later lost messages, which may include this one. " + explain(&r.queueLoss.Record)
	}
	return f
}

// failedAttempt names a member of a shared subscription that had the message before another one finished it.
func (r *recipient) failedAttempt() string {
	for _, e := range r.attempts {
		if e.Client != r.acked.Client {
			return " An attempt with " + word(e.Client) + " did not finish it."
		}
	}
	return ""
}

// doubt returns a reason why the records do not decide the outcome for this recipient, or "".
func (r *recipient) doubt() string {
	switch {
	case r.served():
		return ""
	case r.job && r.queued != nil && r.queued.Flags&journal.Job == 0 && r.dead == nil && len(r.ends) == 0 && len(r.attempts) > 0:
		return "its queue may have been on an older version, which does not record answers"
	case r.untracked != nil:
		return recording.Explain(recording.Untracked)
	case r.queueLoss != nil && (r.job || len(r.attempts) == 0):
		return "the journal only counted the messages that a queue lost"
	case r.shared && r.queued != nil && r.lost != nil && r.lost.Reason == recording.Denied:
		return "the member may have returned the message to its shared subscription"
	}
	return ""
}

func lossOf(e *entry) finding {
	switch {
	case e.Kind == journal.Expired:
		return finding{view.OutcomeExpired, "Expired before it was delivered to ", ".", true, false}
	case e.Reason == recording.NoSubscriber:
		return finding{view.OutcomeNoSubscriber, noMatch, "", true, false}
	case e.Reason == recording.RetainedFull || e.Client == "" && e.Flags&journal.Retain != 0:
		return finding{view.OutcomeDropped, "Not retained. " + explain(&e.Record), "", true, false}
	}
	return finding{view.OutcomeDropped, "Dropped for ", ". " + explain(&e.Record), true, false}
}
