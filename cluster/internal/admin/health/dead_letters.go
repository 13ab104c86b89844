package health

import (
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/backlog"
)

// addDeadLetters adds the queues with dead letters to a status. They are only a hint: a failed job is no fault of
// the cluster, and must not stop a rolling upgrade that waits for health.
func addDeadLetters(s *view.Status, answers map[string]*LocalStatus) {
	reports := make([]backlog.DeadReport, 0, len(answers))
	for _, a := range answers {
		reports = append(reports, a.DeadLetters)
	}
	if s.DeadLetters = backlog.SummarizeDead(reports); s.DeadLetters != nil {
		s.Hints = append(s.Hints, backlog.DeadHint(s.DeadLetters))
	}
}

// addLossyQueues names the declared queues whose options can lose jobs.
func addLossyQueues(s *view.Status, answers map[string]*LocalStatus) {
	reports := make([]backlog.LossyReport, 0, len(answers))
	for _, a := range answers {
		reports = append(reports, a.LossyQueues)
	}
	if hint := backlog.LossyHint(reports); hint != "" {
		s.Hints = append(s.Hints, hint)
	}
}
