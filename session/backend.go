package session

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Backend connects a node's MQTT server to the cluster. All fields are required, and one value may
// implement several of them.
//
// The interfaces use these terms. An inbox is a session queue stored in a shard; its entries have increasing
// sequence numbers. A durable session is a persistent one. An epoch identifies one connection's ownership of
// a session, and increases with each CONNECT. A lane is the ordered stream of proposals from this node to one
// shard. A replay sends the matching retained messages to a new subscription.
type Backend struct {
	Sessions  Sessions
	Devices   Devices
	Publisher Publisher
	Inbox     Inbox
	Retained  Retained
	Streams   Streams
}

// Sessions opens and closes sessions and changes their subscriptions. Its methods return ErrUnavailable,
// ErrStale or *RefusedError; any other error is treated as ErrUnavailable. After an error, the caller cannot
// know whether the change was committed.
type Sessions interface {
	// KnownEpoch returns the highest epoch that this node knows in the shard of a session; see Arrival. It does
	// not block.
	KnownEpoch(key command.SessionKey) uint64
	// AuthorizingElsewhere returns the result of Server.Authorizing on the other node that has the session's
	// connection, and that connection's epoch. ok is false if there is none, or if that node does not respond promptly.
	AuthorizingElsewhere(ctx context.Context, key command.SessionKey) (epoch uint64, ok bool)
	// Connect returns once the session's new epoch is committed and this node can route to its subscriptions.
	// If Connect fails but the epoch is committed later anyway, the implementation ends that epoch itself.
	Connect(ctx context.Context, req ConnectRequest) (Attached, error)
	// Disconnect ends an epoch. It does not block. The implementation retries it until it is applied or a
	// newer epoch supersedes it.
	Disconnect(ref command.SessionRef, info DisconnectInfo)
	// AwaitDisconnect blocks until the connection's Disconnect is committed.
	AwaitDisconnect(ctx context.Context, ref command.SessionRef) error
	// Replaced is called instead of Disconnect for a connection that a takeover has closed. It does not block.
	Replaced(ref command.SessionRef)
	// Subscribe returns once the subscriptions are in effect on every gateway node. It returns one Granted
	// for each element of subs.
	Subscribe(ctx context.Context, ref command.SessionRef, subs []command.Subscription) ([]Granted, error)
	// Unsubscribe returns once the change is committed, with one reason code for each filter.
	Unsubscribe(ctx context.Context, ref command.SessionRef, filters []string) ([]byte, error)
	// ChangeSuspension returns once the step is committed, with those of the subscriptions that the session still has.
	// A cluster that cannot suspend subscriptions yet removes them.
	ChangeSuspension(ctx context.Context, ref command.SessionRef, step command.SuspensionStep, filters []string) ([]command.Subscription, error)
}

// Publisher publishes messages to the cluster.
//
// The caller may reuse the message and its slices as soon as a call returns. A call blocks while a lane is
// full, or until ctx is done. done is called exactly once, on any goroutine, possibly before the call
// returns, and must not block. Calls from one goroutine take effect in order.
type Publisher interface {
	// Publish routes a message that comes from no connection; the others take PublishGate.Publish. done may be nil
	// for QoS 0. For a retained message, done is called after the message is stored and its subscribers have been
	// matched.
	Publish(ctx context.Context, tenant string, m *command.Message, done func(Outcome))
	// Receive records the packet id of an inbound QoS 2 message of a persistent session, and routes the message. If
	// the id is already recorded, Receive ignores the message and reports success, unless m.Fingerprint shows that it
	// is another message.
	Receive(ctx context.Context, ref command.SessionRef, pid uint16, m *command.Message, done func(Outcome))
	// ConfirmReceive calls done when the message that an earlier connection passed to Receive under this packet
	// id may be acknowledged.
	ConfirmReceive(ctx context.Context, ref command.SessionRef, pid uint16, done func(Outcome))
	// Release frees a packet id. For an unknown id, Outcome.Code is PacketIdentifierNotFound.
	Release(ctx context.Context, ref command.SessionRef, pid uint16, done func(Outcome))
	// FanOut estimates the number of connected sessions for which a message will be queued. It does not block.
	FanOut(tenant string, m *command.Message) uint64
	// CheckDelay returns an error if a topic of the form $delayed/SECONDS/TOPIC has a longer delay than the cluster
	// allows. It does not block.
	CheckDelay(topic []byte) error
	// PrepareDelayed returns once this node routes the tenant's delayed messages to their store. It is called
	// before each of them. An error means that the cluster is unavailable. The RETAIN flag of such a message takes
	// effect only when the message is due.
	PrepareDelayed(ctx context.Context, tenant string) error
}

