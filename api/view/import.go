package view

import "time"

// Import is a part of another broker's retained messages and sessions, or of a backup.
type Import struct {
	Source  string        `json:"source" minLength:"1" maxLength:"256" doc:"Identifies the data, for example by a hash of its file. Each entry of a source is imported at most once."`
	DryRun  bool          `json:"dry_run,omitempty" doc:"Check the entries without changing anything."`
	Entries []ImportEntry `json:"entries" maxItems:"2000"`

	FromBackup bool `json:"from_backup,omitempty" doc:"The entries come from a backup of Flotilla. Streams, queues, partitions, readers and shared subscriptions need this. A session without a user name then belongs to an anonymous client."`
	NewTenant  bool `json:"new_tenant,omitempty" doc:"With dry_run, check the entries for an empty tenant without quotas."`

	Copy *ImportCopy `json:"copy,omitempty" doc:"Refuse the request if the ACL protects this copy less than its original."`
}

// ImportCopy describes restored data that gets another name, in the terms of ACL rules.
type ImportCopy struct {
	Original string `json:"original" minLength:"1" maxLength:"65535" doc:"A topic filter for retained messages, $share/NAME/# or $stream/NAME/#."`
	Prefix   string `json:"prefix" minLength:"1" maxLength:"65535" doc:"The levels before the copied topics, $share/NAME or $stream/NAME."`
}

// ImportEntry has exactly one of its optional members.
type ImportEntry struct {
	Number   uint32         `json:"number" maximum:"16777215" doc:"The position of the entry in its source."`
	Retained *ImportMessage `json:"retained,omitempty"`
	Session  *ImportSession `json:"session,omitempty"`

	Stream    *ImportStream    `json:"stream,omitempty"`
	Queue     *ImportQueue     `json:"queue,omitempty"`
	Partition *ImportPartition `json:"partition,omitempty"`
}

// ImportSession is an offline session. One with a long queue is repeated in consecutive requests, each time with
// the next messages.
type ImportSession struct {
	ClientID      string            `json:"client_id"`
	Username      string            `json:"username,omitempty" maxLength:"65535" doc:"Without one, the session belongs to the first client that resumes it."`
	ExpiryS       uint32            `json:"expiry_s" minimum:"1" doc:"The session expiry interval. 4294967295 means never."`
	RemainingS    uint32            `json:"remaining_s,omitempty" doc:"What is left of the interval."`
	Subscriptions []NewSubscription `json:"subscriptions,omitempty"`
	Messages      []ImportMessage   `json:"messages,omitempty" maxItems:"10000"`
	TotalMessages uint64            `json:"total_messages,omitempty" doc:"The number of messages in all requests, to check the limit in advance."`
	TotalBytes    uint64            `json:"total_bytes,omitempty" doc:"The size of those messages."`
	Continues     bool              `json:"continues,omitempty" doc:"An earlier request has begun this session."`
	More          bool              `json:"more,omitempty" doc:"A later request continues this session."`
	Readers       []ImportReader    `json:"readers,omitempty" doc:"Its subscriptions to streams."`
}

// The states of an ImportMessage that is in flight.
const (
	ImportSent     = "sent"
	ImportReceived = "received"
	ImportInbound  = "inbound"
)

