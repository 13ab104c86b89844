package checker

// These kinds describe streams, declared queues and delayed messages. Only the rules I42 to I51 and I54 to I56 read them.
// Publisher, Topic and Seq identify a message. The End of a delivery is when the client acknowledged it, or 0.
const (
	// StreamCreated has the filter in Topic and the maximum age in Keep.
	StreamCreated Kind = "stream-created"
	// QueueCreated has the filter in Topic and the delivery limit in Count. Clean says that the queue is deleted
	// before the end of the run. A consumer group names its stream and its start.
	QueueCreated Kind = "queue-created"
	// Produced is a publish of a persistent session, under its real topic. Count is the number of resends.
	Produced Kind = "produced"
	// ReaderStarted lasts from a client's first SUBSCRIBE to a stream until a SUBACK. Topic is its filter.
	ReaderStarted Kind = "reader-started"
	// Replayed is a delivery from a stream. Count is the gap that it announces.
	Replayed Kind = "replayed"
	// GapTold is the notice of a gap. It covers Count positions, of which Position is the last.
	GapTold Kind = "gap-told"
	// Jumped says that since the latest restore, the message at Offset of a partition has Position.
	Jumped Kind = "jumped"
	// ReaderLeft means that the broker has closed a reader's connection after a DISCONNECT.
	ReaderLeft Kind = "reader-left"
	// ReaderDrained means that a reader has had the time to reach the end of its stream.
	ReaderDrained Kind = "reader-drained"
	// WorkerJoined precedes each CONNECT of a worker.
	WorkerJoined Kind = "worker-joined"
	// WorkerLeft means that a worker is about to close its connection or, with Err, has lost it.
	WorkerLeft Kind = "worker-left"
	// Rewound is a request to rewind a consumer group. Without an End, its outcome is unknown.
	Rewound Kind = "rewound"
	// Retried is a request to retry a dead letter, with the fields of DeadLetter. Its outcome is unknown.
	Retried Kind = "retried"
	// Assigned is a delivery from a queue. Err is set if the worker crashed or hung on this job, or skipped it.
	// Code is that of the PUBACK, and End is taken before the PUBACK is written.
	Assigned Kind = "assigned"
	// Answered is a worker's answer to a job. It lasts until its PUBACK, which has the Code.
	Answered Kind = "answered"
	// Queued is a message that is in a queue at the end of the run, or before the queue is deleted.
	Queued Kind = "queued"
	// DeadLetter is a message that is a dead letter at the end of the run. Count is its number of failures.
	DeadLetter Kind = "dead-letter"
	// Released is the delivery of a delayed message to a persistent session that subscribes to all of them.
	Released Kind = "released"
	// Cancelled is a request to cancel a delayed message. Without an End, its outcome is unknown.
	Cancelled Kind = "cancelled"
	// Backfilled is a backfill that has completed, or failed with Err.
	Backfilled Kind = "backfilled"
)

// These are the values of StreamFields.From that are not times. Exact starts at Position in Partition, and at
// position 1 in the other partitions.
const (
	Earliest = 0
	Latest   = -1
	Exact    = -2
)

// StreamFields are the additional fields of the kinds above.
type StreamFields struct {
	Name  string `json:"name,omitempty"` // of the stream
	Queue string `json:"queue,omitempty"`
	// Dedup says that a stream or a queue has a deduplication window that covers the whole run.
	Dedup bool `json:"dedup,omitempty"`

	// ID is the flotilla-id of a message, and Delay its delay in seconds.
	ID    string `json:"id,omitempty"`
	Delay uint32 `json:"delay,omitempty"`

	Partition int    `json:"part,omitempty"`
	Position  uint64 `json:"pos,omitempty"`
	// Offset is what a position would be without jumps.
	Offset uint64 `json:"offset,omitempty"`
	// Time is the publish time by the broker's clock. From is where a reader or a backfill starts, and a backfill
	// ends before To. All are Unix microseconds.
	Time int64 `json:"time,omitempty"`
	From int64 `json:"from,omitempty"`
	To   int64 `json:"to,omitempty"`
	// Positions replaces From for a group that starts at an exact position in each partition.
	Positions map[int]uint64 `json:"positions,omitempty"`

	// Rules belongs to QueueCreated. Without it, the queue follows the rules from before feature level 20.
	Rules *QueueRules `json:"rules,omitempty"`
	// Attempt is the flotilla-attempt of a delivery, or 0. Nth counts the deliveries of its connection.
	Attempt uint32 `json:"attempt,omitempty"`
	Nth     int    `json:"nth,omitempty"`
	// Reason says why a message is a dead letter.
	Reason string `json:"reason,omitempty"`

	// AnswerTopic names a delivery of a queue with explicit answers. Answer is the payload of an answer, and NoCodes
	// says that its worker uses MQTT 3.1.1.
	AnswerTopic string `json:"reply,omitempty"`
	Answer      string `json:"answer,omitempty"`
	NoCodes     bool   `json:"nocodes,omitempty"`
}

// QueueRules are the options of a queue or a group. If its jobs can expire, it must keep them as dead letters.
type QueueRules struct {
	Prefetch int `json:"prefetch,omitempty"`
	// AckTimeout and RetryDelay are seconds. RetryDelay is 0 only if the queue counts no attempts.
	AckTimeout         uint32 `json:"timeout,omitempty"`
	RetryDelay         uint32 `json:"retry,omitempty"`
	HashTopic          bool   `json:"hash,omitempty"`
	DeadLetterRejected bool   `json:"rejected,omitempty"`

	// Explicit says that workers answer their jobs. If the queue is Keyed, its order key is the topic level KeyLevel,
	// or the whole topic for 0.
	Explicit bool `json:"explicit,omitempty"`
	Keyed    bool `json:"keyed,omitempty"`
	KeyLevel int  `json:"keylevel,omitempty"`
	// AcrossTopics says that a publisher's jobs of one key keep their order whatever their topics.
	AcrossTopics bool `json:"across,omitempty"`
	// Prompt says that a healthy broker reads an answer at once, which a busy machine cannot promise.
	Prompt bool `json:"prompt,omitempty"`
}

// StreamCounts says how many cases the rules I42 to I51 and I54 to I56 have checked.
type StreamCounts struct {
	Stored       int // messages that had to be in a stream, and were
	Deduplicated int // those of them whose ID was published more than once
	Resumed      int // times that a reader continued in a partition on another node
	Seeks        int // times that a reader started in the middle of a partition
	Gaps         int // announced gaps
	Done         int // finished jobs
	Reassigned   int // those of them on which a worker had failed
	Dead         int // dead letters that reached the delivery limit
	Delayed      int // delayed messages that arrived
	Cancelled    int // delayed messages that were cancelled
	Backfilled   int // messages that only a backfill can have queued

	Rejected  int // dead letters that a worker rejected
	Expired   int // dead letters that expired
	Saturated int // times that a worker held exactly the prefetch
	Retries   int // pairs of attempts with a retry delay between them
	Alone     int // last attempts that had to be alone
	Ordered   int // deliveries that had to follow another job of their topic
	Moved     int // times that a topic moved to another worker
	Fed       int // messages that a group had to get, and got
	Refed     int // messages that it got again after a rewind
	Withheld  int // messages from before the start of a group

	Answered  int // jobs whose "done" has counted
	Void      int // answers that were acknowledged with 0x10
	Postponed int // pairs of deliveries with a "retry" between them
	Exhausted int // dead letters with explicit answers that reached the delivery limit
	Refused   int // dead letters after a "reject"
	Keyed     int // times that a delivery had to wait for another job of its key
}