// Inbox gives access to session queues. Every persistent session has one, and so does any session with a
// shared subscription.
type Inbox interface {
	// Fetch returns entries in order, starting at cursor. Cursor 0 starts at the oldest entry (Page.Floor).
	// An empty page is not an error. maxMsgs and maxBytes are at least 1, and the first entry is returned
	// even if it exceeds maxBytes.
	Fetch(ctx context.Context, ref command.SessionRef, cursor uint64, maxMsgs, maxBytes int) (Page, error)
	// SyncInbox returns when Fetch sees every entry that was committed before the call.
	SyncInbox(ctx context.Context, ref command.SessionRef) error
	// Ack records the client's acknowledgements. It does not block, and calls take effect in order. If done
	// is not nil, it is called exactly once, with nil if the change was committed.
	Ack(ref command.SessionRef, a Ack, done func(error))
	// Answer commits a worker's answer to a job, in order with the session's other commands, and calls done as
	// Publisher.Publish does. With mayWait it also blocks in the same way. Outcome.Code is NoMatchingSubscribers if
	// the connection does not have the job.
	Answer(ctx context.Context, a command.Answer, mayWait bool, done func(Outcome))
	// PauseInbox promises that the connection sends no entry after sentTo until ResumeInbox has succeeded. It
	// returns false if the inbox does not need the pause; ResumeInbox is then unnecessary.
	PauseInbox(ctx context.Context, ref command.SessionRef, sentTo uint64) bool
	// ResumeInbox lets the connection send window entries ahead again. After it Fetch returns no entry that was
	// dropped during the pause. It returns the same errors as Sessions.
	ResumeInbox(ctx context.Context, ref command.SessionRef, window uint16) error
	// Replay appends a page of retained messages to the inbox and advances the replay of its filter. If that
	// replay is not at page.After, Replay does nothing and succeeds, so the caller can safely resend a page
	// whose outcome is unknown. The caller may reuse the slices of page once the call returns. From then on,
	// Fetch returns the added messages, or the newer ones that displaced them.
	//
	// Replay returns the same errors as Sessions, or ErrOvertaken if it added nothing (see ReplayPage.Since).
	Replay(ctx context.Context, ref command.SessionRef, page ReplayPage) error
	// EndReplay proposes an empty last page for a replay that has not begun, and does not block. The page precedes the
	// session's later commands, including its Disconnect. done is called once and must not block. It gets an error
	// only if the connection has lost its session.
	EndReplay(ref command.SessionRef, filter string, done func(error))
	// StoreHorizon returns when the horizon of the session's replays is committed. It has the effect of
	// DisconnectInfo.Queued while the client is connected, and returns the same errors as Sessions.
	StoreHorizon(ctx context.Context, ref command.SessionRef, horizon Horizon) error
}

// Retained reads retained messages.
type Retained interface {
	// Retained reads one page. The read is linearizable: it sees every publish that was acknowledged before
	// the call, except those after the query's horizon. HasExpiry and Expiry give the remaining lifetime at
	// the time of the read. Expired messages are omitted.
	Retained(ctx context.Context, q RetainedQuery) (RetainedPage, error)
	// Probe returns the current read cutoff for all topics that match one of the filters. Messages
	// acknowledged before the call are before the cutoff, and messages published after it returns are after
	// the cutoff. It also reports for each filter whether a message before the cutoff may match it.
	Probe(ctx context.Context, tenant string, filters []string) (h Horizon, mayMatch []bool, err error)
}

