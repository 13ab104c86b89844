package command

// NeverExpires is the session expiry interval that means no expiry.
const NeverExpires = 0xFFFFFFFF

// Publish adds a message to what this shard holds of it: the inboxes of its
// durable sessions, its shares, its retained messages.
// Results: OK (stored somewhere), NoMatch, Duplicate (the origin key was applied
// before), Full (a new retained topic past the limit; inboxes have it nevertheless),
// StaleEpoch (see Epoch; inboxes have it nevertheless).
type Publish struct {
	Tenant string
	// Message is an encoded Message (Message.Append). The same bytes go to all
	// shards, and are what the machine stores.
	Message []byte
	Flags   PublishFlags
	// Origin is set (Shard > 0) for a message that a shard originated.
	Origin OriginKey
	// Epoch, if it is not 0, is that of the connection that sent a message to be retained. If
	// the shard has retained messages of a later one of the same client, this one
	// changes nothing retained: a lane sends again until it is heard, perhaps long after its
	// client has sent the message over another gateway, and newer ones behind it. 0,
	// as in older logs: whatever comes last stays.
	Epoch uint64
	// Share, if set, is the key of the only shared queue that gets the message. The results are then OK, NoMatch, or
	// Full if the queue is a quarter full. Admitted skips that check, and other flags are ignored. It needs feature level 17.
	Share string
	// Key, with Relay, makes a repeat change nothing. The result is then Duplicate, with the Gate of the first publish
	// and its PublishedAt as Receipt.CreatedAt, or Occupied if the content differs. It needs feature level 26.
	Key *PublishKey
}

// PublishKey is the idempotency key of a publish.
type PublishKey struct {
	// Hash covers the key, its caller and the topic, and Content the rest of the message.
	Hash    [16]byte
	Content uint64
}

// PublishFlags say which kinds of targets a shard has for a message.
type PublishFlags uint32

// The flags of Publish.
const (
	ToInboxes  PublishFlags = 1
	ToShares   PublishFlags = 2
	ToRetained PublishFlags = 4
	// ToInboxesQoS0: what ToInboxes says holds for a message of QoS 0, too. It is delivered with QoS 0, but
	// waits for sessions that are offline.
	ToInboxesQoS0 PublishFlags = 8
	// KeepParked: a share that is full drops what waits longest and leaves the rest where it waits. Without,
	// as in older logs, it hands out anew what waits for members that have no room.
	KeepParked PublishFlags = 16
	// DropFew: an inbox or share that is far above its limits, as they were lowered, comes down over several
	// publishes. Without, as in older logs, the next one drops all that is too much.
	DropFew PublishFlags = 32
	// HandOver marks an originated message that the shard of its topic relays. It needs feature level 19, as do the next two.
	HandOver PublishFlags = 1 << 6
	// ToConnected is ToInboxesQoS0 for connected sessions only. From feature level 26 it makes weak entries.
	ToConnected PublishFlags = 1 << 7
	// Unstreamed marks a relayed QoS 0 message that a limit keeps out of the streams.
	Unstreamed PublishFlags = 1 << 8
	// StopAtRefusal refuses a relayed message if the shard has refused one with this flag from the same connection.
	// It is ignored below feature level 19.
	StopAtRefusal PublishFlags = 1 << 9
	// Relay makes the shard of the topic originate the message for the subscribers elsewhere. The result is OK
	// with Gate, or Full if a limit refuses the whole publish. It needs feature level 14.
	Relay PublishFlags = 1 << 10
	// Admitted exempts a message from the shard's limits on retained messages, from feature level 14. A gateway has
	// checked the limits, and the publish can no longer be refused.
	Admitted PublishFlags = 1 << 11
	// Delayed marks an originated message whose delay has passed. Its key has the topic instead of a client ID.
	Delayed PublishFlags = 1 << 13
	// Streamed marks a relayed or originated message that a stream may match. If it expires before it is routed, it
	// gets OnlyStreams instead of being dropped. Both need feature level 17.
	Streamed PublishFlags = 1 << 14
	// OnlyStreams marks an expired message. It limits ToShares to streams and, from feature level 20, to dead letters.
	OnlyStreams PublishFlags = 1 << 15
	// Direct marks a relayed QoS 0 message that enters no session queue. The relaying shard sets it and Deferred at
	// feature level 25. Its records use the bits 16 to 18 and 22 for other purposes.
	Direct PublishFlags = 1 << 19
	// Deferred marks a relayed message that its shard has not queued for its own subscribers, because it would have
	// overtaken an earlier one. The leader routes it to that shard as to any other.
	Deferred PublishFlags = 1 << 20
	// KeepQueued prevents Direct. Only version 0.6.0 proposes it.
	KeepQueued PublishFlags = 1 << 21
)

