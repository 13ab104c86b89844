package planted

// streamBugs each break a guarantee of streams, declared queues or delayed messages.
func streamBugs() []bug {
	by := []simRun{seedsFrom(4)}
	return []bug{
		{name: "stream-append-skipped", does: "a shard acknowledges one message in 16 without appending it to its stream", by: by},
		{name: "stream-cursor-ahead", does: "a reader's stored cursor passes messages that it has not acknowledged", by: by},
		{name: "dead-letter-lost", does: "a job that reaches the delivery limit does not become a dead letter", by: by},
		{name: "dead-letter-unchecked", does: "a dead letter is delivered to a worker that may not read its original topic",
			by: []simRun{operated(5, 44), {test: "TestDeadLetterNeedsItsOriginalTopic_I30", room: "cluster/internal/control/access"}}},
		{name: "attempt-uncounted", does: "a failed attempt of a job is not counted", by: by},
		{name: "last-attempt-not-alone", does: "the last attempt of a job that has never timed out runs beside other jobs",
			by: []simRun{{test: "TestLastAttemptRunsAlone", room: "raftfsm/state"}, seedsFrom(4)}},
		{name: "topic-moves-in-flight", does: "hash_topic gives a topic to another worker while it has unfinished jobs", by: by},
		{name: "prefetch-ignored", does: "a worker gets more jobs than the prefetch", by: by},
		{name: "puback-finishes-job", does: "a PUBACK finishes a job of a queue with explicit answers", by: by},
		{name: "answer-waits-for-quota", does: "a worker's answer waits for the rate limits, and its job times out meanwhile",
			by: []simRun{operated(8, 87), {test: "TestAnswerPassesTheRateLimits_I55", room: "cluster/internal/admin"}}},
		{name: "key-jobs-do-not-wait", does: "a job does not wait for the earlier ones of its order key", by: by},
		{name: "order-key-per-topic", does: "a publisher's jobs of one order key keep their order only within a topic",
			by: []simRun{operated(4, 63), {test: "TestOrderKeyHoldsAcrossTopics_I56", room: "cluster/internal/admin"}}},
		{name: "group-skips", does: "a consumer group passes over messages of its stream", by: by},
		{name: "positions-by-tenant-id", does: "the streams of a tenant that is created again reuse the positions of its predecessor",
			by: []simRun{operated(1, 10), {test: "TestRecreatedTenantReusesNoPosition_I43", room: "cluster/internal/admin"}}},
		{name: "delayed-early", does: "a delayed message is published after half of its delay", by: by},
	}
}
