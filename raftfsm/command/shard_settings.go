package command

// Overflow is what happens to a publish for a full inbox.
type Overflow uint32

// The overflow policies.
const (
	OverflowRefuse     Overflow = 1 // gateways refuse before proposing; what is under way is still stored
	OverflowDropOldest Overflow = 2
	OverflowEndSession Overflow = 3
)

// String is the name of the policy in configuration.
func (o Overflow) String() string {
	switch o {
	case OverflowRefuse:
		return "refuse"
	case OverflowDropOldest:
		return "drop_oldest"
	case OverflowEndSession:
		return "end_session"
	}
	return "invalid"
}

// ShardSettings is what the replicas of a shard must agree on. Zero means
// unlimited, for Overflow it means refuse.
type ShardSettings struct {
	// InboxMaxMessages and InboxMaxBytes limit the inbox of one session.
	// InboxOverflow holds for shares that are not kept, too. They drop the oldest where a session would end.
	InboxMaxMessages uint64
	InboxMaxBytes    uint64
	InboxOverflow    Overflow
	// RetainedMaxMessages limits the retained topics of a tenant in this shard.
	RetainedMaxMessages uint64
	// MaxSessionExpiryS caps the session expiry interval, in seconds.
	MaxSessionExpiryS uint32
	// MaxSubscriptions limits the subscriptions of one session.
	MaxSubscriptions uint32
	// ShareStrategy says which member gets a message of a share.
	ShareStrategy ShareStrategy
	// RetainedMaxPayload limits the payload of a retained message, in bytes, and
	// RetainedExpiryS is the longest that one is kept, in seconds.
	RetainedMaxPayload uint32
	RetainedExpiryS    uint32
	// InboxQoS0Offline queues QoS 0 messages for durable sessions, see ToInboxesQoS0. Gateways decide by it.
	InboxQoS0Offline bool
	// FewExpired is no operator's: a share whose member gets room drops few expired messages at a time, and
	// Ticks go on. Without, as in older logs, it drops all that are in front at once.
	FewExpired bool
	// CountDrops is no operator's: how many messages each session lost is part of the state. Without, as in
	// older logs, each replica counts for itself, from its start on.
	CountDrops bool
	// ShareReturnS is how long a member of a share that is away keeps what it was perhaps sent with QoS 1, in
	// seconds. 0, as in older logs: until its session ends.
	ShareReturnS uint32
	// ShareMaxMessages and ShareMaxBytes limit the queue of one share. 0 means the limit of an inbox, and
	// Unlimited means none.
	ShareMaxMessages uint64
	ShareMaxBytes    uint64
	// KeptOverflow is the policy of a queue that outlives its members.
	KeptOverflow Overflow
	// WillIDs is no operator's: a will gets a MessageID when it fires.
	WillIDs bool
	// ClientEvents makes the shard originate a message for the beginning and the end of each connection.
	ClientEvents bool
	// MaxKeptResults is the size in bytes above which a lane does not keep the results of a batch. 0 means no limit.
	MaxKeptResults uint64
	// Guarantees switches on the rules of feature level 14.
	Guarantees bool
	// BroadcastThreshold is the number of persistent subscribers of a filter from which the offline ones share a
	// broadcast log. 0 means never. It needs CountDrops and feature level 16.
	BroadcastThreshold uint32
	// Streams switches on the rules of feature level 17.
	Streams bool
	// DelayedMaxMessages and DelayedMaxBytes limit each partition of a tenant's delayed messages.
	DelayedMaxMessages, DelayedMaxBytes uint64
	// FeatureLevel is that of the cluster, or 0 below level 19.
	FeatureLevel uint32
	// ControlIndex is the index of the control group's view from which the settings come, or 0 below level 26.
	ControlIndex uint64
	// DropOldestFor lists clients, as for ListHas, whose inboxes have the policy OverflowDropOldest with the limits
	// DropOldestMessages and DropOldestBytes. It needs feature level 26.
	DropOldestFor                       string
	DropOldestMessages, DropOldestBytes uint64
	// CommandKeepS is how long a final receipt is kept, or 0 for DefaultCommandKeepS. It needs feature level 26.
	CommandKeepS uint32
}

// DefaultDropOldestMessages limits the messages of an inbox in DropOldestFor, where other inboxes have no such limit.
const DefaultDropOldestMessages = 10_000_000

// DefaultDropOldestBytes limits the bytes of an inbox in DropOldestFor, where other inboxes have no such limit.
const DefaultDropOldestBytes = 4 << 30

// Unlimited is the ShareMaxMessages or ShareMaxBytes of a share without that limit. It needs feature level 26.
const Unlimited = 1<<64 - 1

// Inbox returns the limits and the overflow policy of a session's inbox.
func (s *ShardSettings) Inbox(key SessionKey, username string) (messages, bytes uint64, policy Overflow) {
	if s.DropOldestFor != "" && ListHas(s.DropOldestFor, key, username) {
		return s.DropOldestMessages, s.DropOldestBytes, OverflowDropOldest
	}
	return s.InboxMaxMessages, s.InboxMaxBytes, max(s.InboxOverflow, OverflowRefuse)
}

// Configure replaces the settings of a shard. Result OK, or Overtaken if the shard has a higher ControlIndex.
type Configure struct {
	Settings ShardSettings
	// KeepParked: shares without a member that has room stay as they are. Without, as in older logs, they let
	// what is parked wait for anybody, and replicas that started again did not know.
	KeepParked bool
}
