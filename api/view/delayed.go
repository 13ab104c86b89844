package view

import "time"

// DelayedMessage is a publish to $delayed/SECONDS/TOPIC that is not due yet. Its Topic is the real topic.
type DelayedMessage struct {
	ID     string    `json:"id" doc:"Opaque ID for cancelling the message."`
	DueAt  time.Time `json:"due_at" doc:"The message is not published before this time."`
	Retain bool      `json:"retain"`
	StoredMessage
}
