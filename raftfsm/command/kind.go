package command

import "strconv"

// Kind numbers a command. Numbers are append-only; shards use 1 to 63, the
// control group 64 and above.
type Kind uint32

// The commands of shards. The control group also applies KindTick and KindDropTenant. Number 15 is reserved.
const (
	KindPublish       Kind = 1
	KindConnect       Kind = 2
	KindDisconnect    Kind = 3
	KindSubscribe     Kind = 4
	KindUnsubscribe   Kind = 5
	KindAck           Kind = 6
	KindReceive       Kind = 7
	KindRelease       Kind = 8
	KindOriginDone    Kind = 9
	KindNodeLost      Kind = 10
	KindTick          Kind = 11
	KindEndSession    Kind = 12
	KindCheckpoint    Kind = 13
	KindConfigure     Kind = 14
	KindShareMember   Kind = 16
	KindShareDeliver  Kind = 17
	KindShareSettle   Kind = 18
	KindReplay        Kind = 19
	KindRestore       Kind = 20
	KindRestoreChunk  Kind = 21
	KindRecover       Kind = 22
	KindGiveBack      Kind = 23
	KindDropTenant    Kind = 24
	KindEndShare      Kind = 25
	KindPart          Kind = 30
	KindShardSplit    Kind = 32
	KindSplitChunk    Kind = 33
	KindFollow        Kind = 34
	KindForgetLanes   Kind = 40
	KindRegister      Kind = 41
	KindSetWill       Kind = 42
	KindStream        Kind = 43
	KindSetCursor     Kind = 44
	KindQueue         Kind = 45
	KindImport        Kind = 46
	KindAnswer        Kind = 47
	KindDeviceCommand Kind = 48
)

// The commands of the control group.
const (
	KindForm           Kind = 64
	KindNodeUp         Kind = 65
	KindNodeDown       Kind = 66
	KindNodeState      Kind = 67
	KindPlace          Kind = 68
	KindSet            Kind = 69
	KindPutToken       Kind = 70
	KindDropToken      Kind = 71
	KindAdmit          Kind = 72
	KindPutOperation   Kind = 73
	KindPutAPIKey      Kind = 74
	KindDropAPIKey     Kind = 75
	KindRestoring      Kind = 76
	KindRecoverControl Kind = 77
	KindPutUsers       Kind = 78
	KindDropUser       Kind = 79
	KindEditRules      Kind = 80
	KindPutTenant      Kind = 81
	KindEditBans       Kind = 82
	KindEditTopics     Kind = 83
	KindReserve        Kind = 84
	KindPlanSplit      Kind = 100
	KindCommitSplit    Kind = 101
	KindAbortSplit     Kind = 102
	KindEndSplit       Kind = 103
	KindAdoptShards    Kind = 104
	KindForgetNode     Kind = 110
	KindRaiseLevel     Kind = 120
)

// kindRow holds the properties of a kind.
type kindRow struct {
	name string
	// level is the feature level that the cluster needs before a node may propose the kind.
	level uint32
	// key decodes the key that decides which half of a split shard applies a command. It is nil if the
	// command addresses a whole group.
	key     func(r *KeyReader, payload []byte) (Key, bool)
	restore restorePolicy
}

// restorePolicy says what a shard does with a command while it is being restored.
type restorePolicy uint8

const (
	// allowed is for the commands that maintain a shard, and for those of the control group, which has no lock.
	allowed restorePolicy = iota
	// onceLoaded is for the commands that other shards originate, because those shards may open first.
	onceLoaded
	// refused is for the requests of clients and operators.
	refused
)