// ImportMessage is a retained message, or a message of a session.
type ImportMessage struct {
	Topic          string  `json:"topic"`
	Payload        []byte  `json:"payload_base64,omitempty"`
	Properties     []byte  `json:"properties_base64,omitempty" doc:"The MQTT 5 properties that are forwarded, encoded as in a packet, without their length."`
	QoS            byte    `json:"qos,omitempty" maximum:"2"`
	Retain         bool    `json:"retain,omitempty"`
	ExpiryS        *uint32 `json:"expiry_s,omitempty" doc:"What is left of the message expiry interval."`
	Publisher      string  `json:"publisher,omitempty" maxLength:"65535" doc:"The client ID of the publisher."`
	Number         uint32  `json:"number,omitempty" doc:"Required in a session or a partition, where it must grow from 1."`
	SubscriptionID uint32  `json:"subscription_id,omitempty" maximum:"268435455"`
	State          string  `json:"state,omitempty" enum:"sent,received,inbound" doc:"A message in flight awaits the client's PUBACK or PUBREC (sent), PUBCOMP (received) or PUBREL (inbound)."`
	PacketID       uint16  `json:"packet_id,omitempty" doc:"Required with a state."`

	PublishedAt time.Time `json:"published_at,omitzero" doc:"The default is the time of the import."`
	ID          []byte    `json:"id_base64,omitempty" doc:"The 16 bytes of the message ID."`
	Username    string    `json:"username,omitempty" maxLength:"65535" doc:"The user name of the publisher."`
	StreamPlace uint64    `json:"stream_place,omitempty" doc:"For a consumer group's message, its position in the stream times 64, plus the partition."`
	DueMS       uint64    `json:"due_ms,omitempty" maximum:"42949669000" doc:"The time until a delayed message is published."`
	Reason      string    `json:"reason,omitempty" enum:"delivery_limit,expired,overflow,too_large,denied,rejected,unconfirmed" doc:"Why the message is a dead letter."`
	Failures    uint32    `json:"failures,omitempty" doc:"The failed attempts of a dead letter."`
	DeadAtMS    int64     `json:"dead_at_ms,omitempty" minimum:"0" doc:"When the message became a dead letter, in Unix milliseconds."`
	Worker      string    `json:"worker,omitempty" maxLength:"256" doc:"The client ID that had a dead letter last."`
	Detail      string    `json:"detail,omitempty" maxLength:"256" doc:"The reason with which a worker has rejected a dead letter."`
}

// The outcomes of an ImportEntry.
const (
	ImportCreated  = "created"
	ImportKept     = "kept"
	ImportRepeated = "repeated"
	ImportRefused  = "refused"
)

// Imported is the response to an Import.
type Imported struct {
	Results []ImportResult `json:"results" doc:"One for each entry, in the same order."`
	Quotas  []ImportQuota  `json:"quotas,omitempty"`
}

// ImportResult says what has become of an entry, or would in a dry run.
type ImportResult struct {
	Outcome              string   `json:"outcome" enum:"created,kept,repeated,refused" doc:"kept means that the cluster has its own message, session, stream or queue, and repeated that an earlier request has handled the entry."`
	Subscriptions        int      `json:"subscriptions,omitempty" doc:"How many were added."`
	Messages             int      `json:"messages,omitempty" doc:"How many were added."`
	RefusedSubscriptions int      `json:"refused_subscriptions,omitempty"`
	RefusedMessages      int      `json:"refused_messages,omitempty"`
	Problems             []string `json:"problems,omitempty" doc:"Why the entry was refused, why each subscription or message was left out, or why each consumer group cannot read a finished stream."`
	ShortenedBy          string   `json:"shortened_by,omitempty" doc:"The setting that makes the entry expire earlier."`
	LastNumber           uint32   `json:"last_number,omitempty" doc:"A partition or session already had the messages up to this number."`
	StreamID             string   `json:"stream_id,omitempty" doc:"The ID of the stream that has the name, in hexadecimal."`
	Timeline             uint32   `json:"timeline,omitempty" doc:"The timeline of that stream."`
	FirstPosition        uint64   `json:"first_position,omitempty" doc:"If that stream is a copy with new positions, the position of the first imported message in each partition."`

	DeniedSubscriptions int    `json:"denied_subscriptions,omitempty" doc:"How many of the added subscriptions the ACL removes when the client connects, on the listener that allows it the most."`
	DeniedMessages      int    `json:"denied_messages,omitempty" doc:"How many of the added messages the ACL then drops."`
	FirstDenied         string `json:"first_denied,omitempty" doc:"The first filter or topic among these."`
}

// ImportQuota compares the entries of a request with a limit of their tenant.
type ImportQuota struct {
	Name   string `json:"name"`
	Needed uint64 `json:"needed"`
	Free   uint64 `json:"free" doc:"Before the request."`
}
