package local

// KnownFeatureLevel is the highest feature level that this program supports. The cluster uses a level once
// every node supports it, and never goes back below it. Level 5 is that of the first released program.
const KnownFeatureLevel = 26

const (
	// FeatureRetainedFence: a publish names the epoch of its publisher.
	FeatureRetainedFence = 1
	// FeatureRetainedNow: a node that asks another one for retained messages
	// may ask for the time of the group.
	FeatureRetainedNow = 2
	// From level 3 on, the time of the control group is that of its leader (raftfsm/state).

	// FeatureQoS0Inbox: an inbox may take messages of QoS 0.
	FeatureQoS0Inbox = 4
	// FeatureReplaySince: a page of retained messages says what the inbox had when the page was read.
	FeatureReplaySince = 4
	// FeatureReleaseGate: the PUBCOMP for a retained message waits until the message is stored.
	FeatureReleaseGate = 4
	// FeatureConnectSince: a CONNECT that comes late does not take the session from
	// a newer connection. A session's last connection leaves it its inbox. The next
	// connection waits for what the session has released, and does not cancel a
	// will that was due. Shares that a session left are told what it had of them.
	FeatureConnectSince = 5
	// FeatureLongReplies: links between nodes carry a long reply in pieces.
	FeatureLongReplies = 5
	// FeatureOver: a node asks whether its connections still have their sessions.
	FeatureOver = 5
	// FeatureRouteParts: a gateway takes the route changes of one log index in several frames.
	FeatureRouteParts = 5
	// FeatureRestoreOrigin: a restored shard goes on with the numbers of its originated messages.
	FeatureRestoreOrigin = 5
	// FeatureRestoreOrdered: a step of a restore that comes late does not touch newer attempts.
	FeatureRestoreOrdered = 5
	// FeatureInboxQoS0: a subscription that is changed to QoS 0 may go on to use the inbox.
	FeatureInboxQoS0 = 5
	// FeatureDropFew: a full inbox, or a share with expired messages in front,
	// drops a few messages at a time. Shares leave parked messages where they are.
	FeatureDropFew = 5
	// FeatureAskFirst: a connection may ask for its session without taking it over.
	FeatureAskFirst = 5
	// FeatureAskEnd: a connection may also ask for a session that its client
	// could be ending. It does not get the session before that end is known.
	FeatureAskEnd = 6

	// FeatureCountDrops: the state of a session counts what it has lost, so that its client can be told.
	FeatureCountDrops = 6
	// FeatureShareReturn: a member of a share that is away gives back its messages after a while.
	FeatureShareReturn = 6
	// FeatureParts: large payloads travel in parts, so a packet may be larger than an entry of the log.
	FeatureParts = 6
	// FeatureReplayMarks: while a session's replays are not finished, it
	// remembers from where on retained messages have reached its inbox.
	FeatureReplayMarks = 6

	// FeatureRoster: the control group keeps users and access rules. A share gets back what the rules have
	// kept from a member.
	FeatureRoster = 7

	// FeatureTenants: the control group keeps tenants, their quotas, and bans. Shards drop deleted tenants.
	FeatureTenants = 8
	// FeatureShareTerms: a share has limits and a strategy of its own, and may outlive its members.
	// Its messages have ids.
	FeatureShareTerms = 8
	// FeatureShareResize lets the window of a member of a shared subscription change while it is connected.
	FeatureShareResize = 10

	// FeatureSharedUploads lets the inboxes of a shard share one copy of a large retained payload.
	FeatureSharedUploads = 9
	// FeatureAckWindow lets a connection change how many inbox entries it sends ahead.
	FeatureAckWindow = 9
	// FeatureUsernames lets a message carry its publisher's user name, and a member of a share ask for it.
	// An older replica would drop the name when it encodes the message again.
	FeatureUsernames = 9
	// FeatureClientEvents lets shards publish the beginning and the end of each connection.
	FeatureClientEvents = 9

	// FeatureRoutingLease gives gateways a short routing lease beside the node lease, and lets operators
	// change both. An older gateway would route for as long as its node lease lasts.
	FeatureRoutingLease = 10
	// FeatureEarlyElections lets followers poll each other about a leader whose node has failed.
	FeatureEarlyElections = 10

	// FeatureSplits lets a shard split. An older gateway would keep routing by the old slot map.
	FeatureSplits = 11
	// FeatureEphemeral lets the cluster forget gateways that are gone, together with their lanes.
	FeatureEphemeral = 11
	// FeatureSharePartitions lets a shared subscription have queues in several shards.
	FeatureSharePartitions = 11
	// FeatureRouteKeys lets a route be sent to only some nodes. An older gateway would miss its subscribers.
	FeatureRouteKeys = 11
	// FeatureManyUsers raises the limit on the number of users.
	FeatureManyUsers = 11

	// FeatureMQTTSN lets a session have topic IDs, keep its will and sleep, and lets the control group keep
	// predefined topics.
	FeatureMQTTSN = 12
	// FeaturePSK lets a user have a pre-shared key.
	FeaturePSK = 12

	// FeatureFragments lets a split or a restore send a record that is larger than a log entry. An older replica
	// would not join its fragments.
	FeatureFragments = 13
	// FeatureKeptResults bounds the results that a shard keeps for a lane. An older replica would keep them all.
	FeatureKeptResults = 13

	// FeatureGuarantees lets a shard finish the operations that it has committed, and account for every queued
	// message. An older replica would apply the same commands differently.
	FeatureGuarantees = 14

	// FeatureFinalize lets the control log contain the command that ends a hold (command.RaiseLevel). From this
	// level on, every joining node states the level that it supports.
	FeatureFinalize = 15

	// FeatureBlobFiles lets the databases of a node store large values in blob files, which needs a newer format.
	FeatureBlobFiles = 16
	// FeatureBroadcastLog lets a shard store a message once for many offline sessions.
	FeatureBroadcastLog = 16

	// FeatureStreams enables streams, backfills, declared queues, delayed messages and deduplication.
	FeatureStreams = 17

	// FeatureSeparateCopies lets a session queue a message once for each Subscription Identifier. An older replica
	// would queue it once.
	FeatureSeparateCopies = 18
	// FeatureTopicIDSkip lets the topic IDs of an MQTT-SN session start above 1.
	FeatureTopicIDSkip = 18

	// FeatureLevelInShards lets the settings of a shard contain the feature level, which selects its rules.
	FeatureLevelInShards = 19

	// FeatureWorkQueues adds a queue's prefetch, attempts and retry delay, consumer groups, and delayed messages
	// that wait for full queues.
	FeatureWorkQueues = 20

	// FeatureImport adds the import of another broker's sessions and retained messages.
	FeatureImport = 21

	// FeatureSites adds two sites with their quorums, the witness, and a number of replicas that can change.
	FeatureSites = 22

	// FeatureResubscribe lets a member of a shared subscription keep its assigned messages when it subscribes again.
	// It stores nothing new, but an older replica would assign them to other members.
	FeatureResubscribe = 23

	// FeatureFenceUnstored lets a will or a newer connection also fence a QoS 0 message that a limit keeps from being
	// retained. It adds no kind of record, but an older replica would queue that message.
	FeatureFenceUnstored = 24
)