// RetainedQuery selects the retained messages that match a filter.
type RetainedQuery struct {
	Tenant, Filter string
	After          string // start after this topic; "" for the first page
	Limit          int    // maximum number of messages in the page
	Horizon        Horizon
	// Queued excludes the messages after this cutoff, because the session gets them through its inbox.
	Queued Horizon
	// MaxBytes limits a page of more than one message. 0 is no limit.
	MaxBytes int
}

// RetainedPage is the result of a RetainedQuery, in topic order.
type RetainedPage struct {
	Msgs    []command.Message
	Next    string  // After for the next query; "" on the last page
	Horizon Horizon // the query's horizon or, if it had none, the cutoff at the time of the read
}

// Horizon is a read cutoff for retained messages. It maps each shard to the first message id that the shard
// had not yet assigned. Shards that are missing from the map have no cutoff.
type Horizon map[uint32]uint64

// ConnectRequest opens or resumes a session.
type ConnectRequest struct {
	Key command.SessionKey
	// Token is a random number that identifies the connection.
	Token      uint64
	CleanStart bool
	// ExpiryS is the session expiry interval in seconds: 0 for a session that
	// ends with its connection, 0xFFFFFFFF for one that never expires.
	ExpiryS uint32
	// ReceiveMax is the client's Receive Maximum.
	ReceiveMax uint16
	Version    mqtt.Version
	// Will is nil if there is none.
	Will *command.Will
	// Username is the authenticated principal, empty for an anonymous client.
	Username string
	// SameUser refuses the connection (0x85) if the session belongs to another user name.
	SameUser bool
	// ConnectedAt is the node's clock in unix ms, for display.
	ConnectedAt int64
	// Device marks an MQTT-SN client, and Wake one that wakes from sleep. A wake is
	// refused unless the session sleeps and has the same user name. It changes neither expiry nor will.
	Device, Wake bool
	// MaxPacket is the client's Maximum Packet Size, or 0.
	MaxPacket uint32
	// ShareWindow is Limits.MaxInflight, and for MQTT 5 at most a Receive Maximum below the default, or else 0. It can
	// raise the number of messages that a shared subscription assigns to the client at a time.
	ShareWindow uint16
	// SeparateCopies asks for one inbox entry for each Subscription Identifier that a message matches.
	SeparateCopies bool
	// Arrival makes the CONNECT fail if its client has made a newer connection while it waited.
	Arrival Arrival
}

// Attached is the session state that Connect returns.
type Attached struct {
	Ref command.SessionRef
	// Incarnation identifies the registration of this node under which the connection owns the session.
	Incarnation uint64
	// Present means that an unexpired session existed and was resumed. It is the Session Present flag.
	Present bool
	// ExpiryS is the granted session expiry interval. If it is 0 and the client requested more, the requested
	// interval applies.
	ExpiryS uint32
	// Durable reports whether new messages are queued in the session's inbox. For a resumed session, it may
	// be true even though the session ends with this connection.
	Durable bool
	// Subs are the subscriptions of a resumed session.
	Subs []command.Subscription
	// AwaitingRelease are the packet ids of inbound QoS 2 messages that are
	// stored and wait for PUBREL.
	AwaitingRelease []uint16
	// Fingerprints is empty, or has the Message.Fingerprint for each of AwaitingRelease. 0 means unknown.
	Fingerprints []uint64
	// PacketIDs is command.Result.PacketIDs.
	PacketIDs []uint64
	// PacketIDSeed is command.Result.PacketIDSeed.
	PacketIDSeed uint16
	// Replays are the replays that an earlier connection did not finish.
	Replays []Replay
	// Queued is the previous connection's DisconnectInfo.Queued, or nil if it is unknown.
	Queued Horizon
	// QueuedByFilter overrides Queued for the replays that have an earlier horizon.
	QueuedByFilter map[string]Horizon
	// Ahead is the number of entries that Fetch returns beyond the last Ack.SentTo, if that limit is below
	// the Receive Maximum. Otherwise it is 0.
	Ahead uint16
	// ShareWindow is the number of messages that a shared subscription assigns to the client at a time, unless it
	// is fast or has a lower Receive Maximum. 0 means unknown.
	ShareWindow uint16
	// Dropped is the number of messages that were dropped from the full inbox since the client was last
	// notified. MQTT 5 clients receive it in CONNACK.
	Dropped uint64
	// Device is what the session keeps for an MQTT-SN client, or nil for other clients. If Device.Asleep is set,
	// the wake had nothing to deliver and the connection does not own the session.
	Device *command.SNResult
	// Gate must pass each publish of the connection. It is nil only if Device.Asleep is set.
	Gate PublishGate
}