// Will is what a session publishes when its connection ends badly.
type Will struct {
	// Message is an encoded Message.
	Message []byte
	// DelayS is the will delay in seconds.
	DelayS uint32
}

// Connect makes a connection the owner of a session.
// Result OK: Epoch, Present, ExpiryS (as granted), Prev, Subs, AwaitingRelease,
// Replays (all that are not at their end), Index. WrongUser (see SameUser): nothing
// changed. StaleEpoch (see Since): nothing changed; Epoch is the highest of the shard.
// Occupied (see AskFirst): nothing changed; Prev.
type Connect struct {
	Key         SessionKey
	Node        NodeID
	Incarnation uint64
	// Token is a random number of the connection, kept for diagnosis.
	Token      uint64
	CleanStart bool
	// ExpiryS is the session expiry interval in seconds; 0 ends the session with
	// its connection, NeverExpires keeps it. The machine caps it.
	ExpiryS    uint32
	ReceiveMax uint16
	// Version is the protocol version byte (3, 4, 5).
	Version  byte
	Username string
	// Will is armed if HasWill.
	HasWill bool
	Will    Will
	// ConnectedAt is the gateway's clock in unix ms, for operators and client events.
	ConnectedAt int64
	// SameUser: if the session exists, it must have the same user name.
	SameUser bool
	// ShareRoom bounds how many messages a share gives the session at a time, beside
	// its Receive Maximum. 0, as in older logs: 128.
	ShareRoom uint16
	// Since is one more than the highest epoch of the shard that the gateway knew when the client asked. If
	// the session has a higher one, its client has connected over another gateway since and has given this
	// one up: nothing changes. 0, as in older logs: whoever comes last has the session.
	Since uint64
	// KeepInbox: a durable session that is resumed with ExpiryS 0 has its inbox until its connection ends, so
	// that nothing is lost on the way to gateways that do not know of the change yet. false, as in older
	// logs: its messages take another way at once.
	KeepInbox bool
	// Released: the answer names what the client released on earlier connections and is still on its way to
	// be retained.
	Released bool
	// AskFirst: if another connection has the session, and its will would be sent now, nothing
	// changes, so that the gateway can ask how that connection ended.
	AskFirst bool
	// AskEnd, with AskFirst: nothing changes either if the session's client could have ended it with a
	// DISCONNECT of MQTT 5. false, as in older logs: a connection that is faster than that DISCONNECT finds
	// the session.
	AskEnd bool
	// DueWill: a will whose delay has passed is sent, though no Tick has come since. false, as in older logs:
	// it is forgotten.
	DueWill bool
	// MaxPacket is the client's Maximum Packet Size, or 0. Shards use it from feature level 14.
	MaxPacket uint32
	// SeparateCopies queues a message once for each Subscription Identifier that it matches, until the session's next
	// Connect. It needs feature level 18.
	SeparateCopies bool
	// AgeMS is how long before ConnectedAt the client opened the connection. It needs feature level 19, from which
	// Since also applies to a recent connection whose session has ended, and StaleEpoch comes with Result.AgeMS.
	AgeMS uint32
	// OpenedAt is when the client opened the connection, in ms on a monotonic clock of Node, or 0 if that is unknown.
	// It needs feature level 19.
	OpenedAt int64

	// The fields below need feature level 12.

	// SN marks an MQTT-SN connection, and adds Result.SN. Its session always has an inbox, because ExpiryS
	// is raised to at least 1. Without HasWill, a session that the same user resumes arms its kept will.
	SN bool
	// DropWill, with SN, deletes the kept will.
	DropWill bool
	// Wake takes over a sleeping or awake session of the same user, and keeps its will, expiry and topic IDs.
	// CleanStart, ExpiryS, the will and the Ask fields are ignored. Results: OK (see SNResult.Asleep),
	// NotAsleep, WrongUser, StaleEpoch.
	Wake bool

	// RefuseNew makes the result Full, and changes nothing, if the session would outlive its connection by more than
	// a second and the client ID has no persistent session yet. It needs feature level 25.
	RefuseNew bool
	// Grace lets the same user discard a will that is in its grace period, also with CleanStart. With PrevLost, which
	// says that the session's connection was lost with its node, the will of that connection counts as one.
	// From feature level 26, PrevLost also makes the session's shared subscriptions wait for a member.
	Grace    WillGrace
	PrevLost bool
}

// DisconnectReason says how a connection ended.
type DisconnectReason uint32

