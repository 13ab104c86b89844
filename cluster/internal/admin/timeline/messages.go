package timeline

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// maxMessages limits a page of messages, each of which can have dozens of records.
	maxMessages = 200
	// maxFollowers limits the records that one search for the outcomes of a page collects.
	maxFollowers = 15_000
	// nearby is the time around a publish in which its first records are expected. It allows for clock skew.
	nearby = 30 * time.Second
)

// MessageHistory returns a page of the publishes in the tenant of ctx, with what became of each.
// Errors: *view.Refusal.
func (s *Service) MessageHistory(ctx context.Context, f view.HistoryFilter) (view.MessageHistory, error) {
	if f.Client == "" && f.Topic == "" {
		return view.MessageHistory{}, view.Refuse(view.CodeInvalid, "specify the publisher's client ID, a topic, or both")
	}
	if err := router.CheckFilter(f.Topic, 0, 0); f.Topic != "" && err != nil {
		return view.MessageHistory{}, view.Refuse(view.CodeInvalid, "the topic is not a valid topic filter: %v", err)
	}
	tenant := view.TenantOf(ctx)
	f.Order = cmp.Or(f.Order, view.OrderOldest)
	c, err := openCursor("messages", tenant, &f, s.now())
	if err != nil {
		return view.MessageHistory{}, err
	}
	done, err := s.admit(ctx)
	if err != nil {
		return view.MessageHistory{}, err
	}
	defer done()
	q := newQuestion(&f, c, &tenant)
	q.Query.Role, q.Query.Topic, q.Query.Kinds = journal.AsPublisher, f.Topic, journal.KindsOf(journal.Published)
	q.Query.Limit = min(q.Query.Limit, maxMessages)
	r := s.newRequest()
	page := r.search(ctx, q, c.After)
	stories := newStories(page.entries)
	doubts := r.follow(ctx, q, stories)
	doubts.led = r.led

	// A gap after the time range matters too, because it may hide a delivery or an acknowledgement.
	for _, g := range doubts.gaps {
		if g.lossy() && g.To > c.end().UnixNano() {
			g.From = max(g.From, c.end().UnixNano())
			page.gaps = append(page.gaps, g)
		}
	}
	doubts.gaps = append(doubts.gaps, r.departures(ctx, c.Since.Add(-nearby))...)
	doubts.missing, doubts.excluded = slices.Clone(r.missing), s.excludes(tenant)
	out := view.MessageHistory{Messages: make([]view.MessageFate, len(stories)), Coverage: r.coverage(ctx, c, &page)}
	s.noteExclusion(&out.Coverage, tenant)
	for i, st := range stories {
		out.Messages[i] = st.fate(&doubts, s.now())
	}
	return out, nil
}

// story is a publish and the records that followed it.
type story struct {
	publish entry
	records []entry
	tallies []entry
	// busy means that a summary of a busy topic may stand for some records of the message.
	busy bool
	// unwatched means that a queue in which the message seems to wait may have dropped it without a record.
	unwatched bool
	// twins counts the other publishes on the page that have the same message ID.
	twins int
}

func newStories(publishes []entry) []*story {
	stories, ids := make([]*story, len(publishes)), map[uint64]int{}
	for i := range publishes {
		ids[publishes[i].ID]++
	}
	for i := range publishes {
		stories[i] = &story{publish: publishes[i], twins: ids[publishes[i].ID] - 1}
	}
	return stories
}

// follow adds to each story what became of its message, and returns the reasons to doubt that it found all.
// Most messages are settled at once, so it searches the journals up to the present only for the others.
func (r *request) follow(ctx context.Context, q question, stories []*story) (d doubts) {
	open := slices.DeleteFunc(slices.Clone(stories), func(st *story) bool {
		return st.publish.ID == 0 || refused(&st.publish.Record)
	})
	if len(open) == 0 {
		return d
	}
	first, last := open[0].publish.Time(), open[0].publish.Time()
	for _, st := range open {
		for _, t := range []time.Time{st.publish.Time(), recording.PublishedAt(st.publish.ID)} {
			if t.Before(first) {
				first = t
			}
			if t.After(last) {
				last = t
			}
		}
	}
	q.Query.Descending, q.Query.Kinds = false, journal.MessageKinds&^journal.KindsOf(journal.Published)
	q.Tallies = true
	for _, window := range [][2]time.Time{{first.Add(-nearby), last.Add(nearby)}, {last.Add(nearby), {}}} {
		q.Query.Since, q.Query.Until, q.IDs = window[0], window[1], idsOf(open)
		found := r.collect(ctx, q, maxFollowers)
		d.note(&found)
		attach(open, found.entries)
		if open = slices.DeleteFunc(open, (*story).settled); len(open) == 0 {
			return d
		}
	}
	r.followQueues(ctx, q.Query.Tenant, first.Add(-nearby), open, &d)
	return d
}

