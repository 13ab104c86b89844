package command

// A share is the queue of a shared subscription. It lives in the shard of its
// name and filter, its members live in the shards of their client ids. The two
// talk by the commands of this file, which are originated by one shard's machine
// and applied once by the other's (Origin).

// ShareEvent says what happened to a member of a share.
type ShareEvent uint32

// The events of ShareMember.
const (
	ShareJoin    ShareEvent = 1 // subscribed, or replaced its subscription
	ShareLeave   ShareEvent = 2 // unsubscribed, or its session ended
	ShareOnline  ShareEvent = 3 // has a new connection
	ShareOffline ShareEvent = 4 // has no connection
	ShareResize  ShareEvent = 5 // has a new Room on the same connection; needs feature level 10
)

// The events of ShareMember that coordinate the partitions of a shared subscription. They name no client, and
// need feature level 11.
const (
	ShareOpen    ShareEvent = 6 // from the home: exist, with the terms in Sub, until ShareClose
	ShareClose   ShareEvent = 7 // from the home: it has ended
	ShareAdopt   ShareEvent = 8 // to the home, after a recovery: a partition exists, with the terms in Sub
	ShareBarrier ShareEvent = 9 // from a gateway: changes nothing, and returns the shard's Gate
)

// ShareInterrupted tells the home that the cluster has ended a member's connection. It names no client, and needs feature level 26.
const ShareInterrupted ShareEvent = 10

// String names the event.
func (e ShareEvent) String() string {
	switch e {
	case ShareJoin:
		return "join"
	case ShareLeave:
		return "leave"
	case ShareOnline:
		return "online"
	case ShareOffline:
		return "offline"
	case ShareResize:
		return "resize"
	case ShareOpen:
		return "open"
	case ShareClose:
		return "close"
	case ShareAdopt:
		return "adopt"
	case ShareBarrier:
		return "barrier"
	case ShareInterrupted:
		return "interrupted"
	}
	return "invalid"
}

// ShareMember tells a share what happened to one of its members.
// Results: OK and Duplicate, both with Index; Invalid.
type ShareMember struct {
	// Filter is the whole filter, $share and name included, of Member's tenant. Here and in the commands
	// below it may be the key of a partition instead; see router.Partition.
	Filter string
	Member SessionKey
	Event  ShareEvent
	// Epoch is that of the member's connection.
	Epoch uint64
	// Node and Incarnation hold the connection of a member that joins or comes
	// online. An empty Node means that it has none.
	Node        NodeID
	Incarnation uint64
	// Room bounds the messages that the member may have unsettled.
	Room uint16
	// Sub are the options of a subscription that joins. Its Filter is empty.
	Sub Subscription
	// Held are the numbers of messages of the share Share that the member still has.
	// Everything else that it was given, it will not take any more.
	Share  uint64
	Held   []Range
	Origin OriginKey
	// Partitions is the number of partitions that the member knows of, or 0 for one queue.
	Partitions uint16
	// Declared, in ShareOpen and ShareAdopt, marks a declared queue with these Options. It needs feature level 17.
	Declared bool
	Options  QueueOptions
	// Group, with Declared, marks a consumer group. It needs feature level 20.
	Group *GroupStart
}

// ShareDeliver gives a message of a share to a member, in the member's shard.
// Results: OK (queued, or too late: the share knows), Duplicate, Invalid.
type ShareDeliver struct {
	Key    SessionKey // the member
	Filter string     // the whole filter
	// Share numbers the share, which may have ended and begun anew, and Seq the
	// message in its queue.
	Share, Seq uint64
	// Message is an encoded Message.
	Message []byte
	// ExpiryMS is what remains of the message's expiry interval, 0 if it never expires.
	ExpiryMS uint64
	// Fence is the Origin.Seq of the member's event that let the share give it
	// messages. One with an older fence comes too late.
	Fence  uint64
	Origin OriginKey
	// Partitions, unless it is 0, takes the place of the message: the home reports how many partitions the
	// member has to join, with a window of Room for all of them. It needs feature level 11.
	Partitions, Room uint16
	// Recall also takes the place of the message. It answers ShareSettle.Offer: the queue still exists. It needs
	// feature level 14.
	Recall bool

	// The fields below need feature level 17.

	// Options are those of a declared queue.
	Options QueueOptions
	// Suspect means that the message must be alone in flight.
	Suspect bool
	// Reconfigure takes the place of the message: Options apply to the messages that the member already has.
	// With a Fence, the member also reports its connection again, which the queue forgot when it refused its QoS.
	Reconfigure bool

	// Attempt counts the deliveries of a declared queue's message from 1. It needs feature level 20.
	Attempt uint32

	// Dead makes the command move a dead letter from the queue Filter to the queue whose key is Key.ClientID. With
	// Refused, it goes back to the queue that it came from. Both need feature level 25.
	Dead    DeadLetter
	Refused bool
}

