package timeline

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// message returns a record about a QoS 1 message of dev. Its ID is a placeholder for rig.messageID.
func message(kind journal.Kind, client string, edits ...func(*journal.Record)) journal.Record {
	rec := journal.Record{Kind: kind, Client: client, Publisher: "dev", Topic: "t", QoS: 1, ID: 1}
	for _, edit := range edits {
		edit(&rec)
	}
	return rec
}

func (r *rig) messageID() uint64 {
	return recording.ID(&command.Message{PublishedAt: r.start.UnixMilli()})
}

func reason(text string) func(*journal.Record) { return func(r *journal.Record) { r.Reason = text } }

func summary(n uint32) func(*journal.Record) {
	return func(r *journal.Record) { r.Flags, r.Count = journal.Summary, n }
}

func shared(r *journal.Record) { r.Flags = journal.Shared }

// fateOf stores a publish, records that follow at once, and records that follow after the time range.
func (r *rig) fateOf(t *testing.T, published journal.Record, soon, late []journal.Record) view.MessageFate {
	t.Helper()
	add := func(node string, after time.Duration, records ...journal.Record) {
		for _, rec := range records {
			if rec.ID != 0 {
				rec.ID = r.messageID()
			}
			r.add(node, after, rec)
		}
	}
	add("n1", 2*time.Millisecond, published) // a publish is recorded when its outcome is known
	add("n2", time.Millisecond, soon...)
	add("n3", time.Hour, late...)
	h, err := r.MessageHistory(t.Context(), view.HistoryFilter{Client: "dev", Until: r.start.Add(time.Second)})
	if err != nil || len(h.Messages) != 1 {
		t.Fatalf("got %+v, error %v", h, err)
	}
	return h.Messages[0]
}

func TestFates(t *testing.T) {
	type records = []journal.Record
	queued, delivered, acked := message(journal.Queued, "sub"), message(journal.Delivered, "sub"), message(journal.Acknowledged, "sub")
	share := message(journal.Queued, "$share/g/t", shared)
	fromQueue := message(journal.Delivered, "sub", func(r *journal.Record) { r.Sequence = 1 })
	unstored := message(journal.Dropped, "", reason("disk_low"), func(r *journal.Record) { r.Flags = journal.Retain })
	queueLoss := journal.Record{Kind: journal.Dropped, Client: "sub", Reason: recording.SessionEnded, Flags: journal.Summary, Count: 500}
	for _, c := range []struct {
		publish    string // its reason
		soon, late records
		matched    int
		want       string
	}{
		{recording.Denied, nil, nil, 0, "refused: The node refused the publish. The ACL denies it."},
		{recording.NoSubscriber, records{unstored}, nil, 0, "dropped: Not retained. A node was low on disk space."},
		{recording.NoSubscriber, nil, nil, 0, "no_subscriber: No subscription matched"},
		{"", records{message(journal.Dropped, "", reason(recording.NoSubscriber))}, nil, 0, "no_subscriber: No subscription matched"},
		{"", nil, nil, 0, "unknown: The node accepted the message, but no delivery is recorded."},
		{recording.Unconfirmed, records{delivered, acked}, nil, 1, "no acknowledgement. Delivered to sub and acknowledged."},
		{"", records{acked, delivered, queued}, nil, 1, "acknowledged: Delivered to sub and acknowledged."},
		{"", records{queued}, records{delivered, acked}, 1, "acknowledged: Delivered to sub and acknowledged."},
		{"", records{queued, delivered}, records{delivered}, 1, "unacknowledged: Delivered to sub and never acknowledged."},
		{"", records{delivered, message(journal.Acknowledged, "sub", func(r *journal.Record) { r.Topic = "same/hash" })}, nil, 1, "unacknowledged:"},
		{"", records{message(journal.Delivered, "sub", func(r *journal.Record) { r.QoS = 0 })}, nil, 1, "delivered: Delivered to sub with QoS 0"},
		{"", records{message(journal.Delivered, "sub", reason(recording.Untracked))}, nil, 1, "delivered:"},
		{"", records{delivered, message(journal.Acknowledged, "sub", reason(recording.Rejected))}, nil, 1, "dropped: Delivered to sub and rejected"},
		{"", records{queued}, nil, 1, "queued: Queued for sub and not delivered since."},
		{"", records{queued}, records{message(journal.Expired, "sub")}, 1, "expired: Expired before it was delivered to sub."},
		{"", records{queued}, records{queueLoss}, 1, "may include this one. The session ended"},
		{"", records{delivered, acked, message(journal.Dropped, "full", reason(recording.InboxFull))}, nil, 2,
			"dropped: Dropped for full. The subscriber's queue was full. Delivered to sub and acknowledged."},
		{"", records{message(journal.Queued, "", summary(30)), message(journal.Delivered, "", summary(20))}, nil, 30, "queued: Queued for 10 sessions"},
		{"", records{share, fromQueue, acked}, nil, 1, "acknowledged:"},
		{"", records{share, queued, fromQueue, acked}, nil, 2, "queued: Queued for $share/g/t"},
	} {
		inRig(t, func(t *testing.T, r *rig) {
			f := r.fateOf(t, message(journal.Published, "dev", reason(c.publish)), c.soon, c.late)
			if got := f.Outcome + ": " + f.Cause; !strings.Contains(got, c.want) || f.Matched != c.matched || f.Uncertain {
				t.Errorf("got %q for %d sessions, want %q for %d", got, f.Matched, c.want, c.matched)
			}
		})
	}
}

// A missing acknowledgement proves nothing if its record may be missing.
func TestAbsenceIsDoubted(t *testing.T) {
	for want, intercept := range map[string]func(*rig) (*journal.Page, error){
		"the records of n3 are missing": func(*rig) (*journal.Page, error) { return nil, context.DeadlineExceeded },
		"the journal of n3 has a gap": func(r *rig) (*journal.Page, error) {
			return &journal.Page{Gaps: []journal.Gap{{To: r.now().UnixNano(), Cause: journal.GapCrash}}}, nil
		},
	} {
		inRig(t, func(t *testing.T, r *rig) {
			r.intercept = func(node string, _ *question) (*journal.Page, error) {
				if node != "n3" {
					return nil, nil
				}
				return intercept(r)
			}
			f := r.fateOf(t, message(journal.Published, "dev"), []journal.Record{message(journal.Delivered, "sub")}, nil)
			if f.Outcome != view.OutcomeUnacknowledged || !f.Uncertain || !strings.Contains(f.Cause, want) {
				t.Errorf("got %+v, want a doubt because %s", f, want)
			}
		})
	}
}
