package view

import "time"

// The states of a Receipt. Only CommandPending can change.
const (
	CommandPending     = "pending"
	CommandDelivered   = "delivered"
	CommandUndelivered = "undelivered"
	CommandUnconfirmed = "unconfirmed"
)

// Command is a message for one client. Payload and PayloadBase64 exclude each other.
type Command struct {
	Topic         string     `json:"topic" minLength:"1" doc:"The topic that the client sees. It needs no subscription."`
	Payload       string     `json:"payload,omitempty" doc:"The payload as text."`
	PayloadBase64 string     `json:"payload_base64,omitempty" doc:"The payload as base64, instead of payload."`
	Properties    Properties `json:"properties,omitzero" doc:"As for a publish. expiry_s is 1 day if omitted, and at most 30 days."`
}

// AddressedCommand is one item of POST /commands.
type AddressedCommand struct {
	Client string `json:"client" minLength:"1" doc:"Client ID."`
	ID     string `json:"id" minLength:"1" doc:"Command ID, unique for this client."`
	Command
}

// Receipt says what has become of a command.
type Receipt struct {
	Client     string     `json:"client" doc:"Client ID."`
	ID         string     `json:"id" doc:"Command ID."`
	Topic      string     `json:"topic,omitempty" doc:"Absent if the ID was cancelled before any command had it."`
	State      string     `json:"state" enum:"pending,delivered,undelivered,unconfirmed" doc:"Only pending can change. The client never gets an undelivered command, and may have an unconfirmed one."`
	Reason     string     `json:"reason,omitempty" doc:"Why the command is undelivered or unconfirmed, such as cancelled, expired or no_session."`
	ReasonCode *byte      `json:"reason_code,omitempty" doc:"The code of the client's PUBACK, if it is delivered. With 128 or above, the client has refused it."`
	CreatedAt  time.Time  `json:"created_at"`
	ExpiresAt  *time.Time `json:"expires_at,omitempty"`
	EndedAt    *time.Time `json:"ended_at,omitempty" doc:"When the state became final."`
}

// CommandResult is the response to one item of POST /commands.
type CommandResult struct {
	Status  int      `json:"status" doc:"The status that a PUT would have had: 201 if new, 200 for a repeat, and otherwise that of the problem."`
	Receipt *Receipt `json:"receipt,omitempty"`
	Problem *Problem `json:"problem,omitempty"`
}