// The reasons of Disconnect.
const (
	DisconnectNormal   DisconnectReason = 1 // the will is discarded
	DisconnectWithWill DisconnectReason = 2 // v5: DISCONNECT 0x04
	DisconnectLost     DisconnectReason = 3 // closed without DISCONNECT
	DisconnectTakeover DisconnectReason = 4 // superseded; the old epoch changes nothing
	DisconnectKicked   DisconnectReason = 5 // closed by the broker; the will is sent
	// DisconnectUnanswered means that no CONNACK was sent. The will is discarded, and one that the CONNECT has
	// cancelled is pending again. Without ShardSettings.Guarantees it acts like DisconnectLost.
	DisconnectUnanswered DisconnectReason = 6
)

// Disconnect ends the connection of a session. Results: OK, StaleEpoch, UnknownSession.
type Disconnect struct {
	Ref    SessionRef
	Reason DisconnectReason
	// HasExpiry: v5 DISCONNECT carried a new session expiry interval.
	HasExpiry bool
	ExpiryS   uint32
	// SentTo is the highest inbox sequence that was sent to the client, 0 for none.
	SentTo uint64
	// TellLeft: shares that the session has left get back what it had of them and has not sent. false, as in
	// older logs: nobody does.
	TellLeft bool
	// Marks are from where on retained messages have reached the inbox, for all replays that the session has
	// not finished. Without, as in older logs, the next connection gets them twice.
	Marks []Mark
	// Cause and At are the reason and the time, in unix ms, of the client event. Cause also tells declared
	// queues whether the client has failed.
	Cause string
	At    int64

	// The fields below need feature level 12. Without either, an awake session returns to sleep.

	// SleepS, unless it is 0, puts an MQTT-SN session to sleep for so many seconds, or changes the duration of
	// its sleep. Reason is then ignored, and At should be set. Only the result OK means that the session
	// sleeps; Invalid means that it is not an MQTT-SN session.
	SleepS uint32
	// EndSleep disconnects a sleeping or awake session without publishing its will.
	EndSleep bool

	// Unfinished means that messages of the connection are still in flight. The shard names the connection to its
	// successors until a second Disconnect lacks this field. It needs feature level 25.
	Unfinished bool
	// Grace is set if the cluster has ended the connection.
	Grace WillGrace
}

// Mark is a moment in the history of a shard's retained messages: the first message id that was not given
// yet.
type Mark struct {
	Shard uint32
	ID    uint64
}

// Subscription is one filter of a session.
type Subscription struct {
	Filter            string
	QoS               byte
	NoLocal           bool
	RetainAsPublished bool
	RetainHandling    byte
	// ID is the v5 subscription identifier, 0 for none.
	ID uint32
	// Inbox, with QoS 0: a durable session goes on to get messages from its inbox, because the filter had a
	// higher QoS before. Where they come from does not change while nobody knows who has heard of it, so none
	// is lost (v5:MQTT-3.8.4-4).
	Inbox bool
	// Terms are for a shared filter only. The session keeps Identify, and the share keeps the others.
	Terms ShareTerms
	// Cursor is the position of a stream's reader, which shards only store. A Subscribe without one keeps the stored
	// cursor. It needs feature level 17.
	Cursor string
	// SuspendedAt is the Unsubscribe.At of a subscription that is suspended, or 0. Subscribe ignores it.
	SuspendedAt int64
}

// Subscribe adds or replaces subscriptions. Result OK: Codes (the granted QoS,
// or 0x97 past the subscription limit) and Existed per filter; Gate, if a filter is
// shared or there is no filter; Replays that begin, if Replay is set and the session is durable. Invalid: a filter is
// malformed, and nothing was applied. Else StaleEpoch, UnknownSession.
type Subscribe struct {
	Ref  SessionRef
	Subs []Subscription
	// Replay: the gateway hands retained messages to the inbox of a durable session
	// (command Replay). Without it, as in older logs, it sends them by itself.
	Replay bool
	// ShareRoom is that of Connect.
	ShareRoom uint16
	// RefuseNew answers 0x97 for the filters that the session does not have, if it outlives its connection by more
	// than a second. It needs feature level 25.
	RefuseNew bool
}

// Unsubscribe removes subscriptions. Result OK: Codes per filter (0x00 or 0x11).
type Unsubscribe struct {
	Ref     SessionRef
	Filters []string
	// Step, unless it is 0, makes the command a step in the suspension of the subscriptions. Result.Subs then lists those
	// that the session still has. Below feature level 26, every step removes them.
	Step SuspensionStep
	// At is the gateway's clock in unix ms, for Suspend. ShareRoom is that of Connect, for Resume.
	At        int64
	ShareRoom uint16
}

// SuspensionStep says what happens to subscriptions that the ACL denies, or allows again.
type SuspensionStep uint32

