package view

// ImportStream creates a stream that takes the source's messages instead of publishes, and has no readers.
type ImportStream struct {
	NewStream
	TotalBytes uint64 `json:"total_bytes,omitempty" doc:"The size of its messages, which a dry run compares with the quota."`
	Finish     bool   `json:"finish,omitempty" doc:"All partitions are imported, so the stream starts to store publishes."`
	Renamed    bool   `json:"renamed,omitempty" doc:"It or its tenant has another name in the backup. If an earlier stream may have had the new name, the messages get new positions."`

	Original *OriginalStream `json:"original,omitempty" doc:"The stream in the backup, if it has the same name. Its readers and consumer groups continue at their positions."`
}

// OriginalStream identifies a stream in a backup.
type OriginalStream struct {
	ID       string `json:"id" pattern:"^[0-9a-f]{1,16}$" doc:"Its ID in hexadecimal."`
	Timeline uint32 `json:"timeline,omitempty" maximum:"4294901759" doc:"The latest timeline of its partitions."`
}

// ImportQueue creates a shared subscription for the source's messages.
type ImportQueue struct {
	NewQueue
	Undeclared bool             `json:"undeclared,omitempty" doc:"It is not a declared queue."`
	KeepS      uint32           `json:"keep_s,omitempty" doc:"Seconds that an undeclared one is kept without members. With 0, it lasts until a member has joined and left."`
	Positions  []ImportPosition `json:"positions,omitempty" maxItems:"64" doc:"Instead of from: where a consumer group starts in each partition of its stream."`
	TotalBytes uint64           `json:"total_bytes,omitempty" doc:"The size of its messages, which a dry run compares with the quota."`

	Reserve bool `json:"reserve,omitempty" doc:"The queue needs an ACL rule for its name if the default denies."`
}

// ImportPosition is a place in a partition of a stream.
type ImportPosition struct {
	Timeline uint32 `json:"timeline,omitempty" doc:"Grows with each restore and recovery of the stream."`
	Offset   uint64 `json:"position"`
}

// The kinds of ImportPartition.
const (
	ImportIntoStream      = "stream"
	ImportIntoDelayed     = "delayed"
	ImportIntoQueue       = "queue"
	ImportIntoDeadLetters = "dead_letters"
)

// ImportPartition has the next messages for one partition of the delayed messages, or of a stream or a queue that the
// same source has created.
type ImportPartition struct {
	Kind       string          `json:"kind" enum:"stream,delayed,queue,dead_letters"`
	Name       string          `json:"name,omitempty" maxLength:"65535"`
	Filter     string          `json:"filter,omitempty" maxLength:"65535" doc:"The filter of a queue."`
	Partition  uint16          `json:"partition,omitempty" maximum:"63"`
	Partitions uint16          `json:"partitions" minimum:"1" maximum:"64"`
	Base       uint64          `json:"base,omitempty" doc:"In a stream, the offset of a message is base plus its number, so the numbers must be consecutive. It is also the position, unless there is a numbering."`
	Numbering  []byte          `json:"numbering_base64,omitempty" maxLength:"65536" doc:"Where the stream's positions jump, as a backup stores it."`
	Messages   []ImportMessage `json:"messages,omitempty" maxItems:"10000"`

	Forks []ImportPosition `json:"forks,omitempty" maxItems:"1000" doc:"In a stream with an original, the offset at which each timeline of that one ends. The last also stands for all later timelines. With the offset 0, only the readers of its own timelines start again."`
}

// ImportReader is a session's subscription to a stream.
type ImportReader struct {
	NewSubscription
	Cursor string `json:"cursor" maxLength:"2048" doc:"The reader's position, as a backup stores it."`
}

// RestoreCheck is the body of POST /restore/check.
type RestoreCheck struct {
	Header []byte `json:"header_base64" doc:"The beginning of the backup, at least its header."`
	Size   int64  `json:"size" minimum:"0" doc:"The size of the whole backup in bytes."`
}
