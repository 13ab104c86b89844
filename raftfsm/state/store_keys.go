package state

import (
	"encoding/binary"

	"github.com/flotilla-mqtt/flotilla/internal/lib/fragment"
)

// The first byte of a key is the type of its record, and the comments name the rest of the key. Numbers are big
// endian, so that keys sort by them. A byte is never given to another type.
const (
	keyMeta     = 'M' // format, applied index, clock, counters, settings
	keySplit    = 'E' // generation, slot range and progress of a split
	keyRestore  = 'Y' // a restore in progress; until it is loaded, only L and M are state
	keyLane     = 'L' // node: incarnation, sequence, kept results; without a node, the fence
	keyBody     = 'V' // id: size, sum, parts, holders and upload of a payload in parts
	keyPart     = 'D' // id part
	keyLog      = 'B' // id: tenant, next position, checksum, subscriptions
	keySegment  = 'A' // id position: entries that refer to P records
	keySession  = 'S' // tenant 0 client
	keyShare    = 'H' // tenant 0 filter: a partition of a shared subscription, with its members
	keyDead     = 'q' // tenant 0 filter
	keyStream   = 's' // tenant 0 key: a partition of a stream or of the delayed messages
	keyDedup    = 'd' // sid number: an ID that is remembered for deduplication
	keyLinked   = 'l' // sid seq: a job that waits behind another of its key
	keyShelf    = 'r' // id and more: the jobs of a partition that wait for a retry; from format 18
	keySub      = 'U' // sid filter
	keyTopics   = 'K' // sid: those of an MQTT-SN session
	keyInbound  = 'Q' // sid packet-id: a QoS 2 message that awaits its PUBREL
	keyOrigin   = 'O' // seq
	keyAncestor = 'G' // shard: the origin sequences that were inherited from it
	keySource   = 'T' // shard: the origin keys that were applied from it
	keyRetained = 'R' // tenant 0 topic: refers to a P record
	keyAuthor   = 'W' // tenant 0 client: epoch and time of its last retained message, or the fence of a topic
	keyReplaced = 'J' // tenant 0 client epoch: node and incarnation of a connection that may still be open
	keyOpened   = 'o' // position: hashes of client and node, epoch, clock, age, node's clock
	keyReceipt  = 'i' // tenant 0 source index: 64 entries of an import, a bit each
	keyCommand  = 'c' // slot tenant 0 client 0 ID: the receipt of a device command; from format 18
	keyPublish  = 'k' // hour hash: an idempotency key; from format 18
	keySwept    = 'Z' // sid: a deleted queue whose entries are still stored
	keyEntry    = 'I' // sid seq: contains the message if it is its only holder
	keyExpiry   = 'X' // unix-ms sid seq: an entry that expires
	keyMessage  = 'P' // id: a message with several holders
	keyCount    = 'C' // id: the number of records that refer to a P record
)

// recordType describes the records of a shard whose keys begin with one byte.
type recordType struct {
	key   byte
	name  string
	reach reach
	load  func(s *Shard, k, v []byte) error // nil if they are read on demand, or before all others
}

// reach says where a record is copied to. Each value includes those before it.
type reach byte

const (
	inGroup  reach = iota // the replicas of the shard
	inSplit               // the child of a split
	inBackup              // another cluster, in which lanes and connections mean nothing
)

