package view

import "time"

// DelayedMessage is a publish to $delayed/SECONDS/TOPIC that is not published yet. Its Topic is the real topic.
type DelayedMessage struct {
	ID       string    `json:"id" doc:"Opaque ID for cancelling the message."`
	DueAt    time.Time `json:"due_at" doc:"The message is not published before this time."`
	Retain   bool      `json:"retain"`
	Held     bool      `json:"held,omitempty" doc:"The message is due, and waits for space in a queue."`
	ClientID string    `json:"client_id,omitempty" doc:"The publisher's client ID."`
	Username string    `json:"username,omitempty" doc:"The publisher's user name."`
	StoredMessage
}

// DelayedSelector selects the delayed messages that match all of its fields that are not empty.
type DelayedSelector struct {
	// Filter is a topic filter for the real topic.
	Filter string
	// ClientID and Username are those of the publisher.
	ClientID, Username string
	// MessageID is StoredMessage.MessageID, which is the publisher's own flotilla-id if it has sent one.
	MessageID string
}

// CancelledDelayed is the result of one step of cancelling delayed messages.
type CancelledDelayed struct {
	DryRun     bool   `json:"dry_run"`
	Count      int    `json:"count" doc:"The messages that this request has cancelled, or with dry_run would cancel."`
	NextCursor string `json:"next_cursor,omitempty" doc:"More messages may match: repeat the request with this cursor."`
}
