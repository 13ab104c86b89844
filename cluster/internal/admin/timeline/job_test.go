package timeline

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
)

func TestOnlyDoneFinishesAJob(t *testing.T) {
	job, one := flags(journal.Job), publish(targets(1))
	queued := message(journal.Queued, "$share/g/t", shareQueue, only, job)
	sent, received := message(journal.Delivered, "w", forShare, job), message(journal.Acknowledged, "w", forShare, job)
	end := func(why string) journal.Record { return message(journal.Attempt, "w", forShare, job, reason(why)) }
	done, retry := end(recording.JobDone), end(recording.JobRetry)
	dead := message(journal.Dropped, "w", forShare, reason(recording.DeadLetter), func(r *journal.Record) { r.Detail = "delivery_limit" })
	retried := message(journal.Queued, "$share/g/t", shareQueue, job, reason(recording.Retried))
	purged := message(journal.Dropped, "$share/g/t", shareQueue, reason("purged"))
	checkFates(t, false, []fateCase{
		{one, records{queued}, nil, 1, "queued: Queued for $share/g/t"},
		{one, records{queued, sent, received}, nil, 1, "unanswered: Delivered to w of $share/g/t, which has not answered."},
		{one, records{queued, sent, received}, records{done}, 1, "acknowledged: Delivered to w of $share/g/t, which answered done."},
		{one, records{done, queued, sent}, nil, 1, "acknowledged:"},
		{one, records{queued, retry, sent, received}, nil, 1, "retrying: Waits for a retry after w of $share/g/t answered retry."},
		{one, records{queued, sent, end(recording.JobTimeout)}, nil, 1, "retrying: Waits for a retry after w of $share/g/t did not answer"},
		{one, records{queued, sent, retry, sent}, nil, 1, "which has not answered. The job has had 1 failed attempt."},
		{one, records{queued, sent}, records{end(recording.JobRelease)}, 1, "queued: Queued again after w"},
		{one, records{queued, end(recording.JobInterrupted)}, records{sent}, 1, "unanswered:"},
		{one, records{queued, sent, received, retry, dead}, nil, 1, "dead_letter: Became a dead letter for w of $share/g/t at 20"},
		{one, records{queued, sent, retry, dead}, records{retried}, 1, "queued: Queued for $share/g/t"},
		{one, records{queued, sent, retry, dead}, records{retried, sent, done}, 1, "acknowledged:"},
		{one, records{queued, sent, retry, dead}, records{purged}, 1, "(delivery_limit). It was then deleted."},
		{ // without explicit answers, a PUBACK after the timeout finishes nothing either
			one, records{message(journal.Queued, "$share/g/t", shareQueue, only), dead, message(journal.Acknowledged, "w", forShare)},
			nil, 1, "dead_letter:",
		},
	})
	unwatched := journal.Record{Kind: journal.Unwatched, Client: "$share/g/t", Sequence: 1}
	leaderless := message(journal.Queued, "$share/g/t", shareQueue, only, job, func(r *journal.Record) { r.Shard = 2 })
	checkFates(t, true, []fateCase{
		{one, records{queued, sent, received}, records{unwatched}, 1, "changed its leader"},
		{one, records{leaderless, sent, received}, nil, 1, "would have recorded an answer"},
		{one, records{message(journal.Queued, "$share/g/t", shareQueue, only), sent, received}, nil, 1, "older version"},
	})
}