// recordTypes has a row for everything that a shard stores, in the order in which the loaders need one another.
var recordTypes = []recordType{
	{keyMeta, "meta", inGroup, nil},
	{keySplit, "split", inGroup, nil},
	{keyRestore, "restore", inGroup, nil},
	{keyLane, "lane", inSplit, (*Shard).loadLane},
	{keyBody, "payload", inBackup, (*Shard).loadBody},
	{keyPart, "payload part", inBackup, nil},
	{keyLog, "broadcast log", inBackup, (*Shard).loadLog},
	{keySegment, "broadcast log segment", inBackup, (*Shard).loadSegment},
	{keySession, "session", inBackup, (*Shard).loadSession},
	{keyShare, "share", inBackup, (*Shard).loadShare},
	{keyDead, "dead letters", inBackup, (*Shard).loadDead},
	{keyStream, "stream", inBackup, (*Shard).loadStream},
	{keyDedup, "message ID", inBackup, (*Shard).loadID},
	{keySub, "subscription", inBackup, (*Shard).loadSub},
	{keyTopics, "topic IDs", inBackup, (*Shard).loadTopics},
	{keyInbound, "inbound message", inBackup, (*Shard).loadInbound},
	{keyOrigin, "originated message", inBackup, (*Shard).loadOrigin},
	{keyAncestor, "ancestor", inBackup, (*Shard).loadAncestor},
	{keySource, "origin keys", inBackup, (*Shard).loadSource},
	{keyRetained, "retained message", inBackup, (*Shard).loadRetained},
	{keyAuthor, "author", inSplit, (*Shard).loadAuthor},
	{keyReplaced, "replaced connection", inSplit, (*Shard).loadReplaced},
	{keyOpened, "recent connection", inSplit, (*Shard).loadOpened},
	{keyReceipt, "import receipts", inBackup, (*Shard).loadReceipts},
	{keyCommand, "receipt", inBackup, (*Shard).loadReceipt},
	{keyPublish, "idempotency key", inBackup, nil},
	{keySwept, "swept inbox", inBackup, (*Shard).loadSwept},
	{keyEntry, "queue entry", inBackup, nil},
	{keyLinked, "link of a job", inBackup, nil},
	{keyShelf, "waiting retry", inBackup, nil},
	{keyExpiry, "expiry index", inBackup, nil},
	{keyMessage, "message", inBackup, nil},
	{keyCount, "reference count", inBackup, nil},
	{fragment.Kind, "fragment of a large record", inSplit, nil},
}

// typeOfRecord returns the row of a key, or nil.
func typeOfRecord(key []byte) *recordType {
	for i := range recordTypes {
		if len(key) > 0 && recordTypes[i].key == key[0] {
			return &recordTypes[i]
		}
	}
	return nil
}

// Restorable says that a record with this key belongs into the chunks of a restore.
func Restorable(key []byte) bool {
	t := typeOfRecord(key)
	return t != nil && t.reach == inBackup
}

// copied reports whether the child of a split gets a record. All versions accept a type that they do not know.
func copied(key []byte) bool {
	if t := typeOfRecord(key); t != nil {
		return t.reach >= inSplit
	}
	return len(key) > 0 && key[0] != 0xff
}

// The control machine uses M, N node, G shard (placement), K setting, F shard (placed by its founders, no value),
// J token id (join token), B id (operation) and A id (API key). Package roster has the keys of users and rules.
const (
	keyNode      = 'N'
	keyPlacement = 'G'
	keySetting   = 'K'
	keyFounding  = 'F'
	keyJoinToken = 'J'
	keyOperation = 'B'
	keyAPIKey    = 'A'
)

func appendU64(dst []byte, v uint64) []byte { return binary.BigEndian.AppendUint64(dst, v) }

func keyU64(dst []byte, kind byte, v uint64) []byte { return appendU64(append(dst, kind), v) }

func keyU64s(dst []byte, kind byte, a, b uint64) []byte {
	return appendU64(keyU64(dst, kind, a), b)
}

func keyX(dst []byte, expiresAt int64, sid, seq uint64) []byte {
	return appendU64(keyU64s(dst, keyExpiry, uint64(expiresAt), sid), seq)
}

func keyPair(dst []byte, kind byte, tenant, name string) []byte {
	dst = append(append(dst, kind), tenant...)
	return append(append(dst, 0), name...)
}

func keyStr(dst []byte, kind byte, name string) []byte { return append(append(dst, kind), name...) }

func keySubOf(dst []byte, sid uint64, filter string) []byte {
	return append(keyU64(dst, keySub, sid), filter...)
}
