package view

// ConsumerGroup describes how a declared queue is fed from a stream.
type ConsumerGroup struct {
	Stream    string   `json:"stream"`
	Lag       uint64   `json:"lag" doc:"Messages that are unread in the stream, whether or not they match the filter, plus the queued ones."`
	Missed    uint64   `json:"missed" doc:"Messages that retention removed before the group had read them, since its creation or last rewind."`
	Truncated bool     `json:"truncated,omitempty" doc:"The group started at a time before the oldest stored message, and retention has removed older ones."`
	Waiting   string   `json:"waiting,omitempty" doc:"Why the group does not read its stream. Absent if it only waits for workers or for new messages."`
	Positions []uint64 `json:"positions" nullable:"false" doc:"The next unread position in each partition of the stream. Empty if the stream is deleted or unavailable."`
}

// GroupRewind is the body of POST /shares/{id}/rewind.
type GroupRewind struct {
	To string `json:"to" minLength:"1" maxLength:"2048" doc:"earliest, latest, a time in RFC 3339 or in Unix microseconds, or PARTITION:POSITION[,...]."`
}
