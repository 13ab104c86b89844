package timeline

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
)

// question is the body of wire.AskJournal. A record must meet all conditions that are set.
type question struct {
	Query journal.Query `json:"query"`
	// Client replaces Query.Client, because JSON would alter a string that is not valid UTF-8.
	Client []byte `json:"client,omitempty"`
	// Own leaves out the successful deliveries of the client's messages to other clients.
	Own bool `json:"own,omitempty"`
	// IDs are message IDs in ascending order.
	IDs []uint64 `json:"ids,omitempty"`
	// Tallies adds the tallies of these messages, and the summaries of busy topics that may include them.
	Tallies bool `json:"tallies,omitempty"`
	// Queues selects the records about unidentified messages in the queues of these clients, in ascending order.
	Queues []string `json:"queues,omitempty"`
	// Events selects the records that stand for events.
	Events *eventFilter `json:"events,omitempty"`
	// Budget is how long the node may search.
	Budget time.Duration `json:"budget"`
}

// answer searches this node's journal.
func (s *Service) answer(ctx context.Context, body []byte) ([]byte, error) {
	var q question
	if json.Unmarshal(body, &q) != nil || q.Budget <= 0 {
		return nil, wire.ErrMalformed
	}
	ctx, cancel := context.WithTimeout(ctx, min(q.Budget, searchBudget))
	defer cancel()
	if !s.searches.acquire(ctx) {
		return json.Marshal(journal.Page{More: true, TimedOut: true})
	}
	defer s.searches.release()
	s.Flush()
	led := s.led() // before the search, which must find what a new leader has recorded
	q.Query.Client = string(q.Client)
	q.Query.Match = func(r *journal.Record) bool { return q.selects(r, s.nodeID) }
	page, err := s.journal.Query(ctx, q.Query)
	if err != nil {
		return nil, err
	}
	page.Tallied, page.Led = true, led // a node of 0.6.0 doubts an answer without Tallied
	return json.Marshal(page)
}

func (q *question) selects(r *journal.Record, node string) bool {
	switch {
	case journal.TallyKinds.Has(r.Kind) && !q.Tallies:
		return false
	case q.Tallies && len(q.IDs) > 0 && r.ID == 0:
		_, found := slices.BinarySearchFunc(q.IDs, r.Second, func(id uint64, second int64) int {
			return cmp.Compare(recording.PublishedAt(id).Unix(), second)
		})
		return r.Topic != "" && (found || r.Second == 0)
	case q.Own && r.Kind == journal.Event:
		return r.Reason != "session.resumed" // the record of the connect says so
	case q.Own:
		delivery := r.Kind == journal.Queued || r.Kind == journal.Delivered || r.Kind == journal.Acknowledged ||
			r.Reason == recording.JobDone
		return !delivery || r.Client == q.Query.Client || r.Publisher != q.Query.Client
	case len(q.IDs) > 0:
		_, found := slices.BinarySearch(q.IDs, r.ID)
		return found
	case len(q.Queues) > 0:
		_, found := slices.BinarySearch(q.Queues, r.Client)
		return found && r.ID == 0 && r.Topic == ""
	case q.Events != nil:
		return q.Events.selects(r, node)
	}
	return true
}
