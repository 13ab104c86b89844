package timeline

import (
	"cmp"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
)

// attemptText completes a sentence that begins with a worker. failed means that the attempt counts toward the delivery limit.
func attemptText(reason string) (text string, failed bool) {
	switch reason {
	case recording.JobDone:
		return "answered done", false
	case recording.JobRetry, recording.JobReject:
		return "answered " + reason, true
	case recording.JobTimeout:
		return "did not answer before the timeout", true
	case recording.JobLost:
		return "lost its connection before it answered", true
	case recording.JobRelease:
		return "released it, or was not sent it in time", false
	}
	return "was interrupted or did not get it, which costs no attempt", false
}

// lastEnd returns the end of the job's last attempt, or nil if it has had none or a worker has it now. It counts the
// records, because their clocks differ. Only a job that returns without a failure may have had no delivery.
func (r *recipient) lastEnd() *entry {
	if len(r.ends) == 0 || len(r.attempts) > len(r.ends) {
		return nil
	}
	end := r.ends[len(r.ends)-1]
	if _, failed := attemptText(end.Reason); !failed && len(r.attempts) > 0 && r.lastAttempt().At > end.At {
		return nil
	}
	return end
}

// decisive returns the record that names the worker of a job's outcome, or nil.
func (r *recipient) decisive() *entry { return cmp.Or(r.done, r.dead, r.lastEnd(), r.lastAttempt()) }

// failures returns a sentence that counts the failed attempts of a job, or "" if it has had none.
func (r *recipient) failures() string {
	n := 0
	for _, e := range r.ends {
		if _, failed := attemptText(e.Reason); failed {
			n++
		}
	}
	if n == 0 {
		return ""
	}
	return " The job has had " + counted(n, "failed attempt") + "."
}

// jobFinding is the finding for a job with explicit answers that is no dead letter. Its PUBACK decides nothing.
func (r *recipient) jobFinding(now time.Time) finding {
	failures := r.failures()
	switch end, sent := r.lastEnd(), r.lastAttempt(); {
	case r.done != nil:
		return finding{view.OutcomeAcknowledged, "Delivered to ", ", which answered done." + failures, false, false}
	case r.lost != nil && r.lost.Kind == journal.Expired && sent != nil:
		return finding{view.OutcomeExpired, "Expired before it was finished by ", "." + failures, true, false}
	case r.lost != nil:
		return lossOf(r.lost)
	case end != nil:
		text, _ := attemptText(end.Reason)
		if failures == "" {
			return finding{view.OutcomeQueued, "Queued again after ", " " + text + ".", false, true}
		}
		return finding{view.OutcomeRetrying, "Waits for a retry after ", " " + text + "." + failures, true, true}
	case sent != nil:
		late := now.Sub(sent.Time()) >= patience
		return finding{view.OutcomeUnanswered, "Delivered to ", ", which has not answered." + failures, late || failures != "", true}
	}
	return finding{view.OutcomeQueued, "Queued for ", " and not delivered since.", false, true}
}

// deadFinding says where the payload is, because the journal has none.
func (r *recipient) deadFinding() finding {
	text := fmt.Sprintf(" at %s%s.", r.dead.Time().Format(time.RFC3339), whyDead(&r.dead.Record))
	if r.lost != nil {
		return finding{view.OutcomeDropped, "Became a dead letter for ", text + " It was then deleted. " + explain(&r.lost.Record), true, false}
	}
	text += " Its payload is in the queue's dead letters, or in its dead-letter queue."
	return finding{view.OutcomeDeadLetter, "Became a dead letter for ", text, true, false}
}

// whyDead returns the reason of a dead letter in parentheses. A summary has only that of its first message.
func whyDead(r *journal.Record) string {
	if r.Detail == "" || r.Flags&journal.Summary != 0 {
		return ""
	}
	return " (" + r.Detail + ")"
}