// ShareSettle tells a share which messages a member is done with.
// Results: OK, Duplicate.
type ShareSettle struct {
	Filter string // the whole filter
	Member SessionKey
	Share  uint64
	Done   []Range // numbers in the queue; sorted
	Origin OriginKey

	// The fields below need feature level 14.

	// Returned are the messages that have left the member's session queue undelivered. If the shared queue has
	// been deleted, its shard counts them as dropped.
	Returned []Range
	// TooLarge means that those messages exceed the member's Maximum Packet Size.
	TooLarge bool
	// Offer asks whether the queue can take back the messages of a member that stays disconnected.
	Offer bool

	// The fields below need feature level 17. A command with Suspects settles nothing.

	// Suspects are the messages that were in flight when the member's connection failed.
	Suspects []Range
	// Failed is the suspect that the member was presumably working on, or 0. Failure says how it failed.
	Failed  uint64
	Failure Failure

	// DelayMS and Reason are those of the Answer that has returned a job. They need feature level 25.
	DelayMS uint32
	Reason  string
}

// ShareTerms are what a member asks for when it subscribes.
type ShareTerms struct {
	// Identify asks for the id and the publisher of each message. It holds for this member alone.
	Identify bool
	// Username, with Identify, also asks for the publisher's user name.
	Username bool
	// KeepS is how many seconds the queue outlives its last member, or NeverExpires.
	// Without HasKeep the share stays with the time that it has.
	HasKeep bool
	KeepS   uint32
	// Strategy takes the place of ShardSettings.ShareStrategy. With 0 the share stays with what it has.
	Strategy ShareStrategy
	// Partitions is the number of queues, if this member creates the share. 0 means 1. It needs feature level 11.
	Partitions uint16
}

// EndShare drops a queue that has outlived its members, by an operator's will. No node may ignore it.
// Results: OK, NoMatch (there is no such share), Occupied (it has members, and nothing changed).
type EndShare struct {
	Tenant string
	Filter string // the whole filter
	// Share is the number of the share, so that a late command spares a share that began anew.
	Share uint64
}

// Replay puts copies of retained messages into an inbox, a page of those that a
// new subscription of a durable session asked for. Results: OK; Duplicate (the
// replay does not stand at After, or there is none); Overtaken (see Since: nothing
// changed); StaleEpoch, UnknownSession.
type Replay struct {
	Ref    SessionRef
	Filter string
	// After and Next are the topics after which this page and the next one begin.
	After, Next string
	// Last ends the replay.
	Last bool
	// Messages are encoded; their expiry interval is what remains of it.
	Messages [][]byte
	// Since is the next sequence of the inbox as it was known before the messages were
	// read. If a retained message of one of their topics has come live since, theirs is
	// older, and may not come behind it. 0, as in older logs: nobody looks.
	Since uint64
	// Leave takes the page without what was overtaken, instead of refusing it.
	Leave bool
	// Marks, from feature level 14, replaces the page: the command only stores them, as Disconnect.Marks does.
	Marks []Mark
	// QoS0, from feature level 19, also queues the messages whose effective QoS is 0.
	QoS0 bool
}

// PendingReplay is how far the replay of a subscription has come.
type PendingReplay struct {
	Filter string
	After  string // the last topic that the inbox has, "" at the start
}

// ShareStrategy says which member gets a message of a share.
type ShareStrategy uint32

// The strategies. Zero means round robin.
const (
	ShareRoundRobin ShareStrategy = 1 // the connected member with room that was served longest ago
	ShareSticky     ShareStrategy = 2 // one member as long as it has room
	ShareHashTopic  ShareStrategy = 3 // the topic chooses among the connected members
)

// String is the name of the strategy in configuration.
func (s ShareStrategy) String() string {
	switch s {
	case ShareRoundRobin:
		return "round_robin"
	case ShareSticky:
		return "sticky"
	case ShareHashTopic:
		return "hash_topic"
	}
	return "invalid"
}

// ShareStrategyNamed is the inverse of String. It returns 0 for an unknown name.
func ShareStrategyNamed(name string) ShareStrategy {
	for s := ShareRoundRobin; s <= ShareHashTopic; s++ {
		if s.String() == name {
			return s
		}
	}
	return 0
}