// kinds has one row for each kind, and is never modified. The rows have no field names, so that the compiler
// rejects one that omits a column. The key and the restore policy of a released kind must not change, because
// they determine how old logs are applied.
var kinds = [...]kindRow{
	// Name, feature level, key, during a restore.
	KindPublish:       {"publish", 0, keyOfPublish, onceLoaded},
	KindConnect:       {"connect", 0, keyOfConnect, refused},
	KindDisconnect:    {"disconnect", 0, keyOfDisconnect, refused},
	KindSubscribe:     {"subscribe", 0, keyOfSubscribe, refused},
	KindUnsubscribe:   {"unsubscribe", 0, keyOfUnsubscribe, refused},
	KindAck:           {"ack", 0, keyOfAck, refused},
	KindReceive:       {"receive", 0, keyOfReceive, refused},
	KindRelease:       {"release", 0, keyOfRelease, refused},
	KindOriginDone:    {"origin-done", 0, nil, allowed},
	KindNodeLost:      {"node-lost", 0, nil, allowed},
	KindTick:          {"tick", 0, nil, allowed},
	KindEndSession:    {"end-session", 0, keyOfEndSession, refused},
	KindCheckpoint:    {"checkpoint", 0, nil, allowed},
	KindConfigure:     {"configure", 0, nil, allowed},
	KindShareMember:   {"share-member", 0, keyOfShareMember, onceLoaded},
	KindShareDeliver:  {"share-deliver", 0, keyOfShareDeliver, onceLoaded},
	KindShareSettle:   {"share-settle", 0, keyOfShareSettle, onceLoaded},
	KindReplay:        {"replay", 0, keyOfReplay, refused},
	KindRestore:       {"restore", 0, nil, allowed},
	KindRestoreChunk:  {"restore-chunk", 0, nil, allowed},
	KindRecover:       {"recover", 0, nil, allowed},
	KindGiveBack:      {"give-back", 7, keyOfGiveBack, refused},
	KindDropTenant:    {"drop-tenant", 8, nil, refused},
	KindEndShare:      {"end-share", 8, keyOfEndShare, refused},
	KindPart:          {"part", 6, nil, onceLoaded},
	KindShardSplit:    {"shard-split", 11, nil, allowed},
	KindSplitChunk:    {"split-chunk", 11, nil, allowed},
	KindFollow:        {"follow", 11, nil, allowed},
	KindForgetLanes:   {"forget-lanes", 11, nil, allowed},
	KindStream:        {"stream", 17, keyOfStream, onceLoaded},
	KindSetCursor:     {"set-cursor", 17, keyOfSetCursor, refused},
	KindQueue:         {"queue", 17, keyOfQueue, refused},
	KindImport:        {"import", 21, keyOfImport, refused},
	KindAnswer:        {"answer", 25, keyOfAnswer, refused},
	KindDeviceCommand: {"device-command", 26, keyOfDeviceCommand, refused},
	// A restore leaves no valid epoch, so the next two change nothing while it runs.
	KindRegister: {"register", 12, keyOfRegister, allowed},
	KindSetWill:  {"set-will", 12, keyOfSetWill, allowed},

	KindForm:           {"form", 0, nil, allowed},
	KindNodeUp:         {"node-up", 0, nil, allowed},
	KindNodeDown:       {"node-down", 0, nil, allowed},
	KindNodeState:      {"node-state", 0, nil, allowed},
	KindPlace:          {"place", 0, nil, allowed},
	KindSet:            {"set", 0, nil, allowed},
	KindPutToken:       {"put-token", 0, nil, allowed},
	KindDropToken:      {"drop-token", 0, nil, allowed},
	KindAdmit:          {"admit", 0, nil, allowed},
	KindPutOperation:   {"put-operation", 0, nil, allowed},
	KindPutAPIKey:      {"put-api-key", 0, nil, allowed},
	KindDropAPIKey:     {"drop-api-key", 0, nil, allowed},
	KindRestoring:      {"restoring", 0, nil, allowed},
	KindRecoverControl: {"recover-control", 0, nil, allowed},
	KindPutUsers:       {"put-users", 7, nil, allowed},
	KindDropUser:       {"drop-user", 7, nil, allowed},
	KindEditRules:      {"edit-rules", 7, nil, allowed},
	KindPutTenant:      {"put-tenant", 8, nil, allowed},
	KindEditBans:       {"edit-bans", 8, nil, allowed},
	KindEditTopics:     {"edit-topics", 12, nil, allowed},
	KindReserve:        {"reserve", 26, nil, allowed},
	KindPlanSplit:      {"plan-split", 11, nil, allowed},
	KindCommitSplit:    {"commit-split", 11, nil, allowed},
	KindAbortSplit:     {"abort-split", 11, nil, allowed},
	KindEndSplit:       {"end-split", 11, nil, allowed},
	KindAdoptShards:    {"adopt-shards", 11, nil, allowed},
	KindForgetNode:     {"forget-node", 11, nil, allowed},
	// It is proposed below the level that it sets, once every node has confirmed that it supports that level.
	KindRaiseLevel: {"raise-level", 13, nil, allowed},
}

// row returns the zero row for an unknown kind.
func (k Kind) row() kindRow {
	if k >= Kind(len(kinds)) {
		return kindRow{}
	}
	return kinds[k]
}

// String names the kind.
func (k Kind) String() string {
	if name := k.row().name; name != "" {
		return name
	}
	return "kind(" + strconv.FormatUint(uint64(k), 10) + ")"
}

// FeatureLevel returns the feature level that the cluster needs before a node may propose the kind. Individual
// fields of the command may need a higher level.
func (k Kind) FeatureLevel() uint32 { return k.row().level }

// RefusedDuringRestore reports whether a shard that is being restored refuses the kind. loaded says that the
// shard has loaded its part of the backup and waits to be opened.
func (k Kind) RefusedDuringRestore(loaded bool) bool {
	policy := k.row().restore
	return policy == refused || policy == onceLoaded && !loaded
}