// Replay is the progress of a replay that the session's shard tracks. The shard does so for subscriptions of
// persistent sessions with a granted QoS above 0, and for those of MQTT-SN clients.
type Replay struct {
	Sub command.Subscription
	// After is the last topic that was added to the inbox, or "" before the first page.
	After string
}

// ReplayPage is a page of retained messages for one subscription.
type ReplayPage struct {
	// Filter identifies the subscription. After is the replay's position before this page, and Next is its
	// position afterwards. Last marks the final page.
	Filter, After, Next string
	Last                bool
	// Msgs are the messages with an effective QoS above 0, in topic order. Their Expiry is the remaining
	// lifetime. The shard sets RETAIN, and sets the other delivery fields as for live messages. A page has at
	// most 256 KiB unless it is a single message, and is accepted or refused as a whole.
	Msgs []command.Message
	// Since is the end of the inbox, as far as it was known before Msgs were read. If the inbox has a
	// newer message on the same topic from that sequence on, the older one must not be queued after it. The
	// shard then refuses the page or, if Leave is set, accepts it without the outdated message.
	Since uint64
	Leave bool
	// QoS0 means that Msgs also has the messages with an effective QoS of 0.
	QoS0 bool
}

// DisconnectInfo describes the end of an epoch.
type DisconnectInfo struct {
	Reason command.DisconnectReason
	// Cause is the reason that client events report, such as keep_alive.
	Cause string
	// ByCluster means that the cluster has ended the connection for reasons of its own, such as a drain.
	ByCluster bool
	// HasExpiry reports whether ExpiryS replaces the session expiry interval.
	HasExpiry bool
	ExpiryS   uint32
	// SentTo is the highest inbox sequence that was sent. Entries up to it are resent with DUP.
	SentTo uint64
	// Queued is the cutoff after which all subscriptions with an unfinished replay have received their
	// messages through the inbox. The next connection does not send those again as retained messages. Queued
	// is nil unless the cutoff is known for all such subscriptions.
	Queued Horizon
	// SleepS is the sleep duration in seconds, for Devices.Sleep.
	SleepS uint32
	// EndSleep disconnects a sleeping or awake MQTT-SN session. Without it, an awake session returns to sleep.
	EndSleep bool
}

// Granted is the result of one subscription.
type Granted struct {
	// Code is the granted QoS, or a failure code of 0x80 or above.
	Code byte
	// Inbox echoes Subscription.Inbox if the cluster honours that flag.
	Inbox bool
	// Terms are the shared subscription options that the cluster accepted.
	Terms command.ShareTerms
	// Reason briefly explains a refusal, for the MQTT reason string. It may be empty.
	Reason string
	// Existed reports whether the session was already subscribed to the filter.
	Existed bool
	// Replay reports whether the session's shard expects the retained messages through Inbox.Replay.
	// Otherwise they are sent only on this connection, if the subscription requests them.
	Replay bool
	// NoRetained means that no retained message matched at a moment of the call when the subscription was in effect.
	// It needs no replay.
	NoRetained bool
}

// Outcome is the result of a publish.
type Outcome struct {
	// Code is the reason code for the client, if Err is nil: Success, NoMatchingSubscribers, or a refusal of
	// 0x80 or above. A refused publish is guaranteed to have had no effect.
	Code mqtt.ReasonCode
	// Reason is the label of a refusal in publish_refused_total, and is one of a few constants. If it is
	// empty, the label is derived from Code.
	Reason string
	// Err means that the outcome is unknown. The connection closes without an acknowledgement.
	Err error
	// Routed means that the backend sent the message to Targets shards and nodes. If there were none, NoTargets
	// says why. Only the history and spans use them.
	Routed    bool
	NoTargets NoTargets
	Targets   uint32
}

