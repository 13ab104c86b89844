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
	rec := journal.Record{Kind: kind, Client: client, Publisher: "dev", Topic: "t", QoS: 1, ID: 1, Flags: journal.Tallied}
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
	return func(r *journal.Record) { r.Flags, r.Count = r.Flags|journal.Summary, n }
}

func flags(f journal.Flags) func(*journal.Record) { return func(r *journal.Record) { r.Flags |= f } }

// only marks the first record of a target's only copy.
func only(r *journal.Record) { r.Flags |= recording.CopyFlags(1) }

func targets(n uint32) func(*journal.Record) {
	return func(r *journal.Record) { r.Flags, r.Targets = r.Flags|journal.HasTargets, n }
}

func matched(n uint32) journal.Record {
	return message(journal.Matched, "", func(r *journal.Record) { r.Count = n })
}

func shareQueue(r *journal.Record) { r.Flags, r.Shard = r.Flags|journal.Shared, 1 }

func forShare(r *journal.Record) { r.Flags, r.Share = r.Flags|journal.Shared, "$share/g/t" }

func publish(edits ...func(*journal.Record)) journal.Record {
	return message(journal.Published, "dev", edits...)
}

// fateOf stores a publish, records that follow at once, and records that follow after the time range.
func (r *rig) fateOf(t *testing.T, published journal.Record, soon, late []journal.Record) view.MessageFate {
	t.Helper()
	add := func(node string, after time.Duration, records ...journal.Record) {
		for _, rec := range records {
			if rec.ID != 0 {
				rec.ID = r.messageID()
			}
			if rec.Second != 0 {
				rec.Second += r.start.Unix() - 1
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

type records = []journal.Record

type fateCase struct {
	publish    journal.Record
	soon, late records
	matched    int
	want       string
}

func checkFates(t *testing.T, uncertain bool, cases []fateCase) {
	t.Helper()
	for _, c := range cases {
		inRig(t, func(t *testing.T, r *rig) {
			f := r.fateOf(t, c.publish, c.soon, c.late)
			if got := f.Outcome + ": " + f.Cause; !strings.Contains(got, c.want) || f.Matched != c.matched || f.Uncertain != uncertain {
				t.Errorf("got %q for %d sessions, want %q for %d, uncertain: %v", got, f.Matched, c.want, c.matched, uncertain)
			}
		})
	}
}

func TestFates(t *testing.T) {
	queued, delivered, acked := message(journal.Queued, "sub", only), message(journal.Delivered, "sub"), message(journal.Acknowledged, "sub")
	share := message(journal.Queued, "$share/g/t", shareQueue, only)
	toMember, byMember := message(journal.Delivered, "sub", forShare), message(journal.Acknowledged, "sub", forShare)
	unstored := message(journal.Dropped, "", reason("disk_low"), flags(journal.Retain))
	none, one, two := publish(targets(0), reason(recording.NoSubscriber)), publish(targets(1)), publish(targets(2))
	busy := func(second int64) journal.Record { // 1 is the second of the publish
		return message(journal.Delivered, "sub", summary(5), func(r *journal.Record) { r.ID, r.Second = 0, second })
	}
	checkFates(t, false, []fateCase{
		{publish(reason(recording.Denied)), nil, nil, 0, "refused: The node refused the publish. The ACL denies it."},
		{none, records{unstored}, nil, 0, "dropped: Not retained. A node was low on disk space."},
		{none, nil, nil, 0, "no_subscriber: The message had no recipient. It is unknown"},
		{one, records{matched(0)}, nil, 0, "no_subscriber: No subscription took"},
		{publish(), records{message(journal.Routed, "", reason(recording.NoSubscriber))}, nil, 0, "no_subscriber: The message had no recipient. It is unknown"},
		{publish(targets(1), reason(recording.Unconfirmed)), records{queued, delivered, acked}, nil, 1, "no acknowledgement. Delivered to sub and acknowledged."},
		{one, records{acked, delivered, queued}, nil, 1, "acknowledged: Delivered to sub and acknowledged."},
		{one, records{queued}, records{delivered, acked}, 1, "acknowledged: Delivered to sub and acknowledged."},
		{one, records{queued, delivered}, records{delivered}, 1, "unacknowledged: Delivered to sub and never acknowledged."},
		{one, records{queued, delivered, message(journal.Acknowledged, "sub", func(r *journal.Record) { r.Topic = "same/hash" })}, nil, 1, "unacknowledged:"},
		{one, records{message(journal.Delivered, "sub", only, func(r *journal.Record) { r.QoS = 0 })}, nil, 1, "delivered: Delivered to sub with QoS 0"},
		{one, records{queued, delivered, message(journal.Acknowledged, "sub", reason(recording.Rejected))}, nil, 1, "dropped: Delivered to sub and rejected"},
		{one, records{queued}, nil, 1, "queued: Queued for sub and not delivered since."},
		{one, records{queued}, records{message(journal.Expired, "sub")}, 1, "expired: Expired before it was delivered to sub."},
		{two, records{queued, delivered, acked, message(journal.Dropped, "full", only, reason(recording.InboxFull))}, nil, 2,
			"dropped: Dropped for full. The subscriber's queue was full. Delivered to sub and acknowledged."},
		{one, records{matched(30), message(journal.Queued, "", summary(30)), message(journal.Delivered, "", summary(20))}, nil, 30, "summarized:"},
		{one, records{queued, message(journal.Delivered, "", summary(1))}, nil, 1, "Meant for sub, which the journal does not follow"},
		{one, records{queued}, records{busy(1)}, 1, "summarized:"},
		{one, records{queued}, records{busy(2)}, 1, "queued:"},
		{one, records{queued, delivered, acked, busy(1)}, nil, 1, "acknowledged: Delivered to sub and acknowledged."},
		{one, records{share, message(journal.Delivered, "crashed", forShare)}, records{toMember, byMember}, 1,
			"acknowledged: Delivered to sub of $share/g/t and acknowledged. An attempt with crashed"},
		{two, records{share, queued, delivered, acked}, nil, 2, "queued: Queued for $share/g/t"},
		{two, records{share, queued, toMember, byMember}, nil, 2, "queued: Queued for sub"},
		{publish(targets(1), flags(journal.Retain)), records{share, delivered, acked}, nil, 2, "queued: Queued for $share/g/t"},
		{publish(targets(0), flags(journal.Retain), reason(recording.NoSubscriber)), nil, records{delivered, acked}, 1, "Delivered to sub and acknowledged."},
	})
}

func TestIncompleteRecordsAreUncertain(t *testing.T) {
	queued, acked := message(journal.Queued, "sub", only), message(journal.Acknowledged, "sub")
	queueLoss := journal.Record{Kind: journal.Dropped, Client: "sub", Reason: recording.SessionEnded, Flags: journal.Summary | journal.Tallied, Count: 500}
	one, old := publish(targets(1)), func(r *journal.Record) { r.Flags = 0 }
	checkFates(t, true, []fateCase{
		{one, nil, nil, 0, "unknown: The node accepted the message, but no delivery is recorded."},
		{one, records{message(journal.Delivered, "sub", only, reason(recording.Untracked))}, nil, 1, "delivered:"},
		{one, records{queued}, records{queueLoss}, 1, "may include this one. The session ended"},
		{publish(targets(2)), records{queued, acked}, nil, 1, "every copy"},
		{publish(), records{queued, acked}, nil, 1, "every copy"},
		{one, records{matched(2), message(journal.Queued, "sub", flags(journal.NewCopy)), acked}, nil, 2, "every copy"},
		{publish(old), records{queued, acked}, nil, 1, "older version"},
		{publish(targets(1), flags(journal.Retain)),
			records{message(journal.Queued, "$share/g/t", shareQueue, only), message(journal.Acknowledged, "sub", old)}, nil, 2, "older version"},
	})
}

func TestDropsBetweenLeaders(t *testing.T) {
	queued := message(journal.Queued, "sub", only, func(r *journal.Record) { r.Sequence = 5 })
	for upTo, uncertain := range map[uint64]bool{4: false, 5: true} {
		unwatched := journal.Record{Kind: journal.Unwatched, Client: "sub", Sequence: upTo}
		checkFates(t, uncertain, []fateCase{{publish(targets(1)), records{queued}, records{unwatched}, 1, "queued:"}})
	}
}

func TestQueuedIsUncertainWithoutALeader(t *testing.T) {
	for shard, uncertain := range map[uint32]bool{1: false, 2: true} { // only shard 1 has a leader
		queued := message(journal.Queued, "sub", only, func(r *journal.Record) { r.Shard = shard })
		checkFates(t, uncertain, []fateCase{{publish(targets(1)), records{queued}, nil, 1, "queued:"}})
	}
}

func TestGoodOutcomeWhileNodeIsDown(t *testing.T) {
	for _, c := range []struct {
		publish   journal.Record
		uncertain bool
	}{{publish(targets(1)), false}, {publish(targets(2)), true}, {publish(targets(1), flags(journal.Retain)), true}} {
		inRig(t, func(t *testing.T, r *rig) {
			r.members = func() []member { return []member{{id: "n1"}, {id: "n2"}, {"n3", "the node is down"}} }
			f := r.fateOf(t, c.publish, records{message(journal.Delivered, "sub", only), message(journal.Acknowledged, "sub")}, nil)
			if f.Outcome != view.OutcomeAcknowledged || f.Uncertain != c.uncertain {
				t.Errorf("got %+v for %+v", f, c.publish)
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
			f := r.fateOf(t, publish(targets(1)), records{message(journal.Delivered, "sub", only)}, nil)
			if f.Outcome != view.OutcomeUnacknowledged || !f.Uncertain || f.Problem || !strings.Contains(f.Cause, want) {
				t.Errorf("got %+v, want a doubt because %s", f, want)
			}
		})
	}
}
