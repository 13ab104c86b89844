package view

import "time"

// BackfillRequest is the body of POST /streams/{id}/backfill.
type BackfillRequest struct {
	Share  string     `json:"share" minLength:"1" maxLength:"65535" doc:"Name of the shared subscription that gets the messages."`
	Filter string     `json:"filter,omitempty" maxLength:"65535" doc:"Its topic filter. Required if several shared subscriptions have this name."`
	From   *time.Time `json:"from,omitempty" doc:"Earliest publish time. Defaults to the oldest message."`
	To     *time.Time `json:"to,omitempty" doc:"End of the range, exclusive. Defaults to now."`
}

// Backfill copies a time range of a stream into a shared subscription. It has the states of an Operation.
type Backfill struct {
	ID        string     `json:"id"`
	Stream    string     `json:"stream"`
	Share     string     `json:"share"`
	Filter    string     `json:"filter" doc:"Topic filter of the shared subscription."`
	From      *time.Time `json:"from,omitempty"`
	To        *time.Time `json:"to,omitempty"`
	State     string     `json:"state" doc:"running, done, failed or cancelled"`
	Waiting   string     `json:"waiting,omitempty" doc:"Why a running backfill is paused."`
	Error     string     `json:"error,omitempty"`
	Read      uint64     `json:"read" doc:"Messages of the stream that have been read."`
	Total     uint64     `json:"total" doc:"Messages to read."`
	Queued    uint64     `json:"queued" doc:"Messages that matched the filter and the range, and were queued."`
	Skipped   uint64     `json:"skipped,omitempty" doc:"The oldest messages, which retention removed while the backfill started."`
	Truncated bool       `json:"truncated,omitempty" doc:"The range starts before the oldest stored message, and retention has removed older ones."`
	StartedAt time.Time  `json:"started_at"`
	UpdatedAt time.Time  `json:"updated_at"`
}