// NoTargets is the cause of a message going to no shard and no node.
type NoTargets uint8

// The causes. CauseUnknown stands for either of the other two.
const (
	CauseUnknown NoTargets = iota
	NoSubscription
	SubscribersOffline
)

// The states of an inbox entry.
const (
	Queued   = command.DeliveryQueued
	Received = command.DeliveryReceived
)

// Delivery is one inbox entry.
type Delivery = command.Delivery

// Page is a page of inbox entries.
type Page struct {
	Deliveries []Delivery
	// Next is the cursor for the next Fetch.
	Next uint64
	// More reports whether there are entries at or after Next.
	More bool
	// Clamped means that the entry at Next may be sent only after an Ack.SentTo for all earlier entries is
	// committed. The connection proposes that Ack immediately, and a Wake follows.
	Clamped bool
	// ClaimTo is set if that Ack must also claim shared QoS 2 entries. It is the last sequence of the inbox.
	ClaimTo uint64
	// End is the sequence that the next new entry gets. 0 means unknown.
	End uint64
	// WeakEnd follows the sequence of the last weak entry, or is 0 if the inbox has none.
	WeakEnd uint64
	// Unanswered means that no replica could be read, so the inbox may have entries although the page is empty.
	Unanswered bool
	// Floor is the lowest sequence that the inbox still holds. The acknowledgements of all lower sequences
	// are committed. 0 means unknown.
	Floor uint64
	// Now is the Raft group's clock at the time of the read, in unix ms, for comparison with ExpiresAt. If it
	// is 0, the node's clock is used.
	Now int64
}

// Ack reports a client's acknowledgements of inbox entries.
type Ack struct {
	// SentTo is the highest sequence that was sent.
	SentTo uint64
	// Done lists the completed sequences (PUBACK or PUBCOMP), and Received those for which PUBREC has
	// arrived. Both slices are valid only during the call.
	Done, Received []uint64
	// Denied lists, in order, the sequences in Done that the ACL withheld from the client. If they came from
	// a shared subscription that the session has left, they are returned to it.
	Denied []uint64
	// TooLarge lists, in order, the Shared entries that exceed the client's Maximum Packet Size. They are not in
	// Done, and return to their shared subscription.
	TooLarge []uint64
	// ClaimTo repeats Page.ClaimTo.
	ClaimTo uint64
	// Rejected means that a worker of a declared queue has answered the entries in Done with an error code.
	Rejected bool
	// Returned lists the jobs of declared queues that cannot be delivered. They are not in Done.
	Returned []ReturnedJob
	// Commands has the outcomes of device commands. They are not in Done.
	Commands []command.DeviceOutcome
	// Progress is command.Ack.Progress. An Ack that has it has no other field.
	Progress bool
}

// ReturnedJob is an inbox entry that goes back to its queue, which decides what happens to it.
type ReturnedJob struct {
	Seq uint64
	Why command.Failure
}

// PublishGate orders the publishes of one connection relative to the other connections of its client, and follows
// them until their outcomes. Only the connection's reader calls Pass, ViaShard and Publish.
type PublishGate interface {
	// Pass blocks until the message may be handed to Publish or Publisher.Receive. After an error the connection
	// closes without an acknowledgement.
	Pass(ctx context.Context, ref command.SessionRef, m *command.Message) error
	// LacksSpace reports whether a QoS 1 or 2 message must wait for disk space. Publish and Publisher.Receive do not
	// check that again. It may block for a read of the topic's retained message.
	LacksSpace(ctx context.Context, tenant string, m *command.Message) bool
	// ViaShard returns Message.ViaShard for a QoS 0 message that is not retained.
	ViaShard(topic []byte) bool
	// Publish is Publisher.Publish for a message of the connection.
	Publish(ctx context.Context, tenant string, m *command.Message, done func(Outcome))
	// DelaysWill reports whether the connection has a will, and messages in flight. It does not block.
	DelaysWill(ref command.SessionRef) bool
	// InDoubt reports whether a publish of the client's earlier connections may still take effect. It does not block.
	InDoubt() bool
}
