package planted

// streamBugs each break a guarantee of streams, declared queues or delayed messages.
func streamBugs() []bug {
	by := []simRun{seedsFrom(4)}
	return []bug{
		{name: "stream-append-skipped", does: "a shard acknowledges one message in 16 without appending it to its stream", by: by},
		{name: "stream-cursor-ahead", does: "a reader's stored cursor passes messages that it has not acknowledged", by: by},
		{name: "dead-letter-lost", does: "a job that reaches the delivery limit does not become a dead letter", by: by},
		{name: "delayed-early", does: "a delayed message is published after half of its delay", by: by},
	}
}