func idsOf(stories []*story) []uint64 {
	ids := make([]uint64, len(stories))
	for i, st := range stories {
		ids[i] = st.publish.ID
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// attach gives each record to the stories of its message.
func attach(stories []*story, found []entry) {
	byID := map[uint64][]*story{}
	for _, st := range stories {
		byID[st.publish.ID] = append(byID[st.publish.ID], st)
	}
	for i := range found {
		e := &found[i]
		candidates := byID[e.ID]
		if e.ID == 0 {
			candidates = stories
		}
		for _, st := range candidates {
			// An ID contains only a short hash, so two messages of the same millisecond can share it.
			if e.Topic == st.publish.Topic && e.Publisher == st.publish.Publisher {
				st.add(e)
			}
		}
	}
}

func (st *story) add(e *entry) {
	switch {
	case e.ID == 0: // the summaries of older versions do not say which second they cover
		st.busy = st.busy || e.Second == recording.PublishedAt(st.publish.ID).Unix() || e.Second == 0 && st.mayPrecede(e.node, e.At)
	case journal.TallyKinds.Has(e.Kind):
		st.tallies = append(st.tallies, *e)
	default:
		st.records = append(st.records, *e)
	}
}

// mayPrecede reports whether the message may have been published before a time on a node's clock.
func (st *story) mayPrecede(node string, at int64) bool {
	published := min(st.publish.At, recording.PublishedAt(st.publish.ID).UnixNano())
	if node != st.publish.node {
		published -= int64(nearby)
	}
	return published <= at
}

// mayHaveLost reports whether a loss of unidentified messages from a queue may include this message.
func (st *story) mayHaveLost(loss *entry) bool {
	for i := range st.records {
		switch e := &st.records[i]; {
		case e.Kind != journal.Queued || e.Client != loss.Client:
		case loss.Kind == journal.Unwatched && e.Sequence > loss.Sequence:
			return false
		case e.node == loss.node:
			return e.At <= loss.At+int64(time.Millisecond) // the journal may advance a time stamp to keep it unique
		}
	}
	return st.mayPrecede(loss.node, loss.At)
}

// maxQueues limits the client IDs in one question.
const maxQueues = 500

// followQueues looks for losses in the queues in which messages seem to wait. A shard that discards a long
// queue records only the number of its messages.
func (r *request) followQueues(ctx context.Context, tenant *string, since time.Time, open []*story, d *doubts) {
	waiting := map[string][]*story{}
	kinds := journal.KindsOf(journal.Dropped, journal.Expired, journal.Unwatched)
	q := question{Query: journal.Query{Tenant: tenant, Since: since, Kinds: kinds}, Tallies: true}
	for _, st := range open {
		for _, sub := range st.recipients() {
			if sub.served() || sub.lost != nil {
				continue
			}
			if waiting[sub.name] == nil {
				q.Queues = append(q.Queues, sub.name)
			}
			waiting[sub.name] = append(waiting[sub.name], st)
		}
	}
	switch {
	case len(q.Queues) == 0:
		return
	case len(q.Queues) == 1:
		q.Client = []byte(q.Queues[0]) // the journal has an index of clients
	case len(q.Queues) > maxQueues:
		q.Queues, d.unfinished = q.Queues[:maxQueues], true
	}
	slices.Sort(q.Queues)
	found := r.collect(ctx, q, maxFollowers)
	d.unfinished = d.unfinished || found.next != nil
	for _, e := range found.entries {
		waiting[e.Client] = slices.DeleteFunc(waiting[e.Client], func(st *story) bool {
			lost := st.mayHaveLost(&e)
			if e.Kind == journal.Unwatched {
				st.unwatched = st.unwatched || lost
				return false
			}
			if lost {
				st.records = append(st.records, e) // the first such record is enough
			}
			return lost
		})
	}
}