// The steps.
const (
	// Suspend keeps the subscriptions, which go on queueing messages. A shared one gets none, like an offline member.
	Suspend SuspensionStep = 1
	Resume  SuspensionStep = 2
	// Lapse removes them, like an Unsubscribe without a step.
	Lapse SuspensionStep = 3
)

// Ack is what a gateway learnt from the receiving client of a session.
// Results: OK, StaleEpoch, UnknownSession. Unknown sequences are ignored.
type Ack struct {
	Ref SessionRef
	// SentTo is the highest inbox sequence that was sent so far, 0 unknown.
	SentTo uint64
	// Done are acknowledged for good (PUBACK, PUBCOMP): they are removed.
	// Received got a PUBREC. Both are sorted and do not overlap within a list.
	Done     []Range
	Received []Range
	// Window, unless it is 0, replaces the ReceiveMax of the Connect: how many entries the connection may send
	// after SentTo. It needs feature level 9.
	Window uint16
	// ShareRoom, unless it is 0, replaces that of Connect and Subscribe for the shared subscriptions that the
	// session has now. It needs feature level 10.
	ShareRoom uint16
	// ClaimTo lets the connection send the shared QoS 2 entries up to this sequence. It needs feature level 14.
	ClaimTo uint64
	// Failure returns the entries in Done to their declared queues. Other entries are finished. It needs feature level 20.
	Failure Failure
	// Progress says that the client has acknowledged a message that bypasses the inbox, and that was sent before every
	// entry. It restarts the acknowledgement timeouts, from feature level 25.
	Progress bool
	// Commands removes device commands, and ends their receipts. It needs feature level 26.
	Commands []DeviceOutcome
}

// Receive originates an inbound QoS 2 message of a persistent session, and records its packet id. Without
// ShardSettings.Guarantees, it stores the message until Release instead. Results: OK or Duplicate (the id is in
// use), both with the message's origin sequence as Gate; Full, StaleEpoch, UnknownSession.
type Receive struct {
	Ref      SessionRef
	PacketID uint16
	// Message is an encoded Message.
	Message []byte
	// Streamed originates the message with the flag of that name.
	Streamed bool
	// Fingerprint is a hash of the message's content, or 0 if it is unknown. From feature level 19, the message is
	// new if the session holds its packet ID with another fingerprint.
	Fingerprint uint64
	// Follows is the packet ID of an unreleased message that this one must not overtake, or 0. From feature level
	// 19, the result is Full if the session does not hold that ID.
	Follows uint16
}

// Release frees a packet id, and originates the message if it is still stored.
// Results: OK (Gate), UnknownPacket, StaleEpoch, UnknownSession.
type Release struct {
	Ref      SessionRef
	PacketID uint16
	// Gate asks for the sequence of a message that is to be retained. Older logs do not.
	Gate bool
}

// OriginDone forgets originated messages that all targets have confirmed. Result OK.
type OriginDone struct {
	Seqs []Range
}

// NodeLost disconnects (reason lost) every session owned by the node with an
// incarnation up to the given one, and refuses its lanes from then on. Result OK.
type NodeLost struct {
	Node        NodeID
	Incarnation uint64
	// TellLeft is for each session what it is in Disconnect.
	TellLeft bool
	// At is the time of the client events, as in Disconnect.
	At    int64
	Grace WillGrace
}

// Tick lets time act: sessions and messages expire, delayed wills fire. Result OK.
type Tick struct {
	// Rules is what the proposer wants of it, so that older logs keep their meaning:
	// below TickRules, a Tick handles all that is due, and messages that were perhaps sent
	// expire, too.
	Rules uint32
	// At is the proposer's wall clock in unix ms, or 0. It tells the shard whether an outage may have kept a
	// sleeping client from waking in time. It needs feature level 12.
	At int64
	// Full holds back the due delayed messages that it matches. It needs feature level 20.
	Full FullQueues
}

// TickRules are the present ones.
const TickRules = 2

// EndSession ends a session by an operator's will. Epoch 0 means any.
// Results: OK, StaleEpoch, UnknownSession, and Occupied with IfUnused.
type EndSession struct {
	Key   SessionKey
	Epoch uint64
	// At is the time of the client event, as in Disconnect.
	At int64
	// IfUnused keeps a session that is in use or holds messages. It needs feature level 26.
	IfUnused bool
}

// Checkpoint carries the digest that the leader had at an index. A replica whose
// own digest at that index differs has diverged and must end (guard G8).
type Checkpoint struct {
	Index  uint64
	Digest [16]byte
}

// MaxCopies bounds the copies of one message for a session with Connect.SeparateCopies. The last copy has all
// remaining identifiers. All replicas must use the same value.
const MaxCopies = 32
