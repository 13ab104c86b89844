package command

import "strconv"

// Kind numbers a command. Numbers are append-only; shards use 1 to 63, the
// control group 64 and above.
type Kind uint32

// The commands of shards.
const (
	KindPublish     Kind = 1
	KindConnect     Kind = 2
	KindDisconnect  Kind = 3
	KindSubscribe   Kind = 4
	KindUnsubscribe Kind = 5
	KindAck         Kind = 6
	KindReceive     Kind = 7
	KindRelease     Kind = 8
	KindOriginDone  Kind = 9
	KindNodeLost    Kind = 10
	KindTick        Kind = 11
	KindEndSession  Kind = 12
	KindCheckpoint  Kind = 13
	KindConfigure   Kind = 14
	// 15 is reserved for MarkFull.
	KindShareMember  Kind = 16
	KindShareDeliver Kind = 17
	KindShareSettle  Kind = 18
	KindReplay       Kind = 19
	KindEndShare     Kind = 25
	// 20 and 21 are in restore.go, 22 is in recover.go, 23 in rule.go, 24 in tenant.go, 30 in body.go.
	// 41 and 42 are in sn.go.
)

// The commands of the control group; those of membership follow at 70, and those
// of users and access rules at 78.
const (
	KindForm      Kind = 64
	KindNodeUp    Kind = 65
	KindNodeDown  Kind = 66
	KindNodeState Kind = 67
	KindPlace     Kind = 68
	KindSet       Kind = 69
)

// String names the kind.
func (k Kind) String() string {
	switch k {
	case KindPublish:
		return "publish"
	case KindConnect:
		return "connect"
	case KindDisconnect:
		return "disconnect"
	case KindSubscribe:
		return "subscribe"
	case KindUnsubscribe:
		return "unsubscribe"
	case KindAck:
		return "ack"
	case KindReceive:
		return "receive"
	case KindRelease:
		return "release"
	case KindOriginDone:
		return "origin-done"
	case KindNodeLost:
		return "node-lost"
	case KindTick:
		return "tick"
	case KindEndSession:
		return "end-session"
	case KindCheckpoint:
		return "checkpoint"
	case KindConfigure:
		return "configure"
	case KindShareMember:
		return "share-member"
	case KindShareDeliver:
		return "share-deliver"
	case KindShareSettle:
		return "share-settle"
	case KindEndShare:
		return "end-share"
	case KindReplay:
		return "replay"
	case KindRestore:
		return "restore"
	case KindRestoreChunk:
		return "restore-chunk"
	case KindPart:
		return "part"
	case KindRecover:
		return "recover"
	case KindForgetLanes:
		return "forget-lanes"
	case KindGiveBack:
		return "give-back"
	case KindShardSplit:
		return "shard-split"
	case KindSplitChunk:
		return "split-chunk"
	case KindFollow:
		return "follow"
	case KindRegister:
		return "register"
	case KindSetWill:
		return "set-will"
	}
	return k.controlName()
}

// controlName names a kind of the control group.
func (k Kind) controlName() string {
	switch k {
	case KindRestoring:
		return "restoring"
	case KindRecoverControl:
		return "recover-control"
	case KindPlanSplit:
		return "plan-split"
	case KindCommitSplit:
		return "commit-split"
	case KindAbortSplit:
		return "abort-split"
	case KindEndSplit:
		return "end-split"
	case KindAdoptShards:
		return "adopt-shards"
	case KindForm:
		return "form"
	case KindNodeUp:
		return "node-up"
	case KindNodeDown:
		return "node-down"
	case KindForgetNode:
		return "forget-node"
	case KindNodeState:
		return "node-state"
	case KindPlace:
		return "place"
	case KindSet:
		return "set"
	case KindPutToken:
		return "put-token"
	case KindDropToken:
		return "drop-token"
	case KindAdmit:
		return "admit"
	case KindPutOperation:
		return "put-operation"
	case KindPutAPIKey:
		return "put-api-key"
	case KindDropAPIKey:
		return "drop-api-key"
	case KindPutUsers:
		return "put-users"
	case KindDropUser:
		return "drop-user"
	case KindEditRules:
		return "edit-rules"
	case KindPutTenant:
		return "put-tenant"
	case KindDropTenant:
		return "drop-tenant"
	case KindEditBans:
		return "edit-bans"
	case KindEditTopics:
		return "edit-topics"
	}
	return "kind(" + strconv.FormatUint(uint64(k), 10) + ")"
}
